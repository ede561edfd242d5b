package replay

import (
	"context"
	"testing"
	"testing/synctest"
	"time"
)

// TestReplayKeepsThePace: half a second of a recording takes as long.
func TestReplayKeepsThePace(t *testing.T) {
	t.Parallel()
	r := &replay{start: time.Now(), cfg: Config{Speed: 2}}
	first := time.Date(2019, 10, 1, 2, 17, 2, 0, time.UTC)
	for _, at := range []time.Time{first, {}, first.Add(100 * time.Millisecond), first.Add(-time.Hour)} {
		if err := r.wait(t.Context(), at); err != nil {
			t.Fatal(err)
		}
	}
	if took := time.Since(r.start); took < 50*time.Millisecond {
		t.Errorf("100 ms at twice the pace took %v", took)
	}
}

// TestInterruptedReplayEnds also where the server has gone, which will acknowledge nothing.
func TestInterruptedReplayEnds(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, interrupt := context.WithCancel(t.Context())
		wait, cancel := settling(ctx)
		defer cancel()
		start := time.Now()
		interrupt()
		<-wait.Done()
		if got := time.Since(start); got != interruptedTimeout {
			t.Errorf("it waits %v for acknowledgements, want %v", got, interruptedTimeout)
		}
	})
}
