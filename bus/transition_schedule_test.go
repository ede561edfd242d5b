package bus

import (
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/usher-audiences/usher/rules/membership"
)

// await submits a key's request for each sequence. That for 0, an empty record, needs no turn.
func (r *sentSaves) await(s *recordScheduler, key membership.UserKey, sequences ...uint64) {
	for _, seq := range sequences {
		turn := func() (streamFile, bool) { return fileOf(seq), seq > 0 }
		s.submit(key, &recordRequest{turn: turn, send: func(answered func()) {
			r.mu.Lock()
			defer r.mu.Unlock()
			r.replaced = append(r.replaced, seq)
			r.ended = append(r.ended, func(uint64) { answered() })
		}})
	}
	synctest.Wait()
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

		s.expedite("bob")
		sent.want(t, 5*indexSpan, 7*indexSpan)()
		acknowledge()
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
		if s.holds("bob") {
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
