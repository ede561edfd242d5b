package bus

import (
	"context"
	"errors"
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

// electingCluster lets the first listing of the streams time out, and then lists none.
type electingCluster struct {
	jetstream.JetStream
	listings int
}

func (e *electingCluster) StreamNames(context.Context, ...jetstream.StreamListOpt) jetstream.StreamNameLister {
	e.listings++
	if e.listings == 1 {
		return emptyListing{context.DeadlineExceeded}
	}
	return emptyListing{}
}

type emptyListing struct{ err error }

func (l emptyListing) Err() error { return l.err }

func (emptyListing) Name() <-chan string {
	names := make(chan string)
	close(names)
	return names
}

func TestStartRetriesListingTheStreams(t *testing.T) {
	t.Parallel()
	cluster := &electingCluster{}
	c := &Conn{js: cluster, cfg: Config{Patience: time.Minute}, log: slog.New(slog.DiscardHandler)}
	err := c.checkLostStreams(t.Context(), &Installation{Partitions: 1, SnapshotShards: 1}, false)
	if !errors.Is(err, ErrIncomplete) || cluster.listings != 2 {
		t.Errorf("got %v after %d listings; want %v after 2", err, cluster.listings, ErrIncomplete)
	}
}
