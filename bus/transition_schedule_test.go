package bus

import (
	"fmt"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/usher-audiences/usher/actors/partition"
	"github.com/usher-audiences/usher/rules/membership"
)

// await submits a key's deferrable request for each sequence. That for 0, an empty record, needs no turn.
func (r *sentSaves) await(s *recordScheduler, key membership.UserKey, sequences ...uint64) {
	r.awaitTurn(s, key, partition.LastTurn, sequences...)
}

func (r *sentSaves) awaitTurn(s *recordScheduler, key membership.UserKey, turn partition.Turn, sequences ...uint64) {
	for _, seq := range sequences {
		request := recordRequest{seq: seq, send: func(answered func()) {
			r.mu.Lock()
			defer r.mu.Unlock()
			r.replaced = append(r.replaced, seq)
			r.ended = append(r.ended, func(uint64) { answered() })
		}}
		if seq > 0 {
			request.turn = turn
		}
		if s.delays(key, request.turn, seq) {
			s.submit(key, request)
		} else {
			request.send(func() {})
		}
	}
	synctest.Wait()
}

// answerSlowly acknowledges a turn as if the server had built an index, and lets the pause after it pass.
func answerSlowly(acknowledge func()) {
	<-time.After(4 * indexPauseMax)
	acknowledge()
	<-time.After(indexPauseMax)
}

func TestLiveRequestsTakeTurnsBeforeDeferrableOnes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, sent := newRecordScheduler(), new(sentSaves)
		sent.await(s, "first", 2)
		acknowledge := sent.want(t, 2)
		sent.await(s, "synced", 9*indexSpan)
		sent.await(s, "synced, then back", 4*indexSpan)
		sent.awaitTurn(s, "looked up", partition.LiveTurn, indexSpan)
		sent.awaitTurn(s, "last year", partition.LiveTurn, 2*indexSpan, 0, 2*indexSpan+1)
		sent.awaitTurn(s, "yesterday", partition.LiveTurn, 7*indexSpan)
		s.expedite("synced, then back", partition.LiveTurn)
		s.expedite("looked up", partition.FirstTurn)
		sent.want(t)

		answerSlowly(acknowledge)
		answerSlowly(sent.want(t, indexSpan))
		answerSlowly(sent.want(t, 7*indexSpan))
		answerSlowly(sent.want(t, 4*indexSpan))
		answerSlowly(sent.want(t, 2*indexSpan, 0, 2*indexSpan+1))
		sent.want(t, 9*indexSpan)()
	})
}

func TestLiveRequestForARecentRecordNeedsNoTurn(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const used, end = 50 * indexSpan, 100 * indexSpan
		s, sent := newRecordScheduler(), new(sentSaves)
		s.indexes.noteStored(used, end, time.Now())
		sent.await(s, "ann", 2)
		defer sent.want(t, 2)()
		sent.awaitTurn(s, "bob", partition.LiveTurn, 0, used+1, end-tailSpan+1)
		sent.want(t, 0, used+1, end-tailSpan+1)
	})
}

func TestTurnsWidenWhileTheirAnswersAreFast(t *testing.T) {
	for _, roundTrip := range []time.Duration{time.Millisecond, 40 * time.Millisecond} {
		synctest.Test(t, func(t *testing.T) {
			s, sent := newRecordScheduler(), new(sentSaves)
			s.indexes.noteStored(0, 1, time.Now().Add(-roundTrip))
			s.indexes.noteStored(0, 2, time.Now().Add(-time.Second)) // it waited for an index
			var left []uint64
			for i := range uint64(34) {
				left = append(left, (i+1)*indexSpan)
				sent.awaitTurn(s, membership.UserKey(fmt.Sprint("user-", i)), partition.FirstTurn, left[i])
			}
			answerFast := func(widths ...int) {
				for _, files := range widths {
					acknowledge := sent.want(t, left[:files]...)
					left = left[files:]
					<-time.After(roundTrip)
					acknowledge()
				}
			}
			answerFast(1, 2, 4, 8, 8)
			answerSlowly(sent.want(t, left[:8]...))
			left = left[8:]
			answerFast(1, 2)
		})
	}
}

