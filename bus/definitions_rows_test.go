package bus_test

import (
	"crypto/rand"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"
	"unsafe"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"github.com/usher-audiences/usher/actors/partition"
	"github.com/usher-audiences/usher/bus"
	"github.com/usher-audiences/usher/bus/subject"
	"github.com/usher-audiences/usher/internal/model"
	"github.com/usher-audiences/usher/internal/testutil"
	"github.com/usher-audiences/usher/rules"
)

const definitionsStream = "KV_" + subject.BucketDefinitions

// noisyRows returns rows of about 200 B, whose column seen differs in every call and cannot be compressed.
func noisyRows(count int) []model.Change {
	rows := make([]model.Change, count)
	for i := range rows {
		var seen strings.Builder
		for range 7 {
			seen.WriteString(rand.Text())
		}
		rows[i] = model.Change{ID: fmt.Sprintf("p%d", i), Row: fmt.Sprintf(`{"price":1,"seen":%q}`, seen.String())}
	}
	return rows
}

// reader returns the definitions of a connection that has read nothing yet.
func (s *shop) reader() (*bus.Conn, *bus.Definitions) {
	conn := s.connect()
	s.t.Cleanup(conn.Close)
	return conn, conn.Definitions()
}

func (s *shop) rows(d *bus.Definitions, revision uint64) *model.Table {
	s.t.Helper()
	_, set, err := d.BoundRuleSet(s.t.Context(), revision)
	testutil.Must(s.t, err)
	return set.Rows()["product"]
}

func (s *shop) wantRows(d *bus.Definitions, revision uint64, want *model.Table) {
	s.t.Helper()
	if differing := model.ChangesBetween(s.rows(d, revision), want); len(differing) > 0 {
		s.t.Errorf("revision %d: %d rows differ, such as %v", revision, len(differing), differing[0])
	}
}

// storedVersions counts the loads whose rows are stored.
func (s *shop) storedVersions() int {
	s.t.Helper()
	stream, err := s.js.Stream(s.t.Context(), definitionsStream)
	testutil.Must(s.t, err)
	info, err := stream.Info(s.t.Context(), jetstream.WithSubjectFilter("$KV."+subject.BucketDefinitions+".rows.*.*.chain"))
	testutil.Must(s.t, err)
	return len(info.State.Subjects)
}

// chainLength returns the number of loads that give the newest rows.
func (s *shop) chainLength() int {
	return strings.Count(s.record("rows.product."+s.product().Load+".chain"), `"load"`)
}

// countRowReads counts the requests for rows that any connection makes from now on.
func (s *shop) countRowReads() func() int64 {
	var reads int64
	nc := s.conn.NATS()
	sub, err := nc.SubscribeSync("$JS.API.STREAM.MSG.GET." + definitionsStream)
	testutil.Must(s.t, errors.Join(err, nc.Flush()))
	return func() int64 {
		testutil.Must(s.t, nc.Flush())
		for {
			m, err := sub.NextMsg(0)
			if errors.Is(err, nats.ErrTimeout) {
				return reads
			}
			testutil.Must(s.t, err)
			if strings.Contains(string(m.Data), ".rows.") {
				reads++
			}
		}
	}
}

func TestEveryVersionIsReadBackAndSharesItsRows(t *testing.T) {
	t.Parallel()
	s := newShop(t)
	tables := map[uint64]*model.Table{}
	first := s.load(noisyRows(4000)...) // in several parts
	tables[first] = s.table
	longest := 0
	for i := range 105 {
		revision := s.load(priced(i, 7), model.Change{ID: fmt.Sprintf("p%d", 200+i)}, priced(5000+i, 1))
		tables[revision] = s.table
		longest = max(longest, s.chainLength())
	}
	if longest != 100 || s.chainLength() != 6 {
		t.Errorf("got chains of up to %d loads, and at last %d; want 100 and 6", longest, s.chainLength())
	}
	_, d := s.reader()
	original, _ := s.rows(d, first).Row("p3000")
	reads := s.countRowReads()
	for revision := first; tables[revision] != nil; revision++ {
		s.wantRows(d, revision, tables[revision])
	}
	if got := reads(); got > 2*105+10 {
		t.Errorf("105 consecutive versions took %d reads, want about two for each", got)
	}
	if last, _ := s.rows(d, first+105).Row("p3000"); unsafe.StringData(last) != unsafe.StringData(original) {
		t.Error("an unchanged row is in memory twice")
	}
	for _, revision := range []uint64{first + 99, first + 100, first + 105} {
		_, cold := s.reader()
		s.wantRows(cold, revision, tables[revision])
	}
}

