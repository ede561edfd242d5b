package bus

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nuid"
	"golang.org/x/sync/errgroup"

	"github.com/usher-audiences/usher/actors/partition"
	"github.com/usher-audiences/usher/internal/broker/leader"
	"github.com/usher-audiences/usher/internal/testutil"
	"github.com/usher-audiences/usher/internal/wire/snapshotparts"
	"github.com/usher-audiences/usher/rules/audience"
	"github.com/usher-audiences/usher/rules/membership"
)

const (
	oneDay = 24 * time.Hour
	// shortRetention is the cycle of a cleaningSite.
	shortRetention = 5 * oneDay
	// longAgo is the beginning of an expired user's silence.
	longAgo = 1
)

// cleaningSite is an oldSite with a short retention and checkpoints. Its users are those that must survive.
type cleaningSite struct {
	*oldSite
	bus *Bus
}

func newCleaningSite(t testing.TB, partitions int, sharded bool) *cleaningSite {
	s := &cleaningSite{oldSite: newOldSite(t, partitions, 10)}
	if sharded {
		check(t, s.migrate(nil))
	}
	s.bus = s.open()
	_, err := s.conn.Definitions().SetVisitorRetentions(t.Context(), millis(30*oneDay), millis(shortRetention))
	check(t, err)
	for p := range partitions {
		saved := make(chan partition.CheckpointSaved)
		checkpoint := partition.Checkpoint{Seq: 1, LogTime: time.Now().UnixMilli()}
		s.bus.SaveCheckpoint(p, partition.SaveCheckpoint{Checkpoint: checkpoint}, func(in partition.CheckpointSaved) { saved <- in })
		<-saved
	}
	return s
}

func millis(d time.Duration) audience.Millis { return audience.Millis(d.Milliseconds()) }

func defaultRetention(s *cleaningSite) Retention {
	var r Retention
	check(s.tb, r.validate(&s.bus.inst))
	return r
}

func (s *cleaningSite) read(key membership.UserKey) (data []byte, seq uint64) {
	p := s.partition(key)
	data, seq, err := s.bus.recordWait(s.tb.Context(), s.bus.inst.Snapshots().Stream(p), s.bus.snapshotSubject(p, key))
	check(s.tb, err)
	return data, seq
}

// save stores a snapshot as an owner does: after a refusal it reads again.
func (s *cleaningSite) save(key membership.UserKey, silent int64, state string) []byte {
	data := partition.EncodeSnapshot(&partition.Snapshot{Silent: silent, Next: membership.Never, State: []byte(state)})
	saved := make(chan partition.SnapshotSaved)
	for range 5 {
		_, seq := s.read(key)
		s.bus.SaveSnapshot(s.partition(key), partition.SaveSnapshot{Key: key, Data: data, Revision: seq}, func(in partition.SnapshotSaved) { saved <- in })
		if (<-saved).Outcome == partition.Stored {
			return data
		}
	}
	s.tb.Errorf("saves of %s: got 5 refusals, want one stored", key)
	return nil
}

func (s *cleaningSite) addUser(key membership.UserKey, state string) {
	s.users[key] = s.save(key, membership.Never, state)
}

// addExpired stores visitors who were members, and have expired since.
func (s *cleaningSite) addExpired(n int) {
	for i := range n {
		key := membership.UserKey(fmt.Sprint("visitor", i))
		s.save(key, membership.Never, "a visitor who is a member")
		s.save(key, longAgo, "a visitor who has left")
	}
}

// pass is the cleaner's look at the shards, so long after the site's creation.
func (s *cleaningSite) pass(after time.Duration) {
	s.conn.SetAhead(after)
	check(s.tb, s.bus.cleanShards(s.tb.Context(), defaultRetention(s)))
}

// beginCleaning returns a cleaning of the only shard, up to a new boundary.
func (s *cleaningSite) beginCleaning() *cleaning {
	c, err := s.bus.newFullCleaning(s.tb.Context(), 0)
	check(s.tb, err)
	check(s.tb, c.expire(s.tb.Context(), 0, s.bus.inst.ForgetKeys))
	return c
}

// copyData copies the running server's directory, without the indexes that a crash may not leave.
func (s *cleaningSite) copyData() (dir string) {
	testutil.Eventually(s.tb, func() error { // the server may delete a file meanwhile
		dir = filepath.Join(s.tb.TempDir(), "data")
		return os.CopyFS(dir, os.DirFS(s.config.Data))
	})
	check(s.tb, filepath.WalkDir(dir, func(path string, entry fs.DirEntry, err error) error {
		if err == nil && entry.Name() == "index.db" {
			return os.Remove(path)
		}
		return err
	}))
	return dir
}

