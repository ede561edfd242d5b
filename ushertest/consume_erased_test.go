package ushertest_test

import (
	"context"
	"errors"
	"sync/atomic"
	"testing"
	"time"

	"github.com/usher-audiences/usher"
	"github.com/usher-audiences/usher/ushertest"
)

// TestConsumeRetriesDisplaced: a transition that later ones have displaced from the stream is
// not taken for erased.
func TestConsumeRetriesDisplaced(t *testing.T) {
	t.Parallel()
	i := ushertest.Start(t)
	i.Apply(inAndOut)
	var healthy atomic.Bool
	failed, told := newTold(), newTold()
	defer consume(t, i.Client, func(_ context.Context, tr usher.Transition) error {
		if !healthy.Load() {
			failed.add(tr)
			return errors.New("not yet")
		}
		told.add(tr)
		return nil
	}, usher.WithBackoff(10*time.Millisecond, 10*time.Millisecond), usher.WithAttempts(1_000_000), usher.FromMembers())()
	publish(t, i, "Added", "u")
	failed.await(t, 1)
	for range 33 {
		publish(t, i, "Bought", "u")
		i.Await(usher.Exited, "carts", "u")
		publish(t, i, "Added", "u")
		i.Await(usher.Entered, "carts", "u")
	}
	healthy.Store(true)
	told.await(t, 1)
	told.mu.Lock()
	defer told.mu.Unlock()
	if first := told.ns["u"][0]; first != 1 {
		t.Errorf("got transition %d first, want 1", first)
	}
}
