package forward

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"
)

func TestStartOutlastsAnElection(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		failure error
		lasts   time.Duration
		starts  bool
	}{
		{errLeaderless, time.Second, true},
		{context.DeadlineExceeded, time.Second, true},
		{&jetstream.APIError{ErrorCode: codeUnavailable}, time.Second, true},
		{errLeaderless, time.Hour, false},
		{jetstream.ErrStreamNotFound, time.Second, false},
		{nats.ErrPermissionViolation, time.Second, false},
	} {
		synctest.Test(t, func(t *testing.T) {
			began := time.Now()
			err := outlastElection(t.Context(), func() error {
				if time.Since(began) < c.lasts {
					return c.failure
				}
				return nil
			})
			want := c.failure
			if c.starts {
				want = nil
			}
			if !errors.Is(err, want) {
				t.Errorf("%v for %v: got %v, want %v", c.failure, c.lasts, err, want)
			}
		})
	}
}
