package bus_test

import (
	"context"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/usher-audiences/usher/actors/partition"
	"github.com/usher-audiences/usher/bus"
	"github.com/usher-audiences/usher/bus/subject"
	"github.com/usher-audiences/usher/rules/membership"
)

// call makes one asynchronous call of a bus and returns its result.
func call[T any](start func(done func(T))) T {
	result := make(chan T, 1)
	start(func(in T) { result <- in })
	return <-result
}

// saveAt replaces a key's snapshot with one taken at a position. Only its head is readable.
func (s *site) saveAt(key membership.UserKey, at int64) {
	stored := call(func(done func(partition.SnapshotRead)) { s.bus.ReadSnapshot(0, partition.ReadSnapshot{Key: key}, done) })
	data := partition.EncodeSnapshot(&partition.Snapshot{AppliedAt: at, AppliedSeq: uint64(at), Next: membership.Never})
	call(func(done func(partition.SnapshotSaved)) {
		s.bus.SaveSnapshot(0, partition.SaveSnapshot{Key: key, Data: data, Revision: stored.Revision}, done)
	})
}

// toggle stores n transitions of a key, from a position on. Their numbers stay too low for a trim.
func (s *site) toggle(key membership.UserKey, from int64, n int) {
	for i, last := 0, uint64(0); i < n; i++ {
		t := &membership.Transition{
			Kind: membership.Entered + membership.TransitionKind(i%2), Audience: "vip", Key: key,
			Position: membership.Position{At: from, Seq: uint64(i + 1)}, ExpiresAt: membership.Never,
		}
		p := partition.Publish{Register: partition.RegisterKey{Audience: "vip", Key: key}, Expected: last, N: uint64(i%100 + 1), Transition: t}
		last = call(func(done func(partition.Published)) { s.bus.Publish(p, done) }).Seq
	}
}

// keys returns the key of each message of a stream.
func (s *site) keys(stream string) (all []string) {
	err := s.conn.Copy(s.t.Context(), stream, func(m bus.Stored) error {
		key := m.Subject[strings.LastIndexByte(m.Subject, '.')+1:]
		if stream != subject.StreamTransitions {
			key, _ = subject.FromBucketKey(key) // empty for a marker
		}
		if key != "" {
			all = append(all, key)
		}
		return nil
	})
	if err != nil {
		s.t.Fatal(err)
	}
	return all
}

