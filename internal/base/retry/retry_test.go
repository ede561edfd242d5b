package retry_test

import (
	"context"
	"errors"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/usher-audiences/usher/internal/base/retry"
)

func TestSleep(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		cause := errors.New("stopped")
		ctx, cancel := context.WithTimeoutCause(t.Context(), time.Minute, cause)
		defer cancel()
		start := time.Now()
		for _, step := range []struct {
			d, elapsed time.Duration
			want       error
		}{{-1, 0, nil}, {time.Second, time.Second, nil}, {time.Hour, time.Minute, cause}, {0, time.Minute, cause}} {
			if err := retry.Sleep(ctx, step.d); !errors.Is(err, step.want) || time.Since(start) != step.elapsed {
				t.Errorf("%+v: got %v after %v", step, err, time.Since(start))
			}
		}
	})
}

func TestBackoff(t *testing.T) {
	t.Parallel()
	for n, want := range map[int]time.Duration{-1: 10, 0: 10, 1: 20, 3: 80, 4: 100, 63: 100, 1000: 100} {
		if got := retry.Backoff(n, 10, 100); got != want {
			t.Errorf("retry %d: got %d, want %d", n, got, want)
		}
	}
}

func TestEveryCallsAtEachIntervalUntilStopped(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		start, calls := time.Now(), make(chan time.Duration)
		stop := retry.Every(time.Minute, func(time.Time) { calls <- time.Since(start) })
		defer stop() // synctest fails if the goroutine remains
		got, want := []time.Duration{<-calls, <-calls}, []time.Duration{time.Minute, 2 * time.Minute}
		if !slices.Equal(got, want) {
			t.Errorf("times of the calls: got %v, want %v", got, want)
		}
	})
}
