package natslink

import (
	"context"
	"errors"
	"net"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/nats-io/nats.go"

	"github.com/usher-audiences/usher/internal/base/retry"
)

func TestResendReturnsTheFirstResult(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		responds int32 // the only attempt that gets a response
		takes    time.Duration
		err      error
		attempts int32
	}{
		"a prompt response":       {responds: 1, attempts: 1},
		"two lost requests":       {responds: 3, attempts: 3},
		"a slow first response":   {responds: 1, takes: 2 * time.Second, attempts: 3},
		"a slow second response":  {responds: 2, takes: 2 * time.Second, attempts: 3},
		"an error after a resend": {responds: 2, err: nats.ErrNoResponders, attempts: 2},
		"a slow error":            {responds: 1, takes: time.Second, err: nats.ErrNoResponders, attempts: 2},
		"no response":             {err: context.DeadlineExceeded, attempts: 4},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				ctx, cancel := context.WithTimeout(t.Context(), 5*time.Second)
				defer cancel()
				var attempts atomic.Int32
				got, err := Resend(ctx, func(ctx context.Context) (int32, error) {
					attempt := attempts.Add(1)
					if attempt == c.responds && retry.Sleep(ctx, c.takes) == nil {
						return attempt, c.err
					}
					<-ctx.Done()
					return 0, ctx.Err()
				})
				if got != c.responds || !errors.Is(err, c.err) || attempts.Load() != c.attempts {
					t.Errorf("got result %d of %d attempts and %v, want %d of %d and %v",
						got, attempts.Load(), err, c.responds, c.attempts, c.err)
				}
			})
		})
	}
}

func TestOnlyASingleLocalServerIsPreferred(t *testing.T) {
	t.Parallel()
	own := []net.Addr{&net.IPNet{IP: net.ParseIP("192.0.2.2"), Mask: net.CIDRMask(24, 32)}}
	for _, c := range []struct {
		urls []string
		want string
	}{
		{[]string{"tls://192.0.2.1:4222", "tls://ann:secret@192.0.2.2:4222"}, "tls://ann:secret@192.0.2.2:4222"},
		{[]string{"192.0.2.2", "192.0.2.3:4222"}, "192.0.2.2"},
		{[]string{"nats://%", "[::1]:4222"}, "[::1]:4222"},
		{[]string{"192.0.2.1", "192.0.2.3"}, ""},
		{[]string{"127.0.0.1:4222", "127.0.0.2:4222"}, ""},
	} {
		if got := localServer(c.urls, own); got != c.want {
			t.Errorf("%q: got %q, want %q", c.urls, got, c.want)
		}
	}
}
