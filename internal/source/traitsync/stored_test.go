package traitsync

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/usher-audiences/usher"
	"github.com/usher-audiences/usher/bus"
	"github.com/usher-audiences/usher/bus/backup"
	"github.com/usher-audiences/usher/bus/embedded"
	"github.com/usher-audiences/usher/cluster/node"
	"github.com/usher-audiences/usher/internal/source/syncs"
	"github.com/usher-audiences/usher/internal/testutil"
	"github.com/usher-audiences/usher/ushertest"
)

// storedShop runs a sync of people.csv by hand, with its state in an installation.
type storedShop struct {
	*ushertest.Installation
	t       *testing.T
	conn    *bus.Conn
	catalog Catalog
	dir     string
	job     syncs.Job
}

func newStoredShop(t *testing.T, fields string) *storedShop {
	t.Helper()
	s := &storedShop{Installation: ushertest.Start(t), t: t, dir: t.TempDir()}
	document, err := parseDocument("sync: crm\ndirectory: d\npath: people.csv\nkey: id\nremoved: unset\n" + fields)
	s.conn, s.job = s.Node.Conn(), syncs.Job{Spec: document, Version: 1, State: "crm", Log: slog.New(slog.DiscardHandler)}
	testutil.Must(s.t, errors.Join(err, s.catalog.AddDirectory("d="+s.dir)))
	return s
}

// lease records a running job. The sync is not stored, so the node would otherwise purge its state every 30 s.
func (s *storedShop) lease() {
	record := fmt.Appendf(nil, `{"state": %q, "lease": {"expires": "2999-01-01T00:00:00Z"}}`, s.job.State)
	testutil.Must(s.t, s.conn.Records("sync-run").Put(s.t.Context(), "crm", record))
}

func (s *storedShop) try(rows string, to Publisher, options syncs.RunOptions) (run syncs.Run, err error) {
	testutil.Must(s.t, os.WriteFile(filepath.Join(s.dir, "people.csv"), []byte(rows), 0o600))
	s.lease()
	job := s.job
	job.Options = options
	err = s.catalog.runTo(s.t.Context(), s.conn, to, &job, &run)
	return run, err
}

func (s *storedShop) run(rows string, to Publisher) syncs.Run {
	s.t.Helper()
	run, err := s.try(rows, to, syncs.RunOptions{})
	testutil.Must(s.t, err)
	return run
}

// keys returns the users in the state.
func (s *storedShop) keys() (keys []string) {
	state := s.conn.SyncState(s.job.State)
	numbers, err := state.Pages(s.t.Context())
	testutil.Must(s.t, err)
	for _, n := range numbers {
		page, err := state.Page(s.t.Context(), n)
		testutil.Must(s.t, err)
		keys = slices.AppendSeq(keys, maps.Keys(page.Entries))
	}
	slices.Sort(keys)
	return keys
}

// interrupted calls first before its first update.
type interrupted struct {
	Publisher
	first func()
}

func (i *interrupted) UpdateTraitsRawAsync(ctx context.Context, key usher.UserKey, payload []byte) error {
	if first := i.first; first != nil {
		i.first = nil
		first()
	}
	return i.Publisher.UpdateTraitsRawAsync(ctx, key, payload)
}

