package servers_test

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/nats-io/nats.go"

	"github.com/usher-audiences/usher"
	"github.com/usher-audiences/usher/actors/partition"
	"github.com/usher-audiences/usher/bus"
	"github.com/usher-audiences/usher/bus/subject"
	"github.com/usher-audiences/usher/e2e/servers"
	"github.com/usher-audiences/usher/internal/testutil"
	"github.com/usher-audiences/usher/rules/membership"
)

// TestReadsPastLaggingReplica reads a log while one replica is behind. A consumer on that replica reports no
// pending messages, but every acknowledged message must be read.
func TestReadsPastLaggingReplica(t *testing.T) {
	t.Parallel()
	const rounds, batch = 10, 100
	c := servers.Start(t, servers.Config{Servers: 3, Partitions: 1})
	s := newSite(t, c, 1, bus.Config{URL: c.Server(0).URL()})
	payload := bytes.Repeat([]byte("x"), 20_000)
	var cursor partition.Cursor
	for round := range rounds {
		c.AwaitReady(t)
		late := c.Server(follower(t, c, subject.LogStream(0)))
		late.Freeze()
		var last uint64
		for range batch {
			last = s.produce(0, partition.EventMessage, membership.JSON, payload)
		}
		old := s.consumers(subject.LogStream(0))
		read := make(chan partition.RangeRead, 1)
		s.bus.ReadRange(0, partition.ReadRange{After: cursor.Seq, Below: last + 1}, func(in partition.RangeRead) { read <- in })
		opened := make(chan partition.LogOpened, 1)
		reader := s.bus.Read(0, partition.Read{Reading: 1, After: cursor}, func(in partition.Input) {
			if in, ok := in.(partition.LogOpened); ok {
				opened <- in
			}
		})
		await(t, "both reads have a consumer", func() bool { return s.newConsumers(subject.LogStream(0), old)+len(read) >= 2 })
		late.Thaw()

		got := <-read
		if len(got.Messages) != batch || !got.Done {
			t.Fatalf("round %d: %d messages were read, done: %t; want %d and done", round, len(got.Messages), got.Done, batch)
		}
		if got := <-opened; got.Last != last {
			t.Errorf("round %d: the log was opened with last %d, want %d", round, got.Last, last)
		}
		reader.Stop()
		end := got.Messages[batch-1]
		cursor = partition.Cursor{Seq: end.Seq, Time: end.Time}
	}
}

// await polls until a condition holds.
func await(t *testing.T, what string, holds func() bool) {
	t.Helper()
	tick := time.NewTicker(5 * time.Millisecond)
	defer tick.Stop()
	for end := time.Now().Add(testutil.Timeout); !holds(); <-tick.C {
		if time.Now().After(end) {
			t.Fatalf("timed out waiting until %s", what)
		}
	}
}

// consumers lists the consumers that the meta leader has assigned, including those on a frozen server.
func (s *site) consumers(stream string) []string {
	s.t.Helper()
	var response struct{ Consumers []string }
	s.persist("list the consumers of "+stream, func(ctx context.Context) error {
		m, err := s.conn.NATS().RequestWithContext(ctx, "$JS.API.CONSUMER.NAMES."+stream, nil)
		if err != nil {
			return err
		}
		return json.Unmarshal(m.Data, &response)
	})
	return response.Consumers
}

// newConsumers counts a stream's consumers that are not in old.
func (s *site) newConsumers(stream string, old []string) int {
	return len(slices.DeleteFunc(s.consumers(stream), func(name string) bool { return slices.Contains(old, name) }))
}

// follower returns a server other than the first that leads neither the stream nor the cluster.
func follower(t *testing.T, c *servers.Cluster, stream string) int {
	t.Helper()
	var found int
	testutil.Eventually(t, func() error {
		leader, meta := c.StreamLeader(t, stream), c.MetaLeader(t)
		for i := 1; i < c.Len(); i++ {
			if leader >= 0 && meta >= 0 && i != leader && i != meta {
				found = i
				return nil
			}
		}
		c.StepDown(t, stream)
		c.AwaitReady(t)
		return fmt.Errorf("no follower: server %d leads the stream, and %d the cluster", leader, meta)
	})
	return found
}

// TestMembersPastLaggingReplica checks that Members includes every acknowledged entry while one replica is
// behind.
func TestMembersPastLaggingReplica(t *testing.T) {
	t.Parallel()
	const rounds, batch = 10, 100
	c := servers.Start(t, servers.Config{Servers: 3, Partitions: 1})
	s := newSite(t, c, 1, bus.Config{URL: c.Server(0).URL()})
	client, err := usher.Connect(c.Server(0).URL(), usher.WithUser("subscriber", "subscriber"))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(client.Close)
	for round := range rounds {
		c.AwaitReady(t)
		late := c.Server(follower(t, c, subject.StreamTransitions))
		late.Freeze()
		for n := range batch {
			s.enter("vip", fmt.Sprintf("%d-%d", round, n))
		}
		old := s.consumers(subject.StreamTransitions)
		members := make(chan int, 1)
		go func() {
			all, err := client.Members(t.Context(), "vip")
			if err != nil {
				t.Error(err)
			}
			members <- len(all)
		}()
		await(t, "the read has a consumer", func() bool { return s.newConsumers(subject.StreamTransitions, old)+len(members) > 0 })
		late.Thaw()
		if got, want := <-members, (round+1)*batch; got != want {
			t.Errorf("round %d: %d members, want %d", round, got, want)
		}
	}
}

