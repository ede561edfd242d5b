package bus

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/nats-io/nats-server/v2/server"
	"github.com/nats-io/nats.go"

	"github.com/usher-audiences/usher/actors/partition"
	"github.com/usher-audiences/usher/bus/embedded"
	"github.com/usher-audiences/usher/bus/internal/jsclient"
	"github.com/usher-audiences/usher/bus/subject"
	"github.com/usher-audiences/usher/internal/base/retry"
	"github.com/usher-audiences/usher/internal/testutil/disksearch"
	"github.com/usher-audiences/usher/rules/membership"
)

var errKilled = errors.New("killed")

// oldSite is an unsharded installation with snapshots, on an embedded server.
type oldSite struct {
	tb         testing.TB
	config     embedded.Config
	server     *embedded.Server
	conn       *Conn
	partitions int
	users      map[membership.UserKey][]byte
}

func check(tb testing.TB, err error) {
	tb.Helper()
	if err != nil {
		tb.Fatal(err)
	}
}

// newOldSite stores so many users, one snapshot in parts, markers and a page of a sync.
func newOldSite(tb testing.TB, partitions, users int) *oldSite {
	tb.Helper()
	s := &oldSite{tb: tb, partitions: partitions, users: make(map[membership.UserKey][]byte)}
	s.config = embedded.Config{Data: filepath.Join(tb.TempDir(), "data"), Partitions: partitions, PayloadMax: 64 << 10}
	s.start()
	tb.Cleanup(s.stop)
	inst, err := s.conn.Install(tb.Context(), Installation{Partitions: partitions})
	check(tb, err)
	for _, name := range stateStreams(&inst) {
		check(tb, s.conn.js.DeleteStream(tb.Context(), name))
	}
	check(tb, s.conn.ensureStream(tb.Context(), bucketConfig(subject.BucketSnapshots, 1)))
	s.dropLayout()
	s.users["bot"] = bytes.Repeat([]byte("0123456789"), 20_000)
	for i := range users {
		s.users[membership.UserKey(fmt.Sprint("user", i))] = fmt.Appendf(nil, "%500s of user %d.", "state", i)
	}
	b := s.open()
	var saving sync.WaitGroup
	for key, data := range s.users {
		saving.Add(1)
		b.SaveSnapshot(s.partition(key), partition.SaveSnapshot{Key: key, Data: data}, func(partition.SnapshotSaved) { saving.Done() })
	}
	saving.Wait()
	for key, data := range map[string]string{"0." + scanMarker: "", fillKey: "x", "sync.heads.crm": "head"} {
		check(tb, s.conn.storeWithRetry(tb.Context(), &nats.Msg{Subject: bucketSubject(subject.BucketSnapshots, key), Data: []byte(data)}))
	}
	return s
}

func (s *oldSite) start() {
	var err error
	s.server, err = embedded.Start(s.config)
	check(s.tb, err)
	s.conn, err = Connect(s.tb.Context(), Config{InProcess: s.server.InProcess()})
	check(s.tb, err)
}

func (s *oldSite) stop() {
	s.conn.Close()
	check(s.tb, s.server.Shutdown())
}

// dropLayout writes the installation's record as a build without shards does.
func (s *oldSite) dropLayout() {
	_, err := s.conn.updateInstallation(s.tb.Context(), 0, func(have Installation) (Installation, error) {
		have.SnapshotShards = 0
		return have, nil
	})
	check(s.tb, err)
}

func (s *oldSite) open() *Bus {
	b, err := s.conn.Open(context.Background())
	check(s.tb, err)
	s.tb.Cleanup(b.Close)
	return b
}

func (s *oldSite) partition(key membership.UserKey) int {
	return subject.Partition(mustToken(key), s.partitions)
}

// migrate does what a starting node does, and calls reached after each step.
func (s *oldSite) migrate(reached func(step string) error) error {
	if _, err := s.conn.Install(s.tb.Context(), Installation{}); err != nil {
		return err
	}
	m := newShardMigration(s.conn)
	m.flushWait, m.lease.expiry = 0, 120*time.Millisecond
	if reached != nil {
		m.reached = reached
	}
	_, err := m.run(s.tb.Context())
	return err
}