// eraseAndCrash erases two users and has the server rebuild its streams, as after a crash. That restores the
// messages that the erased ones had replaced. One user has come back since. It returns the snapshots' stream.
func (s *site) eraseAndCrash() string {
	t := s.t
	inst, err := s.conn.Installation(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	snapshots := inst.Snapshots().Stream(0)
	list := partition.NewErasureList(call(func(done func(partition.ErasuresRead)) { s.bus.ReadErasures(0, done) }).Secrets, nil)
	s.saveAt("stays", 1)
	s.toggle("stays", 1, 1)
	for _, key := range []membership.UserKey{"gone", "back"} {
		s.saveAt(key, 1)
		s.saveAt(key, 2)
		s.toggle(key, 1, 203)
		stone := partition.Tombstone{Hash: list.Hashes(key)[0], Seq: 100, Time: 100, LogTime: 100, Request: partition.Place{Life: 1, Number: 1}}
		call(func(done func(partition.TombstonesStored)) {
			s.bus.StoreTombstones(0, partition.StoreTombstones{Tombstones: []partition.Tombstone{stone}}, done)
		})
		call(func(done func(partition.Erased)) {
			s.bus.Erase(0, partition.Erase{Key: key, Before: membership.Position{At: 100, Seq: 100}}, done)
		})
	}
	s.saveAt("back", 101)
	s.toggle("back", 101, 1)
	call(func(done func(partition.CheckpointSaved)) {
		s.bus.SaveCheckpoint(0, partition.SaveCheckpoint{Checkpoint: partition.Checkpoint{Seq: 101, LogTime: 101}}, done)
	})
	s.crash()
	if !slices.Contains(s.keys(snapshots), "gone") || !slices.Contains(s.keys(subject.StreamTransitions), "gone") {
		t.Fatalf("the server restored too little to test: %v, %v", s.keys(snapshots), s.keys(subject.StreamTransitions))
	}
	return snapshots
}

// crash has the server rebuild its streams.
func (s *site) crash() {
	s.restart(func() error {
		return filepath.WalkDir(s.data, func(path string, d os.DirEntry, err error) error {
			if err == nil && d.Name() == "index.db" {
				return os.Remove(path)
			}
			return err
		})
	})
}

// TestReplacedTransitionsGoFirst checks that restored transitions do not wait for the search of all transitions.
func TestReplacedTransitionsGoFirst(t *testing.T) {
	t.Parallel()
	const others = 1000
	s := newSite(t, 1)
	for n := range others {
		s.toggle(membership.UserKey(fmt.Sprint("u", n)), 1, 1)
	}
	s.eraseAndCrash()
	received := s.retainUntil("of erased users that a crash had")
	if got := s.keys(subject.StreamTransitions)[others:]; received >= others || !slices.Equal(got, []string{"stays", "back"}) {
		t.Errorf("after %d messages, the transitions of %v are left", received, got)
	}
}

// TestErasuresAreFinished searches for restored data without notes, which earlier releases did not write.
func TestErasuresAreFinished(t *testing.T) {
	t.Parallel()
	s := newSite(t, 1)
	snapshots := s.eraseAndCrash()
	notes := fmt.Appendf(nil, `{"filter": "$KV.%s.replaced.*"}`, subject.BucketInstallation)
	m, err := s.conn.NATS().RequestWithContext(t.Context(), "$JS.API.STREAM.PURGE.KV_"+subject.BucketInstallation, notes)
	if err != nil || !strings.Contains(string(m.Data), `"purged":2`) {
		t.Fatalf("purge the notes: %+v, %v", m, err)
	}
	want := []string{"stays", "back"}
	var exported []string
	_, ends, err := s.conn.CountSnapshots(t.Context())
	if err == nil {
		err = s.conn.EachSnapshot(t.Context(), ends, func(key membership.UserKey, _ []byte) error {
			exported = append(exported, string(key))
			return nil
		})
	}
	if err != nil || !slices.Equal(exported, want) {
		t.Errorf("the snapshots of %v are read, %v; want %v", exported, err, want)
	}
	s.retainUntil("deleted data of erased users")
	for _, stream := range []string{snapshots, subject.StreamTransitions} {
		if got := s.keys(stream); !slices.Equal(slices.Sorted(slices.Values(got)), []string{"back", "stays"}) {
			t.Errorf("%s holds %v, want %v", stream, got, want)
		}
	}
}

// cancelOn is a log that ends a context at a text.
type cancelOn struct {
	text   string
	cancel context.CancelFunc
}

func (c cancelOn) Write(line []byte) (int, error) {
	if strings.Contains(string(line), c.text) {
		c.cancel()
	}
	return len(line), nil
}

// retainUntil runs the retention until it logs a text.
// It returns the number of messages that it received.
func (s *site) retainUntil(text string) uint64 { return s.retainAfter("", text) }

// retainAfter is retainUntil after a server's clean stop.
func (s *site) retainAfter(stoppedServer, text string) uint64 {
	ctx, cancel := context.WithCancel(s.t.Context())
	defer cancel()
	said := cancelOn{text, cancel}
	conn, err := bus.Connect(s.t.Context(), bus.Config{InProcess: s, Logger: slog.New(slog.NewTextHandler(said, nil))})
	if err != nil {
		s.t.Fatal(err)
	}
	defer conn.Close()
	b, err := conn.Open(context.Background())
	if err != nil {
		s.t.Fatal(err)
	}
	defer b.Close()
	if err := b.Retain(ctx, bus.Retention{StoppedServer: stoppedServer}); err != nil {
		s.t.Error(err)
	}
	return conn.NATS().Stats().InMsgs
}

// TestStartSparesRewrittenShards starts twice, each time after an erasure in a small shard. Only the first
// start reads the other shard.
func TestStartSparesRewrittenShards(t *testing.T) {
	t.Parallel()
	const users = 1000
	s := newSite(t, 2)
	for n := range users {
		call(func(done func(partition.SnapshotSaved)) {
			s.bus.SaveSnapshot(1, partition.SaveSnapshot{Key: membership.UserKey(fmt.Sprint("u", n)), Data: []byte("state")}, done)
		})
	}
	for i, key := range []membership.UserKey{"ann", "bob"} {
		s.eraseKey(key)
		if received := s.retainUntil("old copies of erased data were removed"); received > users != (i == 0) {
			t.Errorf("start %d received %d messages, with %d stored users", i+1, received, users)
		}
	}
}

func TestStartReadsTransitionsOnlyAfterPossibleCrash(t *testing.T) {
	t.Parallel()
	const users = 1000
	s := newSite(t, 1)
	for n := range users {
		s.toggle(membership.UserKey(fmt.Sprint("u", n)), 1, 1)
	}
	for _, start := range []struct {
		name                 string
		restart, clean, want bool
	}{
		{name: "first", want: true},
		{name: "same server"},
		{name: "clean stop", restart: true, clean: true},
		{name: "second clean stop", restart: true, clean: true},
		{name: "crash", restart: true, want: true},
	} {
		s.eraseKey(membership.UserKey(start.name))
		var stopped string
		if start.clean {
			stopped = s.conn.NATS().ConnectedServerId()
		}
		if start.restart {
			s.restart(func() error { return nil })
		}
		if got := s.retainAfter(stopped, "old copies of erased data were removed") > users; got != start.want {
			t.Errorf("%s: read all transitions: got %t, want %t", start.name, got, start.want)
		}
	}
}

// eraseKey erases a key of partition 0.
func (s *site) eraseKey(key membership.UserKey) {
	list := partition.NewErasureList(call(func(done func(partition.ErasuresRead)) { s.bus.ReadErasures(0, done) }).Secrets, nil)
	stone := partition.Tombstone{Hash: list.Hashes(key)[0], Seq: 100, Time: 100, LogTime: 100}
	call(func(done func(partition.TombstonesStored)) {
		s.bus.StoreTombstones(0, partition.StoreTombstones{Tombstones: []partition.Tombstone{stone}}, done)
	})
	call(func(done func(partition.Erased)) {
		s.bus.Erase(0, partition.Erase{Key: key, Before: membership.Position{At: 100, Seq: 100}}, done)
	})
}