// crashed returns the site as a server finds it after a crash now.
func (s *cleaningSite) crashed() *cleaningSite {
	after := &cleaningSite{oldSite: &oldSite{tb: s.tb, config: s.config, partitions: s.partitions, users: maps.Clone(s.users)}}
	after.config.Data = s.copyData()
	after.start()
	s.tb.Cleanup(after.stop)
	after.bus = after.open()
	return after
}

func (s *cleaningSite) wantNoMember(when string) {
	s.tb.Helper()
	_, ends, err := s.conn.CountSnapshots(s.tb.Context())
	check(s.tb, err)
	check(s.tb, s.conn.EachSnapshot(s.tb.Context(), ends, func(key membership.UserKey, data []byte) error {
		if bytes.Contains(data, []byte("a visitor who is a member")) {
			s.tb.Errorf("%s: got %s as a member, want them expired or gone", when, key)
		}
		return nil
	}))
}

func TestCleaningDropsExpiredUsersAndCopiesOnlyOldOnes(t *testing.T) {
	t.Parallel()
	for name, sharded := range map[string]bool{"sharded": true, "unsharded": false} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := newCleaningSite(t, 2, sharded)
			s.addExpired(30)
			s.save("large", longAgo, strings.Repeat("a visitor in parts", 10_000))
			page := s.bus.backfillSubject(1, 2, "p")
			pageData := bytes.Repeat([]byte("page"), 40_000)
			check(t, s.bus.updateBackfill(t.Context(), 1, page, func([]byte) ([]byte, bool) { return pageData, true }))
			s.pass(0)
			s.addUser("young", "state")
			_, young := s.read("young")
			_, visitor := s.read("visitor0")
			s.pass(shortRetention - time.Hour)
			if _, got := s.read("visitor0"); got != visitor {
				t.Errorf("the visitor's sequence before a cycle has passed: got %d, want %d", got, visitor)
			}

			s.pass(shortRetention + time.Hour)
			if _, got := s.read("young"); got != young {
				t.Errorf("the sequence of a snapshot after the boundary: got %d, want %d", got, young)
			}
			s.awaitOffDisk("a visitor")
			for _, site := range []*cleaningSite{s, s.crashed()} {
				site.wantUsers()
				if got, _, err := site.bus.readBackfill(t.Context(), 1, page); err != nil || !bytes.Equal(got, pageData) {
					t.Errorf("the backfill's page: got %d bytes, %v; want %d", len(got), err, len(pageData))
				}
			}
			if !sharded {
				check(t, s.migrate(nil))
				s.bus = s.open()
				if record, _, err := s.bus.readCleaningRecord(t.Context(), 0); err != nil || !record.newest().IsZero() {
					t.Errorf("a new shard's record: got %+v, %v; want none", record, err)
				}
			}
			s.wantMigrated()
		})
	}
}

// A node that restarts at every look must keep the schedule.
func TestBoundariesAreDailyAndStored(t *testing.T) {
	t.Parallel()
	s := newCleaningSite(t, 1, true)
	began := time.Now()
	for day := range 8 {
		morning := time.Duration(day) * (oneDay + time.Hour)
		for _, at := range []time.Duration{morning, morning + time.Hour} {
			s.bus = s.open()
			s.pass(at)
		}
		record, _, err := s.bus.readCleaningRecord(t.Context(), 0)
		check(t, err)
		if want := min(day+1, 5); len(record.Boundaries) != want {
			t.Errorf("day %d: got %d boundaries, want %d", day, len(record.Boundaries), want)
		}
		if cleaned := !record.Cleaned.IsZero(); cleaned != (day >= 5) || cleaned && int(record.Cleaned.Sub(began)/oneDay) != day-5 {
			t.Errorf("day %d: got a shard cleaned until %v, want one cleaned until day %d", day, record.Cleaned, day-5)
		}
	}
}

func TestCrashAtEachStepOfACleaning(t *testing.T) {
	t.Parallel()
	s := newCleaningSite(t, 1, true)
	s.addExpired(30)
	s.pass(0)
	record, _, err := s.bus.readCleaningRecord(t.Context(), 0)
	check(t, err)
	c := s.bus.newCleaning(0)
	c.upTo = record.Boundaries[0]
	check(t, c.expire(t.Context(), 0, s.bus.inst.ForgetKeys))
	for _, step := range []struct {
		name string
		run  func(context.Context) error
	}{
		{"the boundary", func(context.Context) error { return nil }},
		{"the copies", c.copyForward},
		{"the purge", c.purge},
		{"the end", func(ctx context.Context) error { return c.finish(ctx, time.Time{}) }},
	} {
		check(t, step.run(t.Context()))
		after := s.crashed()
		after.wantNoMember("a crash after " + step.name)
		after.pass(shortRetention + time.Hour)
		after.wantUsers()
		after.crashed().wantUsers()
	}
}