// TestKilledRunsLoseNothing edits and deletes rows at random and kills runs at random places.
// After a run that ends well, the traits are those of the table.
func TestKilledRunsLoseNothing(t *testing.T) {
	t.Parallel()
	s, l, random := newStoredShop(t, "cursor: v\noverlap: 0\ncolumns: [plan]"), newLog(), rand.New(rand.NewPCG(1, 2))
	keys := []string{"a", "b", "c"}
	for i := 0; len(keys) < 5; i++ { // two more on the first one's page
		if key := fmt.Sprint("k", i); bus.SyncPageOf([]byte(key)) == bus.SyncPageOf([]byte("a")) {
			keys = append(keys, key)
		}
	}
	rows, plans := map[string]string{"fixed": "fixed,1,0\n"}, map[string]any{"fixed": "1"}
	for step := 1; step <= 200; step++ {
		for range 2 {
			key, plan := keys[random.IntN(len(keys))], random.IntN(3)
			if rows[key], plans[key] = fmt.Sprintf("%s,%d,%d\n", key, plan, step), fmt.Sprint(plan); plan == 0 {
				rows[key], plans[key] = "", nil
			}
		}
		l.dies = random.IntN(6) - 3
		run, err := s.try("id,plan,v\n"+strings.Join(slices.Collect(maps.Values(rows)), ""), l, syncs.RunOptions{Full: random.IntN(3) == 0})
		if errors.Is(err, errKilled) {
			continue
		}
		testutil.Must(t, err)
		for key, want := range plans {
			if got := l.traits[key]["plan"]; got != want && (want != nil || run.Mode == syncs.ModeFull) {
				t.Fatalf("step %d, %s run: %s has %v, want %v", step, run.Mode, key, got, want)
			}
		}
	}
}

func TestIncrementalRuns(t *testing.T) {
	t.Parallel()
	s, l := newStoredShop(t, "cursor: at\noverlap: 10m"), newLog()
	table := map[string]string{"old": "1,2020-01-01 09:00:00", "newest": "1,2020-01-01 12:00:00", "future": "1,2999-01-01", "undated": "1,"}
	header := "id,plan,at"
	for _, step := range []struct {
		name, key, row string
		want           syncs.Run
	}{
		{"the first run", "gone", "1,2020-01-01", syncs.Run{Mode: syncs.ModeFull, Rows: 5, Updated: 5, Imported: 5}},
		{"no change", "gone", "1,2020-01-01", syncs.Run{Mode: syncs.ModeIncremental, Rows: 3}},
		{"a late commit", "late", "1,2020-01-01T12:50:00+01:00", syncs.Run{Mode: syncs.ModeIncremental, Rows: 4, Updated: 1}},
		{"a commit before the overlap", "old", "2,2020-01-01 11:49:59", syncs.Run{Mode: syncs.ModeIncremental, Rows: 4}},
		{"a change", "newest", "2,2020-01-01 13:00:00", syncs.Run{Mode: syncs.ModeIncremental, Rows: 4, Updated: 1}},
		{"a deletion", "gone", "", syncs.Run{Mode: syncs.ModeIncremental, Rows: 3}},
		{"a new column", "", "", syncs.Run{Mode: syncs.ModeFull, Rows: 5, Updated: 1, Removed: 1}},
	} {
		end := "\n"
		if table[step.key] = step.row; step.key == "" {
			end = ",\n"
			header += ",tier"
		}
		rows := header + "\n"
		for key, row := range table {
			if row != "" {
				rows += key + "," + row + end
			}
		}
		got := s.run(rows, l)
		if got.People, got.Unchanged = 0, 0; got != step.want {
			t.Errorf("%s: got %+v, want %+v", step.name, got, step.want)
		}
	}
	for rows, want := range map[string]string{"old,1,soon,": "no row has", "old,1,9223372036854775808,": "2^63", "old,1,7,": "does not fit", "old,1,7,\nlate,1,2020-01-01,": "both"} {
		if _, err := s.try(header+"\n"+rows, l, syncs.RunOptions{Full: true}); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%q: got %v, want %q", rows, err, want)
		}
	}
}