func TestLargeDifferencesGiveAWholeTable(t *testing.T) {
	t.Parallel()
	s := newShop(t)
	s.load(noisyRows(100)...)
	var lengths []int
	for range 3 {
		s.load(noisyRows(40)...)
		lengths = append(lengths, s.chainLength())
	}
	var removals []model.Change
	for id := range s.table.All() {
		removals = append(removals, model.Change{ID: id})
	}
	emptied := s.load(removals...)
	lengths = append(lengths, s.chainLength())
	if want := []int{2, 3, 1, 1}; !slices.Equal(lengths, want) {
		t.Errorf("got chains of %v loads, want %v", lengths, want)
	}
	_, d := s.reader()
	s.wantRows(d, emptied, nil)
}

func TestOnlyBindingDownloadsRows(t *testing.T) {
	t.Parallel()
	s := newShop(t)
	s.load(noisyRows(10)...)
	newest := s.reprice(1)
	_, d := s.reader()
	ctx, reads := t.Context(), s.countRowReads()
	m, set, err := d.RuleSet(ctx, newest)
	testutil.Must(t, err)
	planned, err := d.Apply(ctx, s.parse("audience: a\nwhen: {event: A, within: 1d}\n"), bus.ApplyOptions{DryRun: true})
	testutil.Must(t, err)
	_, err = d.Planned(ctx, &planned)
	testutil.Must(t, err)
	_, err = d.Make(ctx, planned)
	testutil.Must(t, err)
	unrelated, err := rules.Compile(0, nil)
	testutil.Must(t, err)
	_, err = d.Bind(ctx, &m, unrelated)
	testutil.Must(t, err)
	if got := reads(); got != 0 || !set.NeedsRows() {
		t.Errorf("got %d reads of rows before binding, want none", got)
	}
	bound, err := d.Bind(ctx, &m, set)
	if err != nil || bound.Rows()["product"].Len() != 10 || reads() == 0 {
		t.Errorf("binding: got %v after %d reads, want 10 rows", err, reads())
	}
}

func TestNodeWithoutAPartitionReadsTheNewestRows(t *testing.T) {
	t.Parallel()
	s := newShop(t)
	newest := s.load(noisyRows(10)...)
	conn, d := s.reader()
	standby, err := conn.Open(t.Context())
	testutil.Must(t, err)
	t.Cleanup(standby.Close)
	reads := s.countRowReads()
	standby.Watch(func(partition.RevisionAvailable) {})
	const chainAndPart = 2
	testutil.Eventually(t, func() error {
		if got := reads(); got < chainAndPart {
			return fmt.Errorf("got %d reads of rows", got)
		}
		return nil
	})
	s.wantRows(d, newest, s.table)
	if got := reads(); got != chainAndPart {
		t.Errorf("a takeover read the rows again: got %d reads, want %d", got, chainAndPart)
	}
}

func TestLoadBeyondALimitKeepsTheRows(t *testing.T) {
	t.Parallel()
	s := newShop(t)
	s.apply("model: account\n")
	accounts := new(model.Table).With([]model.Change{{ID: "a", Row: `{"notes":"` + strings.Repeat("x", 1<<20) + `"}`}})
	_, err := s.defs.StoreLoad(t.Context(), model.Load{Model: "account", Table: accounts, Columns: []string{"notes"}})
	testutil.Must(t, err)
	version := s.load(noisyRows(1000)...)

	many := make([]model.Change, model.RowsMax)
	for i := range many {
		many[i] = priced(i, 1)
	}
	wide := s.next(priced(1, 2))
	for i := range model.ColumnsMax {
		wide.Columns = append(wide.Columns, fmt.Sprint(i))
	}
	stream, err := s.js.Stream(t.Context(), definitionsStream)
	testutil.Must(t, err)
	config := stream.CachedInfo().Config
	config.MaxBytes = 600 << 10
	_, err = s.js.UpdateStream(t.Context(), config)
	testutil.Must(t, err)
	for cause, load := range map[string]model.Load{
		"the other models 1,":       s.next(many...),
		"the other models 1.0 MB":   s.next(model.Change{ID: "large", Row: strings.Repeat(" ", model.BytesMax-1<<20)}),
		"1001 columns":              wide,
		`the column "seen" changes`: s.next(noisyRows(1000)...),
	} {
		if _, err := s.defs.StoreLoad(t.Context(), load); !errors.Is(err, model.ErrLimit) || !strings.Contains(err.Error(), cause) {
			t.Errorf("got %v, want a limit that names %q", err, cause)
		}
	}
	if s.product().Version != version || s.storedVersions() != 2 {
		t.Errorf("got version %d and the rows of %d loads, want %d and 2", s.product().Version, s.storedVersions(), version)
	}
	s.load(priced(1, 2)) // a small one still fits
}

