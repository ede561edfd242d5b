package source

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/usher-audiences/usher/internal/base/retry"
)

func TestIdleTimeoutEndsOnlyAStalledRead(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		for last, want := range map[time.Duration]error{59 * time.Second: nil, 65 * time.Second: ErrIdle} {
			read := withIdleTimeout(func(ctx context.Context, _ Table, each func(Row) error) ([]string, error) {
				for _, pause := range []time.Duration{59 * time.Second, 59 * time.Second, 59 * time.Second, last} {
					if err := errors.Join(retry.Sleep(ctx, pause), each(Row{})); err != nil {
						return nil, err
					}
				}
				return nil, nil
			})
			if _, err := read(t.Context(), Table{IdleTimeout: time.Minute}, func(Row) error { return nil }); !errors.Is(err, want) {
				t.Errorf("a last pause of %v: got %v, want %v", last, err, want)
			}
		}
	})
}
