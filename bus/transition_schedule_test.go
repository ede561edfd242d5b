package bus

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/usher-audiences/usher/rules/membership"
)

// await queues a key's request for each sequence.
func (r *sentSaves) await(s *recordScheduler, key membership.UserKey, sequences ...uint64) {
	for _, seq := range sequences {
		s.await(key, seq, func(answered func()) {
			r.mu.Lock()
			defer r.mu.Unlock()
			r.replaced = append(r.replaced, seq)
			r.ended = append(r.ended, func(uint64) { answered() })
		})
	}
	synctest.Wait()
}

func TestDeferredRequestsTakeTurnsUnlessExpedited(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, sent := newRecordScheduler(), new(sentSaves)
		sent.await(s, "ann", 2)
		acknowledge := sent.want(t, 2)
		sent.await(s, "bob", 5*indexSpan, 7*indexSpan)
		sent.await(s, "cy", 9*indexSpan, 3*indexSpan, 9*indexSpan+1)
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

func TestIndexCountsAsLoadedForAWhileAfterItsUse(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newRecordScheduler()
		s.noteUsed(0, 3*indexSpan)
		for seq, want := range map[uint64]bool{2: false, 3*indexSpan + 1: true, 4 * indexSpan: false, (3 + indexesMax) * indexSpan: false} {
			if got := s.indexed(seq); got != want {
				t.Errorf("sequence %d: got indexed %t, want %t", seq, got, want)
			}
		}
		<-time.After(indexKept * time.Second)
		if s.indexed(3 * indexSpan) {
			t.Errorf("an index counts as loaded after %d s, want it expired", indexKept)
		}
	})
}
