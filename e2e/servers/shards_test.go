package servers_test

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"github.com/usher-audiences/usher/bus"
	"github.com/usher-audiences/usher/bus/subject"
	"github.com/usher-audiences/usher/e2e/servers"
	"github.com/usher-audiences/usher/internal/broker/replicas"
	"github.com/usher-audiences/usher/internal/testutil"
)

// TestShardsOnFiveServers checks that no server holds more than 70% of the snapshots: in a new
// installation, after the moves of a restore, and after a migration by two nodes at once.
func TestShardsOnFiveServers(t *testing.T) {
	t.Parallel()
	const partitions, users = 8, 80
	layout := subject.SnapshotLayout(8)
	c := servers.Start(t, servers.Config{Servers: 5, Partitions: partitions})
	js := install(t, c, bus.Installation{Partitions: partitions})
	store := func(layout subject.SnapshotLayout) {
		var subjects []string
		for i := range users {
			subjects = append(subjects, fmt.Sprint(layout.Prefix(i%partitions), "user", i))
		}
		storeAll(t, js, subjects, []byte("state"))
	}
	wantSpread := func(when string) {
		t.Helper()
		var held map[string]uint64
		testutil.Eventually(t, func() error { // a new leader may not have applied every message yet
			var total uint64
			if held, total = snapshotsHeld(t, js, layout); total != users {
				return fmt.Errorf("%s: got %d snapshots, want %d", when, total, users)
			}
			return nil
		})
		if 100*slices.Max(slices.Collect(maps.Values(held))) > 70*users {
			t.Fatalf("%s: got %v of %d snapshots, want at most 70%% on each server", when, held, users)
		}
	}
	store(layout)
	wantSpread("new")

	overload(t, c, js, layout)
	restored := openWith(t, c, 0, partitions, 3)
	restored.Restoration().BalanceShards(t.Context(), &bus.Installation{Partitions: partitions, SnapshotShards: 8, Replicas: 3})
	wantSpread("balanced as by a restore")

	unshard(t, js, layout)
	store(subject.Unsharded)
	var nodes sync.WaitGroup
	for i := range 2 {
		b := openWith(t, c, i, partitions, 3)
		nodes.Go(func() {
			if shards, err := b.ShardSnapshots(t.Context()); err != nil || shards != 8 {
				t.Errorf("%d shards, %v", shards, err)
			}
		})
	}
	nodes.Wait()
	wantSpread("migrated")
}

func TestRestoreDoesNotMoveUnreplicatedShards(t *testing.T) {
	t.Parallel()
	c := servers.Start(t, servers.Config{Servers: 3, Partitions: 2})
	b := openWith(t, c, 0, 2, 1)
	before := b.NATS().Stats().OutMsgs
	b.Restoration().BalanceShards(t.Context(), &bus.Installation{Partitions: 2, SnapshotShards: 2, Replicas: 1})
	if got := b.NATS().Stats().OutMsgs - before; got != 0 {
		t.Errorf("requests: got %d, want 0", got)
	}
}

// storeAll publishes on subjects that keep one message each, until all are acknowledged. An election refuses or
// loses messages, and so does a new stream whose subjects have not reached the publisher's server.
func storeAll(t *testing.T, js jetstream.JetStream, subjects []string, data []byte) {
	t.Helper()
	testutil.Eventually(t, func() error {
		for ; len(subjects) > 0; subjects = subjects[1:] {
			if _, err := js.Publish(t.Context(), subjects[0], data); err != nil {
				return fmt.Errorf("publish on %s: %w", subjects[0], err)
			}
		}
		return nil
	})
}

// overload moves shards off the servers that hold the least, until one holds too many and doctor warns.
func overload(t *testing.T, c *servers.Cluster, js jetstream.JetStream, layout subject.SnapshotLayout) {
	t.Helper()
	mover := replicas.Mover{JetStream: js, Streams: layout.Streams()}
	for p := 0; ; p++ {
		held, total := snapshotsHeld(t, js, layout)
		if 100*slices.Max(slices.Collect(maps.Values(held))) > 70*total {
			break
		}
		if p == 100 {
			t.Fatalf("after %d moves: got %v of %d, want a server with more than 70%%", p, held, total)
		}
		on, _ := placementOf(t, js, layout.Stream(p))
		least := slices.MinFunc(on, func(a, b string) int { return cmp.Compare(held[a], held[b]) })
		_, err := mover.Move(t.Context(), replicas.Move{Stream: layout.Stream(p), From: least})
		testutil.Must(t, err)
	}
	awaitShardsFinding(t, c, bus.Warning)
}