// The visitor's two snapshots are stored during the padding, in the file that the purge leaves.
func TestCleaningKeepsWhatSharesTheBoundarysFile(t *testing.T) {
	t.Parallel()
	s := newCleaningSite(t, 1, true)
	c := s.beginCleaning()
	s.addExpired(1)
	_, c.upTo.End = s.read("visitor0")
	s.addUser("later", "state")
	check(t, c.copyForward(t.Context()))
	check(t, c.finish(t.Context(), time.Time{}))
	s.crashed().wantNoMember("after a crash")
}

// The server would drop a copy with the original's message id as a duplicate.
func TestCleaningCopiesMessageWithID(t *testing.T) {
	t.Parallel()
	s := newCleaningSite(t, 1, true)
	stream, err := s.conn.js.Stream(t.Context(), s.bus.inst.Snapshots().Stream(0))
	check(t, err)
	cfg := stream.CachedInfo().Config
	cfg.Duplicates = time.Hour // so that the test need not be faster than the usual window
	_, err = s.conn.js.UpdateStream(t.Context(), cfg)
	check(t, err)
	foreign := &nats.Msg{Subject: s.bus.snapshotSubject(0, "foreign"), Header: nats.Header{nats.MsgIdHdr: {"1"}, "Origin": {"a tool"}}}
	original, err := s.conn.js.PublishMsg(t.Context(), foreign)
	check(t, err)

	c := s.beginCleaning()
	check(t, c.copyForward(t.Context()))
	check(t, c.finish(t.Context(), time.Time{}))
	got, err := stream.GetLastMsgForSubject(t.Context(), foreign.Subject)
	check(t, err)
	if got.Sequence <= original.Sequence || got.Header.Get("Origin") != "a tool" {
		t.Errorf("got message %d with %v, want one after %d with its other header", got.Sequence, got.Header, original.Sequence)
	}
}

func TestCleaningPurgesNothingThatIsNeeded(t *testing.T) {
	t.Parallel()
	s := newCleaningSite(t, 1, true)
	c := s.beginCleaning()
	if err := c.finish(t.Context(), time.Time{}); err == nil || !strings.Contains(err.Error(), "has not been copied") {
		t.Errorf("a purge without copies: got %v, want a refusal", err)
	}
	s.addExpired(1)
	c = s.beginCleaning()
	check(t, c.copyForward(t.Context()))
	c.reconnects--
	if err := c.finish(t.Context(), time.Time{}); !errors.Is(err, errReconnected) {
		t.Errorf("a purge after a reconnection: got %v, want %v", err, errReconnected)
	}
	s.users["visitor0"], _ = s.read("visitor0")
	s.wantUsers()
}

// Two owners clean at once, while users are saved and visitors return.
func TestCleaningKeepsConcurrentSaves(t *testing.T) {
	t.Parallel()
	const visitors = 200
	s := newCleaningSite(t, 1, true)
	s.addExpired(visitors)
	s.pass(0)
	s.conn.SetAhead(shortRetention + time.Hour)
	var owners errgroup.Group
	for range 2 {
		b, r := s.open(), defaultRetention(s)
		owners.Go(func() error { return b.cleanShards(t.Context(), r) })
	}
	for i := visitors - 1; i >= 0; i -= 2 { // towards those that are read first
		s.addUser(membership.UserKey(fmt.Sprint("visitor", i)), "returned")
		s.addUser(membership.UserKey(fmt.Sprint("user", i%10)), fmt.Sprint("save ", i))
	}
	check(t, owners.Wait())
	s.wantUsers()
	s.crashed().wantUsers()
}

