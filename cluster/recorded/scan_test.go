package recorded_test

import (
	"fmt"
	"testing"

	"github.com/nats-io/nats.go/jetstream"

	"github.com/usher-audiences/usher/bus"
	"github.com/usher-audiences/usher/cluster/node"
	"github.com/usher-audiences/usher/internal/testutil"
	"github.com/usher-audiences/usher/internal/testutil/testnode"
)

func TestScanResumesAfterItsConsumerIsDeleted(t *testing.T) {
	t.Parallel()
	const events = 2500 // more than one pull
	n := testnode.Start(t, node.Config{Installation: bus.Installation{Partitions: 1}})
	streams, err := jetstream.New(n.Conn().NATS())
	testutil.Must(t, err)
	stream, err := streams.CreateStream(t.Context(), jetstream.StreamConfig{Name: "scanned", Storage: jetstream.FileStorage})
	testutil.Must(t, err)
	for i := range events {
		_, err := streams.Publish(t.Context(), "scanned", make([]byte, min(i, 1))) // an empty one also ends a consumer
		testutil.Must(t, err)
	}
	read := uint64(0)
	err = n.Conn().Scan(t.Context(), "scanned", bus.Range{}, func(m *jetstream.RawStreamMsg) error {
		read++
		if m.Sequence != read {
			return fmt.Errorf("got sequence %d, want %d", m.Sequence, read)
		}
		if read == 2 {
			for name := range stream.ConsumerNames(t.Context()).Name() {
				_ = stream.DeleteConsumer(t.Context(), name) // the first may be gone
			}
		}
		return nil
	})
	if err != nil || read != events {
		t.Errorf("got %d messages and %v, want %d", read, err, events)
	}
}
