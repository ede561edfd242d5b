package servers_test

import (
	"context"
	"fmt"
	"log/slog"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"

	"github.com/usher-audiences/usher/actors/partition"
	"github.com/usher-audiences/usher/bus"
	"github.com/usher-audiences/usher/bus/subject"
	"github.com/usher-audiences/usher/e2e/servers"
	"github.com/usher-audiences/usher/internal/testutil"
	"github.com/usher-audiences/usher/rules/membership"
)

// TestLameDuckTellsReaders checks that a log's reader learns at once that its consumer has ended. Up to 2.15.2, a
// server in lame duck mode ends it silently, and the partition pauses until it has missed the heartbeats.
func TestLameDuckTellsReaders(t *testing.T) {
	t.Parallel()
	c := servers.Start(t, servers.Config{Servers: 3, Partitions: 1, Edit: func(name, text string) string {
		if name == "cluster.conf" { // longer than a reader waits for heartbeats
			text += "lame_duck_grace_period: 5s\n"
		}
		return text
	}})
	var log silenceLog
	s := newSite(t, c, 1, bus.Config{URL: c.URL(), Logger: slog.New(slog.NewTextHandler(&log, nil))})
	var last atomic.Uint64
	reader := s.bus.Read(0, partition.Read{Reading: 1}, func(in partition.Input) {
		if m, ok := in.(*partition.Message); ok {
			last.Store(m.Seq)
		}
	})
	defer reader.Stop()
	passMessage := func() {
		seq := s.produce(0, partition.EventMessage, membership.JSON, []byte("{}"))
		await(t, "the message is read", func() bool { return last.Load() >= seq })
	}
	passMessage()

	host := s.consumerHost(subject.LogStream(0))
	log.missed.Store(false)
	testutil.Must(t, syscall.Kill(host.Pid(), syscall.SIGUSR2))
	await(t, "the server has stopped", func() bool { return !host.Running() })
	passMessage()
	if log.missed.Load() {
		t.Error("the reader waited for heartbeats, want it told by the server")
	}
}

// silenceLog records whether a reader has logged that it missed its consumer's heartbeats.
type silenceLog struct{ missed atomic.Bool }

func (l *silenceLog) Write(line []byte) (int, error) {
	if strings.Contains(string(line), "missed its heartbeats") {
		l.missed.Store(true)
	}
	return len(line), nil
}

// consumerHost returns the server that has a stream's only consumer.
func (s *site) consumerHost(stream string) *servers.Server {
	s.t.Helper()
	var host *servers.Server
	testutil.Must(s.t, persist("find the consumer of "+stream, func(ctx context.Context) error {
		names := s.consumers(stream)
		if len(names) != 1 {
			return fmt.Errorf("got the consumers %q, want one", names)
		}
		consumer, err := s.js.Consumer(ctx, stream, names[0])
		if err != nil {
			return err
		}
		leader := consumer.CachedInfo().Cluster.Leader
		for i := range s.cluster.Len() {
			host = s.cluster.Server(i)
			if host.Name == leader {
				return nil
			}
		}
		return fmt.Errorf("got the leader %q, want a server's name", leader)
	}))
	return host
}