func TestLongestWaitingFileIsNotStarved(t *testing.T) {
	t.Parallel()
	q := &newRecordScheduler().queue
	q.add(fileOf(1), &waitingUser{turn: partition.LastTurn})
	for range oldestEvery {
		q.add(fileOf(indexSpan), &waitingUser{turn: partition.FirstTurn})
		if q.take(1)[0].id == fileOf(1) {
			return
		}
	}
	t.Errorf("got no turn for the deferrable request among %d, want one", oldestEvery)
}

func TestSharedTurnIsNotWidened(t *testing.T) {
	t.Parallel()
	q := &newRecordScheduler().queue
	for _, file := range []streamFile{{span: 1}, {stream: sharedTurns}, {span: 2}, {span: 3}} {
		q.add(file, &waitingUser{turn: partition.LastTurn})
	}
	for turn, want := range []int{1, 1, 2} {
		if got := len(q.take(turnFilesMax)); got != want {
			t.Errorf("turn %d: got %d files, want %d", turn, got, want)
		}
	}
}

func TestDeferredRequestsTakeTurnsUnlessExpedited(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, sent := newRecordScheduler(), new(sentSaves)
		sent.await(s, "ann", 2)
		acknowledge := sent.want(t, 2)
		sent.await(s, "bob", 5*indexSpan, 7*indexSpan)
		sent.await(s, "cy", 9*indexSpan)
		sent.await(s, "dee", 3*indexSpan)
		sent.await(s, "eve", 9*indexSpan+1)
		sent.want(t)

		s.expedite("bob", partition.NoTurn)
		sent.want(t, 5*indexSpan, 7*indexSpan)()
		answerSlowly(acknowledge)
		sent.want(t, 9*indexSpan, 9*indexSpan+1)() // and bob's are not sent again
		sent.want(t, 3*indexSpan)()
		sent.want(t)
		if len(s.waiting) > 0 {
			t.Errorf("got the waiting requests %v, want none", s.waiting)
		}
	})
}

func TestAUsersRequestsKeepTheirOrder(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, sent := newRecordScheduler(), new(sentSaves)
		sent.await(s, "ann", 2)
		acknowledge := sent.want(t, 2)
		sent.await(s, "bob", 5*indexSpan, 0, 3, 0)
		sent.await(s, "cy", 0)
		sent.want(t, 0)() // only cy's
		acknowledge()
		sent.want(t, 5*indexSpan, 0)()
		sent.want(t, 3, 0)()
		if s.delays("bob", partition.NoTurn, 0) {
			t.Error("a request of bob is still waiting, want none")
		}
	})
}

func TestRangeNeedsNoTurnWhileItIsInUse(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := &newRecordScheduler().indexes
		wantOwnTurn := func(seq uint64) {
			t.Helper()
			if turn, needed := s.turnFor(seq); !needed || turn != fileOf(seq) {
				t.Errorf("sequence %d: got the turn %v (%t), want that of its file", seq, turn, needed)
			}
		}
		s.noteUsed(0, 3*indexSpan, 5*indexSpan)
		wantOwnTurn(2)
		wantOwnTurn(4 * indexSpan)
		wantOwnTurn((3 + spansMax) * indexSpan)

		turns := make(map[streamFile]int)
		for i := range uint64(3 * sharedTurnMax) {
			if turn, needed := s.turnFor((3 + i%2*2) * indexSpan); needed {
				turns[turn]++
			}
		}
		if len(turns) < 3 || len(turns) > 4 {
			t.Errorf("ranges that were used once: got the turns %v, want them shared by %d requests", turns, sharedTurnMax)
		}

		s.noteUsed(slices.Repeat([]uint64{3 * indexSpan}, usesMin-1)...)
		if turn, needed := s.turnFor(3*indexSpan + 1); needed {
			t.Errorf("after %d uses: got the turn %v, want none", usesMin, turn)
		}
		<-time.After(indexKept)
		wantOwnTurn(3 * indexSpan)
	})
}
