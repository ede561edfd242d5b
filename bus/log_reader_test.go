package bus_test

import (
	"bytes"
	"log/slog"
	"testing"
	"time"

	"github.com/usher-audiences/usher/actors/partition"
	"github.com/usher-audiences/usher/bus"
	"github.com/usher-audiences/usher/bus/embedded"
	"github.com/usher-audiences/usher/bus/subject"
	"github.com/usher-audiences/usher/internal/testutil"
)

// overflowLog signals when the server logs that too many bytes wait for one connection.
type overflowLog chan struct{}

func (o overflowLog) Write(line []byte) (int, error) {
	if bytes.Contains(line, []byte("MaxPending")) {
		select {
		case o <- struct{}{}:
		default:
		}
	}
	return len(line), nil
}

// TestLargeBacklog reads the logs of all partitions at once, full of the largest events.
// The bytes in flight must stay below the server's limit for one connection, or every
// reconnect ends the same way. A slow machine may also lose the connection to a late ping,
// from which the readers recover, so only the server's report of that limit is a failure.
func TestLargeBacklog(t *testing.T) {
	t.Parallel()
	const partitions, messages = 16, 300
	overflow := make(overflowLog, 1)
	s := newSiteOn(t, embedded.Config{Partitions: partitions, Logger: slog.New(slog.NewTextHandler(overflow, &slog.HandlerOptions{Level: slog.LevelDebug}))})
	event := make([]byte, 31<<10)
	for p := range partitions {
		deadline := time.Now().Add(testutil.Timeout)
		for stored := uint64(0); stored < messages; {
			ack, err := s.js.Publish(t.Context(), subject.Log(p, partition.EventMessage), event)
			if err == nil {
				stored = ack.Sequence
			} else if !bus.Passes(err) || time.Now().After(deadline) {
				t.Fatal(err)
			}
		}
	}
	finished := make(chan struct{}, partitions)
	for p := range partitions {
		reader := s.bus.Read(p, partition.Read{}, func(in partition.Input) {
			if m, ok := in.(*partition.Message); ok && m.Seq == messages {
				finished <- struct{}{}
			}
		})
		t.Cleanup(reader.Stop)
	}
	for left := partitions; left > 0 || len(overflow) > 0; left-- {
		select {
		case <-finished:
		case <-overflow:
			t.Fatal("the readers requested more than the server buffers for one connection")
		}
	}
}
