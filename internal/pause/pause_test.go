package pause_test

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/usher-audiences/usher/internal/pause"
)

func TestFor(t *testing.T) {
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
			if err := pause.For(ctx, step.d); !errors.Is(err, step.want) || time.Since(start) != step.elapsed {
				t.Errorf("%+v: got %v after %v", step, err, time.Since(start))
			}
		}
	})
}