// checkpoint stores a checkpoint of the only partition, as its owner does after a revision's sweep.
func (s *shop) checkpoint(revision uint64) {
	s.t.Helper()
	c := partition.Checkpoint{Seq: revision, LogTime: int64(revision), Revision: revision, Evaluation: rules.EvaluationVersion}
	done := make(chan partition.CheckpointSaved, 1)
	s.bus.SaveCheckpoint(0, partition.SaveCheckpoint{Checkpoint: c}, func(in partition.CheckpointSaved) { done <- in })
	if got := <-done; got.Outcome != partition.Stored {
		s.t.Fatalf("the checkpoint was not stored: %+v", got)
	}
}

func TestCleaningKeepsWhatAReplayNeeds(t *testing.T) {
	t.Parallel()
	s := newShop(t)
	tables := map[uint64]*model.Table{}
	for _, changed := range []int{100, 100, 1, 1, 100} { // the revisions 2, 3 and 6 have whole tables
		revision := s.load(noisyRows(changed)...)
		tables[revision] = s.table
	}
	for revision := range uint64(6) { // a revision is also the sequence of its message
		s.appendRules(revision+1, 0)
	}
	now := time.Now()
	clean := func(when string, after time.Duration, want int) {
		t.Helper()
		now = now.Add(after)
		testutil.Must(t, s.bus.CleanRows(t.Context(), now))
		if got := s.storedVersions(); got != want {
			t.Fatalf("%s: got the rows of %d loads, want %d", when, got, want)
		}
	}
	const day = 24 * time.Hour
	failed := fmt.Sprintf("$KV.%s.rows.product.%d-1-FAILED.chain", subject.BucketDefinitions, now.Unix())
	s.publish(&nats.Msg{Subject: failed, Data: []byte("[]")})
	s.checkpoint(5)
	clean("while a load may still get its revision", time.Hour, 6)
	clean("while the log has every revision", 2*day, 5)
	s.purge(0, 5)
	clean("when the log begins under revision 4", time.Hour, 5)
	clean("within a day", day-time.Minute, 5)
	clean("a day later", time.Minute, 4)
	s.purge(0, 7)
	clean("with an empty log", day, 4)
	clean("while the checkpoint has revision 5", 2*day, 4)

	_, d := s.reader()
	s.wantRows(d, 5, tables[5])
	s.wantRows(d, 6, tables[6])
	s.wantRows(d, 2, tables[5]) // it has lost its own
	s.checkpoint(6)
	clean("when the checkpoint has passed", time.Hour, 4)
	clean("a day after that", day, 1)
}

func TestMissingRowsOfAnActiveRevisionAreAnError(t *testing.T) {
	t.Parallel()
	s := newShop(t)
	revision := s.load(priced(1, 1))
	s.checkpoint(revision)
	stream, err := s.js.Stream(t.Context(), definitionsStream)
	testutil.Must(t, err)
	testutil.Must(t, stream.Purge(t.Context(), jetstream.WithPurgeSubject("$KV."+subject.BucketDefinitions+".rows.*.*.1")))
	_, d := s.reader()
	if _, set, err := d.BoundRuleSet(t.Context(), revision); err == nil {
		t.Errorf("got a rule set with %d rows, want an error", set.Rows()["product"].Len())
	}
}

func TestCleaningDeletesTheRecordOfADeletedModel(t *testing.T) {
	t.Parallel()
	s := newShop(t)
	s.load(priced(1, 1))
	for _, name := range []string{"product", "deleted"} {
		testutil.Must(t, s.defs.SetModelRecord(t.Context(), name, &model.Record{Restored: true}))
	}
	if err := s.defs.SetModelRecord(t.Context(), "product", &model.Record{}); !errors.Is(err, bus.ErrRecordChanged) {
		t.Errorf("overwriting a record that was not read: got %v, want a conflict", err)
	}
	testutil.Must(t, s.bus.CleanRows(t.Context(), time.Now()))
	for name, want := range map[string]bool{"product": true, "deleted": false} {
		if record, err := s.defs.ModelRecord(t.Context(), name); err != nil || record.Restored != want {
			t.Errorf("%s: got %+v, %v; want it kept: %t", name, record, err, want)
		}
	}
}
