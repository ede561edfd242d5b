package bus

import (
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"
)

// sentSaves records the saves that a scheduler has started, by the sequences that they replace.
type sentSaves struct {
	mu       sync.Mutex
	replaced []uint64
	ended    []func(uint64)
}

func (r *sentSaves) schedule(s *saveScheduler, replaced ...uint64) {
	for _, seq := range replaced {
		s.schedule(0, seq, func(ended func(uint64)) {
			r.mu.Lock()
			defer r.mu.Unlock()
			r.replaced, r.ended = append(r.replaced, seq), append(r.ended, ended)
		})
	}
	synctest.Wait()
}

// want checks the saves since the last call, and returns a function that acknowledges them.
func (r *sentSaves) want(t *testing.T, replaced ...uint64) (acknowledge func()) {
	t.Helper()
	synctest.Wait()
	r.mu.Lock()
	defer r.mu.Unlock()
	if !slices.Equal(r.replaced, replaced) {
		t.Fatalf("got saves of %v, want %v", r.replaced, replaced)
	}
	all := r.ended
	r.replaced, r.ended = nil, nil
	return func() {
		for _, ended := range all {
			ended(100 * fileSpan)
		}
	}
}

func TestSavesOfOldSnapshotsTakeTurns(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, sent := newSaveScheduler(2), new(sentSaves)
		sent.schedule(s, 0)
		sent.want(t, 0)()
		sent.schedule(s, 1)
		acknowledge := sent.want(t, 1)

		sent.schedule(s, 5*fileSpan, 2*fileSpan, 0, 100*fileSpan-1, 5*fileSpan+1)
		sent.want(t, 0, 100*fileSpan-1)() // a new user and a recent one do not wait
		sent.want(t)
		acknowledge()
		sent.want(t, 5*fileSpan, 5*fileSpan+1)
		<-time.After(turnMax) // without an answer
		sent.want(t, 2*fileSpan)()
	})
}

func TestBacklogOfSavesGetsMoreTurns(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, sent := newSaveScheduler(1), new(sentSaves)
		sent.schedule(s, 1)
		defer sent.want(t, 1)()
		backlog := slices.Repeat([]uint64{fileSpan}, savesPerTurn)
		sent.schedule(s, backlog...)
		sent.want(t, backlog...)()
	})
}