func TestNewestRowWins(t *testing.T) {
	t.Parallel()
	s, l := newStoredShop(t, "cursor: v\noverlap: 10\ncolumns: [mail]"), newLog()
	rows := "id,mail,v\n"
	for _, step := range []struct {
		name, appended string
		full           bool
		updated, bad   int64
		want           string // the values of a, b and c
	}{
		{"a history in any order", "a,in,2\na,out,-1\nb,in,1\nc,in,\n", true, 3, 0, "in in in"},
		{"an opt-out within the overlap", "a,out,3\n", false, 1, 0, "out in in"},
		{"a late, older row", "a,in,1\n", false, 0, 0, "out in in"},
		{"a repeated row", "b,out,4\nb,out,4\n", false, 1, 0, "out out in"},
		{"a change of a row without a cursor value", "c,out,5\n", false, 1, 0, "out out out"},
		{"a tie", "b,in,4\n", false, 0, 1, "out out out"},
		{"a row after the tie", "b,in,100\n", false, 1, 0, "out in out"},
		{"the newest row is below the overlap", "", false, 0, 0, "out in out"},
		{"a full run", "", true, 0, 0, "out in out"},
		{"the run after it", "", false, 0, 0, "out in out"},
	} {
		rows += step.appended
		run, err := s.try(rows, l, syncs.RunOptions{Full: step.full})
		testutil.Must(t, err)
		got := fmt.Sprintf("%v %v %v", l.traits["a"]["mail"], l.traits["b"]["mail"], l.traits["c"]["mail"])
		if got != step.want || run.Updated != step.updated || run.Bad != step.bad || (run.Mode == syncs.ModeFull) != step.full {
			t.Errorf("%s: got %s after %+v, want %s, %d updated and %d bad", step.name, got, run, step.want, step.updated, step.bad)
		}
	}
}

func TestRunWritesOnlyChangedPages(t *testing.T) {
	t.Parallel()
	s, l, rows := newStoredShop(t, "cursor: v\noverlap: 0\nfull_every: 1h"), newLog(), "id,plan,v\n"
	for i := range 600 {
		rows += fmt.Sprintf("u%d,pro,%d\n", i, i)
	}
	s.run(rows, l)
	nc, before := s.conn.NATS(), s.conn.NATS().Stats().OutMsgs
	if run := s.run(rows+"new,pro,600\n", l); run.Updated != 1 || nc.Stats().OutMsgs-before > 300 {
		t.Errorf("%+v took %d requests, with about 600 pages", run, nc.Stats().OutMsgs-before)
	}
	store, err := takePageStore(t.Context(), s.conn, s.job.State)
	testutil.Must(t, err)
	store.head.LastFull = store.head.LastFull.Add(-time.Hour)
	testutil.Must(t, store.saveHead(t.Context()))
	if run := s.run(rows, l); run.Mode != syncs.ModeFull || run.Removed != 1 || run.Unchanged != 600 {
		t.Errorf("after full_every: %+v", run)
	}
	if _, err := s.try("id,plan,v\nu1,pro,1", l, syncs.RunOptions{Full: true}); !errors.Is(err, ErrShape) {
		t.Errorf("a truncated table: got %v", err)
	}
}

// TestPausedRunCannotUndoItsSuccessor pauses a run just before it publishes.
func TestPausedRunCannotUndoItsSuccessor(t *testing.T) {
	t.Parallel()
	s := newStoredShop(t, "")
	s.Apply("audience: done\nwhen: {all: [{trait: done, eq: true}, {not: {trait: plan, exists: true}}]}")
	paused := &interrupted{s.Client, func() {
		if run := s.run("id,plan\nstays,pro", s.Client); run.Removed != 1 {
			t.Errorf("the successor: %+v", run)
		}
	}}
	if _, err := s.try("id,plan\nstays,pro\ngone,pro", paused, syncs.RunOptions{}); !errors.Is(err, errSuperseded) {
		t.Errorf("the paused run: got %v", err)
	}
	testutil.Must(t, s.Client.UpdateTraitsRawAsync(t.Context(), "gone", []byte(`{"userId":"gone","traits":{"done":true}}`)))
	s.Await("entered", "done", "gone")
	if keys := s.keys(); !slices.Equal(keys, []string{"stays"}) {
		t.Errorf("the state has %q", keys)
	}
}