func TestCleaningWaitsForASaveInParts(t *testing.T) {
	t.Parallel()
	s := newCleaningSite(t, 1, true)
	want := bytes.Repeat([]byte("0123456789"), 4000)
	subj, id := s.bus.snapshotSubject(0, "slow"), nuid.Next()
	for _, part := range []string{subj + "." + id + ".0", subj + "." + nuid.Next() + ".0"} { // the second is abandoned
		check(t, s.conn.storeWithRetry(t.Context(), &nats.Msg{Subject: part, Data: want[100:]}))
	}
	c := s.beginCleaning()
	check(t, c.copyForward(t.Context()))
	if err := c.finish(t.Context(), time.Time{}); err == nil || !strings.Contains(err.Error(), "a save in progress") {
		t.Errorf("a purge of new parts: got %v, want a refusal", err)
	}
	check(t, s.conn.storeWithRetry(t.Context(), &nats.Msg{Subject: subj, Data: want[:100], Header: nats.Header{snapshotparts.Header: {id + " 1"}}}))
	s.users["slow"] = want
	s.conn.SetAhead(time.Hour)
	check(t, c.copyForward(t.Context()))
	check(t, c.finish(t.Context(), time.Time{}))
	s.wantUsers()
	if parts, err := s.conn.client.Subjects(t.Context(), c.stream, subj+".>"); err != nil || len(parts) > 0 {
		t.Errorf("parts: got %v, %v; want none, because the snapshot fits a message", parts, err)
	}
}

// The cleaning moves every record, also a marker and the last of a batch, without a request to read each one.
// A save that overtakes it stays.
func TestCleaningMovesEveryRecord(t *testing.T) {
	t.Parallel()
	const users = 3*rewriteBatchMax + 7
	s := &cleaningSite{oldSite: newOldSite(t, 1, users)}
	check(t, s.migrate(nil))
	s.bus = s.open()
	check(t, s.bus.storeWithRetry(t.Context(), &nats.Msg{Subject: s.bus.inst.Snapshots().Prefix(0) + scanMarker}))
	c := s.beginCleaning()
	before, err := s.bus.client.StreamState(t.Context(), c.stream)
	check(t, err)
	gets, err := s.bus.nc.SubscribeSync(leader.Prefix + c.stream)
	check(t, err)
	check(t, c.copyForward(t.Context()))
	after, err := s.bus.client.StreamState(t.Context(), c.stream)
	check(t, err)
	if after.First <= before.Last || after.Subjects < before.Subjects {
		t.Errorf("the stream: got %+v, want all of %+v after its end", after, before)
	}
	if n, _, err := gets.Pending(); err != nil || n == 0 || n > users/4 {
		t.Errorf("requests to read %d records: got %d, %v; want a few", users, n, err)
	}

	data, seq := s.read("user1")
	r := rewriter{bus: s.bus}
	check(t, r.add(t.Context(), &nats.Msg{Subject: s.bus.snapshotSubject(0, "user1"), Data: data}, seq))
	s.addUser("user1", "saved meanwhile")
	check(t, r.flush(t.Context()))
	s.wantMigrated()
}

func TestCleaningCycleDividesTheShortestRetention(t *testing.T) {
	t.Parallel()
	const year = 365 * oneDay
	for _, c := range []struct {
		retentions []time.Duration
		want       time.Duration
	}{
		{[]time.Duration{5 * oneDay, 30 * oneDay, year}, 5 * oneDay},
		{[]time.Duration{0, 30 * oneDay, year}, 10 * oneDay},
		{[]time.Duration{0, 14 * oneDay, year}, 7 * oneDay},
		{[]time.Duration{0, 0, ForgetExitsUnknown, year}, year / 37},
	} {
		if got := cleaningCycle(c.retentions...); got != c.want {
			t.Errorf("%v: got %v, want %v", c.retentions, got, c.want)
		}
	}
}

// BenchmarkCleaning drops b.N expired visitors. It also reports how long their purge stops the shard, and how long a
// boundary takes. Use -benchtime 200000x.
func BenchmarkCleaning(b *testing.B) {
	s := newCleaningSite(b, 1, true)
	data := partition.EncodeSnapshot(&partition.Snapshot{Silent: longAgo, Next: membership.Never, State: make([]byte, 200)})
	r := rewriter{bus: s.bus}
	for i := range b.N {
		check(b, r.add(b.Context(), &nats.Msg{Subject: s.bus.snapshotSubject(0, membership.UserKey(fmt.Sprint("visitor", i))), Data: data}, 0))
	}
	check(b, r.flush(b.Context()))
	b.ResetTimer()
	c := s.beginCleaning()
	bounded := b.Elapsed()
	check(b, c.copyForward(b.Context()))
	_, err := c.verify(b.Context())
	check(b, err)
	verified := b.Elapsed()
	purged, err := s.bus.client.Purge(b.Context(), c.stream, "", c.upTo.End+1)
	if err != nil || int(purged) != b.N {
		b.Fatalf("purged snapshots: got %d, %v; want %d", purged, err, b.N)
	}
	b.ReportMetric(float64(bounded.Milliseconds()), "boundary-ms")
	b.ReportMetric(float64((b.Elapsed() - verified).Milliseconds()), "purge-ms")
}
