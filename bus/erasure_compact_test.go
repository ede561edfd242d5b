package bus_test

import (
	"context"
	"log/slog"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats.go"

	"github.com/usher-audiences/usher/actors/partition"
	"github.com/usher-audiences/usher/bus"
	"github.com/usher-audiences/usher/bus/subject"
	"github.com/usher-audiences/usher/internal/testutil"
	"github.com/usher-audiences/usher/rules/membership"
)

// logLines forwards log output to a channel.
type logLines chan string

func (s logLines) Write(line []byte) (int, error) {
	s <- string(line)
	return len(line), nil
}

// TestSaysWhereErasedMayBe covers an older installation whose transitions start at sequence 1, so that the
// server keeps its subject index. The node must not claim that all erased data has left the disk.
func TestSaysWhereErasedMayBe(t *testing.T) {
	t.Parallel()
	s := newSite(t, 1)
	stream, err := s.js.Stream(t.Context(), subject.StreamTransitions)
	if err != nil {
		t.Fatal(err)
	}
	before := stream.CachedInfo().Config
	before.FirstSeq = 0
	if err := s.js.DeleteStream(t.Context(), subject.StreamTransitions); err != nil {
		t.Fatal(err)
	}
	if _, err := s.js.CreateStream(t.Context(), before); err != nil {
		t.Fatal(err)
	}
	s.publish(&nats.Msg{Subject: "transitions.vip.bob"})

	said := make(logLines, 100)
	conn, err := bus.Connect(t.Context(), bus.Config{InProcess: s, Logger: slog.New(slog.NewTextHandler(said, nil))})
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	b, err := conn.Open(context.Background())
	if err != nil {
		t.Fatal(err)
	}
	defer b.Close()
	b.Erase(0, partition.Erase{Key: "ann", Before: membership.Position{At: 1, Seq: 1}}, func(partition.Erased) {})
	ctx, cancel := context.WithCancel(t.Context())
	retained := make(chan error, 1)
	go func() { retained <- b.Retain(ctx, bus.Retention{}) }()
	line := ""
	deadline := time.After(testutil.Timeout)
	for !strings.Contains(line, "old copies of erased data") {
		select {
		case line = <-said:
		case <-deadline:
			t.Fatalf("the log ends with %q, want a line about old copies", line)
		}
	}
	if !strings.Contains(line, "the servers' replication logs and indexes follow") {
		t.Errorf("the index of subjects is still there, and it says: %s", line)
	}
	cancel()
	if err := <-retained; err != nil {
		t.Error(err)
	}
}