// killAt ends a migration when it reaches a step for the nth time.
func (s *oldSite) killAt(step string, n int) {
	s.tb.Helper()
	err := s.migrate(func(reached string) error {
		if reached == step {
			if n--; n == 0 {
				return errKilled
			}
		}
		return nil
	})
	if !errors.Is(err, errKilled) {
		s.tb.Fatalf("kill at %s: got %v", step, err)
	}
}

func (s *oldSite) streams() []string {
	names, err := s.conn.streamNames(s.tb.Context())
	check(s.tb, err)
	return names
}

// wantUsers reads every user, by key and in a scan.
func (s *oldSite) wantUsers() {
	s.tb.Helper()
	b := s.open()
	for key, want := range s.users {
		p := s.partition(key)
		got, _, err := b.recordWait(s.tb.Context(), b.inst.Snapshots().Stream(p), b.snapshotSubject(p, key))
		if err != nil || !bytes.Equal(got, want) {
			s.tb.Fatalf("%s: read %d bytes, %v; want %d", key, len(got), err, len(want))
		}
	}
	_, ends, err := s.conn.CountSnapshots(s.tb.Context())
	check(s.tb, err)
	var keys []membership.UserKey
	check(s.tb, s.conn.EachSnapshot(s.tb.Context(), ends, func(key membership.UserKey, _ []byte) error {
		keys = append(keys, key)
		return nil
	}))
	if slices.Sort(keys); !slices.Equal(keys, slices.Sorted(maps.Keys(s.users))) {
		s.tb.Errorf("a scan visits %d users, want %d", len(keys), len(s.users))
	}
}

func (s *oldSite) wantMigrated() {
	s.tb.Helper()
	s.wantUsers()
	inst, err := s.conn.Installation(s.tb.Context())
	if err != nil || inst.SnapshotShards != min(s.partitions, shardsMax) || slices.Contains(s.streams(), subject.Unsharded.Stream(0)) {
		s.tb.Errorf("%d shards, %v, and the streams %v", inst.SnapshotShards, err, s.streams())
	}
	if head, err := s.conn.SyncState("crm").Head(s.tb.Context()); err != nil || string(head.Data) != "head" {
		s.tb.Errorf("the sync's head is %q, %v", head.Data, err)
	}
}

// awaitOffDisk waits until no file has a text. The server removes files in the background.
func (s *oldSite) awaitOffDisk(text string) {
	s.tb.Helper()
	ctx, cancel := context.WithTimeout(s.tb.Context(), time.Minute)
	defer cancel()
	for {
		found, _, err := disksearch.Count(s.config.Data, text)
		if check(s.tb, err); found == 0 {
			return
		}
		if retry.Sleep(ctx, jsclient.BackoffMin) != nil {
			s.tb.Fatalf("%q is still on disk %d times", text, found)
		}
	}
}

func TestMigrationResumesAfterEachStep(t *testing.T) {
	t.Parallel()
	for step, n := range map[string]int{"fence": 1, "create": 1, "write": 30, "copy": 1, "verify": 1, "record": 1, "delete": 1} {
		t.Run(step, func(t *testing.T) {
			t.Parallel()
			s := newOldSite(t, 3, 60)
			s.killAt(step, n)
			s.stop()
			s.start()
			s.wantUsers()
			check(t, s.migrate(nil))
			s.wantMigrated()
			s.awaitOffDisk("$KV." + subject.BucketSnapshots)
		})
	}
}

func TestMigrationBySeveralNodes(t *testing.T) {
	t.Parallel()
	s := newOldSite(t, 10, 500)
	var nodes sync.WaitGroup
	for range 3 {
		nodes.Go(func() {
			if err := s.migrate(nil); err != nil {
				t.Error(err)
			}
		})
	}
	nodes.Wait()
	s.wantMigrated()
}

