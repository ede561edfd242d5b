package bus

import (
	"context"
	"log/slog"
	"testing"
	"time"

	"github.com/nats-io/nats.go/jetstream"

	"github.com/usher-audiences/usher/bus/subject"
)

// deletingCluster drops the first look-up, and then reports that the stream is gone.
type deletingCluster struct {
	jetstream.JetStream
	lookups int
}

func (d *deletingCluster) Stream(context.Context, string) (jetstream.Stream, error) {
	if d.lookups++; d.lookups == 1 {
		return nil, context.DeadlineExceeded
	}
	return nil, jetstream.ErrStreamNotFound
}

func TestDroppedLookupOfDeletedStreamIsRetried(t *testing.T) {
	t.Parallel()
	cluster := &deletingCluster{}
	c := &Conn{js: cluster, cfg: Config{Patience: time.Minute}, log: slog.New(slog.DiscardHandler)}
	left, err := c.streamInfo(t.Context(), subject.StreamTransitions)
	if left != nil || err != nil || cluster.lookups != 2 {
		t.Errorf("got %v, %v after %d look-ups; want no stream after 2", left, err, cluster.lookups)
	}
}