func TestErasureAndBackupCoverTheState(t *testing.T) {
	t.Parallel()
	s, l := newStoredShop(t, ""), newLog()
	erase := func(key usher.UserKey) {
		_, err := node.Erase(t.Context(), s.conn.NATS(), []usher.UserKey{key}, func(node.ErasureProgress) {})
		testutil.Must(t, err)
	}
	want := func(when string, keys ...string) {
		t.Helper()
		if got := s.keys(); !slices.Equal(got, keys) {
			t.Errorf("%s: the state has %q, want %q", when, got, keys)
		}
	}
	const rows = "id,plan\nafter,pro\nduring,pro\ngone,pro\nstays,pro\n"
	s.run(rows, &interrupted{l, func() { erase("during") }})
	var file bytes.Buffer
	_, err := backup.Write(t.Context(), s.conn, &file, func(backup.Progress) {})
	testutil.Must(t, errors.Join(err, os.WriteFile(filepath.Join(s.dir, "backup.zip"), file.Bytes(), 0o600)))
	erase("after")
	want("after the erasures", "gone", "stays")
	if run := s.run(rows, l); run.Updated != 0 || run.Unchanged != 4 {
		t.Errorf("erased users are still in the source: %+v", run)
	}
	want("after another run", "gone", "stays")
	erasures, err := s.conn.ExportErasures(t.Context())
	testutil.Must(t, err)
	_, err = node.Lift(t.Context(), s.conn.NATS(), "during")
	testutil.Must(t, err)
	s.run(rows, l)
	want("after a lift", "during", "gone", "stays")

	server, err := embedded.Start(embedded.Config{Data: t.TempDir(), Listen: "127.0.0.1:0", Partitions: 2})
	testutil.Must(t, err)
	t.Cleanup(func() { _ = server.Shutdown() })
	s.conn, err = bus.Connect(t.Context(), bus.Config{URL: server.ClientURL()})
	testutil.Must(t, err)
	t.Cleanup(s.conn.Close)
	saved, err := backup.Open(filepath.Join(s.dir, "backup.zip"))
	testutil.Must(t, err)
	testutil.Must(t, errors.Join(saved.RestoreWith(t.Context(), s.conn, nil, backup.ErasureOptions{List: erasures}), saved.Close()))
	want("after a restore", "gone", "stays")
	if run := s.run("id,plan\nstays,pro", l); run.Removed != 1 || run.Updated != 0 {
		t.Errorf("after a restore: %+v", run)
	}
}

func TestRunLeavesNoSubscription(t *testing.T) {
	t.Parallel()
	s := newStoredShop(t, "")
	s.run("id,plan\nu,pro", discard{})
	conn, err := bus.Connect(t.Context(), bus.Config{URL: s.URL})
	testutil.Must(t, err)
	defer conn.Close()
	s.job.Options.Resend = true
	var counts [2]int
	for i := range counts {
		testutil.Must(t, s.catalog.Run(t.Context(), conn, &s.job, new(syncs.Run)))
		counts[i] = conn.NATS().NumSubscriptions()
	}
	if counts[1] > counts[0] {
		t.Errorf("subscriptions after each run: %v", counts)
	}
}

func TestStoredSyncWithList(t *testing.T) {
	t.Parallel()
	s, l := newStoredShop(t, "lists: {tickets: {path: tickets.csv, key: user}}"), newLog()
	testutil.Must(t, os.WriteFile(filepath.Join(s.dir, "tickets.csv"), []byte("user,status\na,open\nb,open\na,closed\n"), 0o600))
	s.run("id,plan\na,pro\nb,pro", l)
	run := s.run("id,plan\na,pro", l)
	if got := fmt.Sprint(l.traits); run.Orphans != 1 || run.Removed != 1 || got != "map[a:map[plan:pro tickets:[map[status:open] map[status:closed]]] b:map[]]" {
		t.Errorf("got %+v and %s", run, got)
	}
}