// enter stores that a key has entered an audience.
func (s *site) enter(audience membership.AudienceKey, key string) {
	s.t.Helper()
	done := make(chan partition.Published, 1)
	s.bus.Publish(partition.Publish{
		Register: partition.RegisterKey{Audience: audience, Key: membership.UserKey(key)},
		N:        1,
		Transition: &membership.Transition{
			Kind: membership.Entered, Audience: audience, Key: membership.UserKey(key), UserID: key, Version: 1,
			Position: membership.Position{At: 1, Seq: 1}, Cause: membership.CauseEvent, ExpiresAt: membership.Never,
		},
	}, func(in partition.Published) { done <- in })
	if got := <-done; got.Outcome != partition.Stored {
		s.t.Fatalf("the entry of %s ended with outcome %d", key, got.Outcome)
	}
}

// TestSnapshotPastLaggingReplica checks that a node that started with one replica still reads the latest
// snapshot after the stream has grown to three. A direct get may go to any of them.
func TestSnapshotPastLaggingReplica(t *testing.T) {
	t.Parallel()
	const (
		stream = "SNAPSHOTS_0"
		reads  = 30
	)
	c := servers.Start(t, servers.Config{Servers: 3, Partitions: 1, ProxyRoutes: true})
	before, after := openWith(t, c, 0, 1, 1), openWith(t, c, 1, 1, 3)
	awaitReplicas(t, after.NATS(), stream, 3)
	elect(t, c, stream, 0) // from then on it serves direct gets
	elect(t, c, stream, 1, 2)
	save := func(data string, revision uint64) uint64 {
		saved := make(chan partition.SnapshotSaved, 1)
		after.SaveSnapshot(0, partition.SaveSnapshot{Key: "u", Data: []byte(data), Revision: revision}, func(in partition.SnapshotSaved) { saved <- in })
		in := <-saved
		if in.Outcome != partition.Stored {
			t.Fatalf("saving %q ended with outcome %d", data, in.Outcome)
		}
		return in.Revision
	}
	revision := save("first", 0)
	c.Isolate(0)
	save("second", revision)
	got, sent := make(chan partition.SnapshotRead, reads), before.NATS().Stats().OutMsgs
	for range reads {
		before.ReadSnapshot(0, partition.ReadSnapshot{Key: "u"}, func(in partition.SnapshotRead) { got <- in })
	}
	await(t, "the reads are sent", func() bool { return before.NATS().Stats().OutMsgs >= sent+reads })
	// The isolated server serves direct gets in order, so it has then served any among the reads.
	await(t, "a later direct get is served", func() bool { return answersDirectly(before.NATS(), stream) })
	c.Rejoin(0)
	for range reads {
		if got := <-got; string(got.Data) != "second" {
			t.Fatalf("read %q, when %q was acknowledged before", got.Data, "second")
		}
	}
}

// awaitReplicas waits until a stream has grown to that many replicas. Elections would keep it from growing.
func awaitReplicas(t *testing.T, nc *nats.Conn, stream string, replicas int) {
	t.Helper()
	await(t, stream+" has its replicas", func() bool {
		var info struct {
			Cluster struct {
				Replicas []any // without the leader
				Desired  any   // set during a change
			}
		}
		m, err := nc.Request("$JS.API.STREAM.INFO."+stream, nil, time.Second)
		return err == nil && json.Unmarshal(m.Data, &info) == nil && len(info.Cluster.Replicas) == replicas-1 && info.Cluster.Desired == nil
	})
}

// elect holds elections until one of the servers leads the stream.
func elect(t *testing.T, c *servers.Cluster, stream string, among ...int) {
	t.Helper()
	await(t, fmt.Sprintf("one of the servers %v leads %s", among, stream), func() bool {
		c.AwaitReady(t)
		elected := slices.Contains(among, c.StreamLeader(t, stream))
		if !elected {
			c.StepDown(t, stream)
		}
		return elected
	})
}

// openWith connects to one server, and opens an installation with that many partitions and replicas.
func openWith(t *testing.T, c *servers.Cluster, server, partitions, replicas int) *bus.Bus {
	t.Helper()
	conn, err := bus.Connect(t.Context(), patient(bus.Config{URL: c.Server(server).URL(), User: "usher", Password: "usher"}))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(conn.Close)
	if _, err := conn.Install(t.Context(), bus.Installation{Partitions: partitions, Replicas: replicas}); err != nil {
		t.Fatal(err)
	}
	b, err := conn.Open(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(b.Close)
	return b
}

// answersDirectly reports whether an isolated server serves a stream's direct gets itself. Most requests go
// to the other replicas.
func answersDirectly(nc *nats.Conn, stream string) bool {
	for range 20 {
		if _, err := nc.Request("$JS.API.DIRECT.GET."+stream, []byte(`{"seq":1}`), 50*time.Millisecond); err == nil {
			return true
		}
	}
	return false
}