// awaitShardsFinding waits until doctor reports the shares with a severity. It skips them while a server is slow.
func awaitShardsFinding(t *testing.T, c *servers.Cluster, want bus.Severity) {
	t.Helper()
	testutil.Eventually(t, func() error {
		if got := examine(t, c, "operator"); !got.has(want, "shards", "", "share of the snapshots") {
			return fmt.Errorf("got no %s about the shards in:\n%s", want, got)
		}
		return nil
	})
}

// placementOf waits until a stream is on three servers and not moving, and counts its messages.
func placementOf(t *testing.T, js jetstream.JetStream, stream string) (on []string, messages uint64) {
	t.Helper()
	tick := time.NewTicker(50 * time.Millisecond)
	defer tick.Stop()
	for end := time.Now().Add(testutil.Timeout); time.Now().Before(end); <-tick.C {
		s, err := js.Stream(t.Context(), stream)
		if err != nil {
			continue
		}
		info := s.CachedInfo()
		on = []string{info.Cluster.Leader}
		for _, replica := range info.Cluster.Replicas {
			on = append(on, replica.Name)
		}
		if len(on) == 3 && info.Cluster.Desired == nil && on[0] != "" {
			return on, info.State.Msgs
		}
	}
	t.Fatalf("%s is on %v", stream, on)
	return nil, 0
}

func snapshotsHeld(t *testing.T, js jetstream.JetStream, layout subject.SnapshotLayout) (held map[string]uint64, total uint64) {
	t.Helper()
	held = make(map[string]uint64)
	for _, stream := range layout.Streams() {
		on, messages := placementOf(t, js, stream)
		for _, server := range on {
			held[server] += messages
		}
		total += messages
	}
	return held, total
}

// unshard turns an installation into an empty one of a build without shards.
func unshard(t *testing.T, js jetstream.JetStream, layout subject.SnapshotLayout) {
	t.Helper()
	for _, stream := range append(layout.Streams(), subject.StreamSyncState) {
		testutil.Eventually(t, func() error {
			if err := js.DeleteStream(t.Context(), stream); !errors.Is(err, jetstream.ErrStreamNotFound) {
				return err
			}
			return nil
		})
	}
	testutil.Eventually(t, func() error {
		_, err := js.CreateKeyValue(t.Context(), jetstream.KeyValueConfig{Bucket: subject.BucketSnapshots, Replicas: 3})
		return err
	})
	record := fmt.Appendf(nil, `{"partitions": %d, "idle": 1800000, "replicas": 3}`, layout)
	storeAll(t, js, []string{"$KV.usher_installation.installation"}, record)
}

// TestShardsArePrivate checks that each role has no more access to a shard than to the unsharded bucket.
func TestShardsArePrivate(t *testing.T) {
	t.Parallel()
	c := servers.Start(t, servers.Config{Partitions: 1})
	js := install(t, c, bus.Installation{Partitions: 1})
	for stream, subj := range map[string]string{"SNAPSHOTS_0": "usher.snapshots.0.0.YW5u", subject.StreamSyncState: subject.SyncStatePrefix + "heads.crm"} {
		for _, role := range []string{"producer", "subscriber", "gateway", "operator"} {
			nc := c.Connect(t, role, nats.ErrorHandler(func(*nats.Conn, *nats.Subscription, error) {}))
			attempts := map[string]func() error{
				"subscribe": func() error { _, err := nc.SubscribeSync(subj); return err },
			}
			denied := []string{subj, "$JS.API.STREAM.PURGE." + stream}
			if role != "operator" { // operators read the streams for backups
				denied = append(denied, "$JS.API.STREAM.MSG.GET."+stream, "$JS.API.DIRECT.GET."+stream+"."+subj, "$JS.API.CONSUMER.CREATE."+stream+".mine")
			}
			for _, to := range denied {
				attempts[to] = func() error { return nc.Publish(to, []byte("{}")) }
			}
			for name, attempt := range attempts {
				before := nc.LastError()
				if err := attempt(); err != nil || nc.FlushTimeout(time.Minute) != nil || nc.LastError() == before { //nolint:errorlint // whether it is a new error
					t.Errorf("%s: %s was not denied (%v)", role, name, err)
				}
			}
		}
		if ack, err := js.Publish(t.Context(), subj, nil); err != nil || ack.Stream != stream || ack.Sequence != 1 {
			t.Errorf("a node's write to %s: %+v, %v; want the first message", stream, ack, err)
		}
	}
}