// TestMigrationByFrozenNode resumes a node after another one has finished, and users have been
// saved and purged since.
func TestMigrationByFrozenNode(t *testing.T) {
	t.Parallel()
	for _, step := range []string{"fence", "write", "copy", "verify"} {
		t.Run(step, func(t *testing.T) {
			t.Parallel()
			s := newOldSite(t, 2, 40)
			overtake := sync.OnceFunc(func() {
				other := newShardMigration(s.conn)
				other.flushWait = 0
				check(t, other.attempt(t.Context(), (&Installation{Partitions: 2, Replicas: 1}).sharded()))
				b := s.open()
				for key := range s.users {
					p := s.partition(key)
					if s.users[key] = []byte("newer"); key < "user2" {
						check(t, s.conn.storeWithRetry(t.Context(), &nats.Msg{Subject: b.snapshotSubject(p, key), Data: s.users[key]}))
						continue
					}
					_, err := s.conn.client.Purge(t.Context(), b.inst.Snapshots().Stream(p), b.snapshotSubject(p, key), 0)
					check(t, err)
					delete(s.users, key)
				}
			})
			check(t, s.migrate(func(reached string) error {
				if reached == step {
					overtake()
				}
				return nil
			}))
			s.wantMigrated()
		})
	}
}

// TestMigrationRefusesOldWrites: an older node's save fails from the first step on, also after
// another older node has started, so its checkpoint does not pass the events.
func TestMigrationRefusesOldWrites(t *testing.T) {
	t.Parallel()
	s := newOldSite(t, 1, 1)
	old := s.open()
	for _, step := range []string{"fence", "record", "delete"} {
		s.killAt(step, 1)
		_, err := s.conn.Install(t.Context(), Installation{})
		check(t, err)
		saved := make(chan partition.SnapshotSaved, 1)
		old.SaveSnapshot(0, partition.SaveSnapshot{Key: "late", Data: []byte("state")}, func(in partition.SnapshotSaved) { saved <- in })
		if in := <-saved; in.Outcome != partition.Doubt {
			t.Errorf("after %s: a save ended with outcome %d", step, in.Outcome)
		}
	}
}

func TestMigrationVerifies(t *testing.T) {
	t.Parallel()
	s := newOldSite(t, 2, 20)
	damage := func(step string) error {
		if step != "copy" {
			return nil
		}
		subj := subject.SnapshotLayout(2).Prefix(s.partition("bot")) + "Ym90"
		return s.conn.storeWithRetry(t.Context(), &nats.Msg{Subject: subj, Data: []byte("damaged")})
	}
	if err := s.migrate(damage); !errors.Is(err, errShardsDiffer) {
		t.Fatalf("got %v, want %v", err, errShardsDiffer)
	}
	s.wantUsers()
	s.killAt("copy", 1)
	check(t, damage("copy"))
	check(t, s.migrate(nil)) // copies the shard again
	s.wantMigrated()
}

func TestMigrationGivesUp(t *testing.T) {
	t.Parallel()
	s := newOldSite(t, 1, 1)
	m := newShardMigration(s.conn)
	m.cfg.Patience, m.lease.expiry = time.Millisecond, 120*time.Millisecond
	attempts := 0
	m.reached = func(string) error { attempts++; return nats.ErrNoResponders }
	if _, err := m.run(t.Context()); !errors.Is(err, nats.ErrNoResponders) || attempts != migrationAttemptsMin {
		t.Errorf("got %v after %d attempts", err, attempts)
	}
}

func TestMigrationWithFullStorage(t *testing.T) {
	t.Parallel()
	s := newOldSite(t, 2, 400)
	s.killAt("create", 1)
	account := s.server.InProcess().(*server.Server).GlobalAccount()
	check(t, s.conn.js.DeleteStream(t.Context(), subject.StreamRejected)) // they reserve storage
	check(t, s.conn.js.DeleteStream(t.Context(), subject.StreamStrays))
	limit := func(size int64) {
		check(t, account.UpdateJetStreamLimits(map[string]server.JetStreamAccountLimits{"": {
			MaxStore: size, MaxMemory: -1, MaxStreams: -1, MaxConsumers: -1, MaxAckPending: -1,
		}}))
	}
	limit(int64(account.JetStreamUsage().Store) + 100<<10)
	m := newShardMigration(s.conn)
	m.lease.expiry = 120 * time.Millisecond
	_, err := m.run(t.Context())
	if !errors.Is(err, errShardsFull) || !strings.Contains(err.Error(), formatBytes(m.size)) {
		t.Fatalf("got %v, want %v and the size", err, errShardsFull)
	}
	s.wantUsers()
	limit(-1)
	check(t, s.migrate(nil))
	s.wantMigrated()
}

