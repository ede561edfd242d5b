package bus

import (
	"fmt"
	"log/slog"
	"testing"
	"testing/synctest"
	"time"

	"github.com/nats-io/nats.go/jetstream"
)

// TestRetryCreated checks that a stream that a lagging server does not know yet is awaited.
func TestRetryCreated(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		conn := &Conn{cfg: Config{Patience: time.Minute}, log: slog.New(slog.DiscardHandler)}
		responses := []error{jetstream.ErrBucketNotFound, fmt.Errorf("look up: %w", jetstream.ErrStreamNotFound), nil}
		err := conn.retryCreated(t.Context(), "try", func() (err error) {
			err, responses = responses[0], responses[1:]
			return err
		})
		if err != nil || len(responses) > 0 {
			t.Errorf("got %v with %d responses left, want success at the last", err, len(responses))
		}
	})
}