// TestMigrationKeepsShardsBesideEmptyBucket: an older node that was started with --recreate
// leaves an empty bucket, and may write the record without the layout.
func TestMigrationKeepsShardsBesideEmptyBucket(t *testing.T) {
	t.Parallel()
	s := newOldSite(t, 2, 10)
	check(t, s.migrate(nil))
	check(t, s.conn.ensureStream(t.Context(), bucketConfig(subject.BucketSnapshots, 1)))
	s.dropLayout()
	check(t, s.migrate(nil))
	s.wantMigrated()
}

func TestLostRecordKeepsLayout(t *testing.T) {
	t.Parallel()
	s := newOldSite(t, 2, 10)
	for _, want := range []int{0, 2} {
		check(t, s.conn.js.DeleteStream(t.Context(), bucketStream(subject.BucketInstallation)))
		inst, err := s.conn.Install(t.Context(), Installation{Recreate: true, Idle: idleDefault, ForgetKeys: forgetKeysDefault})
		if err != nil || inst.SnapshotShards != want {
			t.Fatalf("%d shards, %v; want %d", inst.SnapshotShards, err, want)
		}
		check(t, s.migrate(nil))
		s.wantMigrated()
	}
}

func TestOfflineErasureDiscardsMigrationCopy(t *testing.T) {
	t.Parallel()
	for _, step := range []string{"copy", "record"} {
		s := newOldSite(t, 2, 10)
		s.killAt(step, 1)
		b := s.open()
		check(t, s.conn.discardMigrationCopy(t.Context(), &b.inst))
		if names := s.streams(); slices.Contains(names, subject.Unsharded.Stream(0)) == slices.Contains(names, "SNAPSHOTS_0") {
			t.Errorf("after %s: want one copy, got %v", step, names)
		}
		check(t, s.migrate(nil))
		s.wantMigrated()
	}
}

// TestErasureRewritesOneShard uses migrated records, whose headers differ from a node's.
func TestErasureRewritesOneShard(t *testing.T) {
	t.Parallel()
	s := newOldSite(t, 3, 30)
	check(t, s.migrate(nil))
	_, before, err := s.conn.CountSnapshots(t.Context())
	check(t, err)
	b, p := s.open(), s.partition("user7")
	check(t, b.erase(t.Context(), p, []*pendingErasure{{Erase: partition.Erase{Key: "user7", Before: membership.Position{At: membership.Never, Seq: 1}}}}))
	check(t, b.compactAfterErasure(t.Context(), finishedErasures{time.Now(), b.nc.Stats().Reconnects}))
	_, after, err := s.conn.CountSnapshots(t.Context())
	check(t, err)
	for shard := range after.last {
		if rewritten := after.last[shard] != before.last[shard]; rewritten != (shard == p) {
			t.Errorf("shard %d: rewritten %v, after an erasure in shard %d", shard, rewritten, p)
		}
	}
	if notes, err := b.erasureMarks(t.Context()); err != nil || len(notes) > 0 {
		t.Errorf("%d erasures are still noted, %v", len(notes), err)
	}
	delete(s.users, "user7")
	s.wantMigrated()
	s.awaitOffDisk("state of user 7.")
}

func TestMigrationLogsProgress(t *testing.T) {
	t.Parallel()
	s := newOldSite(t, 1, 5)
	log := &awaitedLine{text: "copied 12 of 12 records", seen: make(chan struct{})}
	s.conn.log = slog.New(slog.NewTextHandler(log, nil))
	check(t, s.migrate(func(step string) error {
		if step != "copy" {
			return nil
		}
		select {
		case <-log.seen:
			return nil
		case <-time.After(time.Minute):
			return fmt.Errorf("%q was not logged", log.text)
		}
	}))
}

// awaitedLine is a log that closes seen at the first line with a text.
type awaitedLine struct {
	text string
	seen chan struct{}
	once sync.Once
}

func (l *awaitedLine) Write(line []byte) (int, error) {
	if bytes.Contains(line, []byte(l.text)) {
		l.once.Do(func() { close(l.seen) })
	}
	return len(line), nil
}
