package traitsync

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/usher-audiences/usher"
	"github.com/usher-audiences/usher/internal/source/syncs"
	"github.com/usher-audiences/usher/internal/testutil"
)

// markedLog also lists each update's key, with a star if it is imported.
type markedLog struct {
	*log
	marks []string
}

func (l *markedLog) UpdateTraitsRawAsync(ctx context.Context, key usher.UserKey, payload []byte) error {
	var update struct{ Imported bool }
	if err := errors.Join(json.Unmarshal(payload, &update), l.log.UpdateTraitsRawAsync(ctx, key, payload)); err != nil {
		return err
	}
	if update.Imported {
		key += "*"
	}
	l.marks = append(l.marks, string(key))
	return nil
}

// take returns the marks since the last call.
func (l *markedLog) take() string {
	marks := slices.Sorted(slices.Values(l.marks))
	l.marks = nil
	return strings.Join(marks, " ")
}

func TestWhichUpdatesAreImported(t *testing.T) {
	t.Parallel()
	s, l := newShop(t.TempDir()), &markedLog{log: newLog()}
	rows := func(more string, plans ...int) (text string) {
		for i, plan := range plans {
			text += fmt.Sprintf(`{"id":"%c","plan":%d%s}`+"\n", 'a'+i, plan, more)
		}
		return text
	}
	for _, run := range []struct {
		name, people string
		options      Options
		dies         int
		want         string
	}{
		{"a dry run", rows("", 1, 1), Options{Preview: func([]byte) error { return nil }}, -1, ""},
		{"a first run that is killed", rows("", 1, 1), Options{}, 1, "a*"},
		{"its rest", rows("", 1, 1), Options{}, -1, "a* b*"},
		{"a changed and a new row", rows("", 2, 1, 1), Options{}, -1, "a c"},
		{"a resend", rows("", 2, 1, 1), Options{Again: true}, -1, "a* b* c*"},
		{"a new column, killed", rows(`,"x":1`, 2, 1, 1), Options{}, 1, "a*"},
		{"its rest, and a new row", rows(`,"x":1`, 2, 1, 1, 1), Options{}, -1, "a* b* c* d"},
		{"a change of that column", rows(`,"x":2`, 2, 1, 1, 1), Options{}, -1, "a b c d"},
		{"its removal", rows("", 2, 1, 1, 1), Options{Accept: true}, -1, "a* b* c* d*"},
	} {
		s.write(t, run.people, "")
		l.dies = run.dies
		result, err := s.Run(t.Context(), l, run.options)
		if errors.Is(err, errKilled) != (run.dies > 0) {
			t.Fatalf("%s: %v", run.name, err)
		}
		got := l.take()
		if got != run.want || run.dies < 0 && got != "" && int(result.Imported) != strings.Count(got, "*") {
			t.Errorf("%s: got %q and %+v, want %q", run.name, got, result, run.want)
		}
	}
}

func TestStoredSyncImports(t *testing.T) {
	t.Parallel()
	s, l := newStoredShop(t, ""), &markedLog{log: newLog()}
	expect := func(name, rows string, options syncs.RunOptions, want string) {
		t.Helper()
		_, err := s.try(rows, l, options)
		if got := l.take(); got != want || err != nil && !errors.Is(err, errKilled) {
			t.Errorf("%s: got %q, %v; want %q", name, got, err, want)
		}
		l.dies = -1
	}
	l.dies = 0
	expect("a first run that is killed", "id,plan\na,1\nb,1\n", syncs.RunOptions{}, "")
	expect("its rest", "id,plan\na,1\nb,1\n", syncs.RunOptions{}, "a* b*")
	expect("a changed and a new row", "id,plan\na,2\nb,1\nc,1\n", syncs.RunOptions{Full: true}, "a c")
	expect("a resend", "id,plan\na,2\nb,1\nc,1\n", syncs.RunOptions{Resend: true}, "a* b* c*")
	s.job.Spec, s.job.Version = bytes.Replace(s.job.Spec, []byte(`"id"`), []byte(`"user"`), 1), 2
	expect("an edit that only selects other users", "user,plan\na,3\nb,1\nc,1\nd,1\n", syncs.RunOptions{}, "a d*")

	const retyped = "user,plan\na,30\nb,10\nd,1\ne,1\n"
	s.job.Spec = bytes.Replace(s.job.Spec, []byte(`"key"`), []byte(`"encoding":"windows-1252","key"`), 1)
	s.job.Version, s.job.Reloaded, l.dies = 3, 3, 0
	expect("the run after an edit of the values, killed", retyped, syncs.RunOptions{}, "")
	s.job.Version = 4
	expect("its rest, after another edit", retyped, syncs.RunOptions{}, "a* b* c* e*")
	expect("the next run", "user,plan\na,40\nb,10\nd,1\ne,1\n", syncs.RunOptions{}, "a")
}

func TestOnlyAnEditOfHowRowsAreReadReloads(t *testing.T) {
	t.Parallel()
	const (
		file  = "{sync: crm, directory: d, path: a.csv, key: id, columns: [plan], lists: {orders: {path: o.csv, key: user}}}"
		table = "{sync: crm, connection: db, table: people, key: id}"
		query = "{sync: crm, connection: db, query: 'select id, email from people', key: id}"
	)
	for _, c := range []struct {
		document, old, edited string
		want                  bool
	}{
		{file, "key: id", "key: id, types: {plan: number}", true},
		{file, "key: id", "key: id, encoding: windows-1252", true},
		{file, "key: id", "key: email", true},
		{file, "[plan]", "[{plan: tier}]", true},
		{file, "key: user", "key: user, types: {total: number}", true},
		{table, "people", "customers", true},
		{query, "email", "lower(email) as email", true},

		{file, "a.csv", "b.csv", false},
		{file, "a.csv", "b.txt, format: csv", false},
		{file, "o.csv", "p.csv", false},
		{file, "directory: d", "directory: e", false},
		{table, "connection: db", "connection: replica", false},
		{table, "key: id", "key: id, every: 5m, removed: unset, description: all", false},
	} {
		before, err := parseDocument(c.document)
		testutil.Must(t, err)
		after, err := parseDocument(strings.Replace(c.document, c.old, c.edited, 1))
		testutil.Must(t, err)
		if got := Resource().Reloads(before, after); got != c.want {
			t.Errorf("%s in place of %s: got %t, want %t", c.edited, c.old, got, c.want)
		}
	}
}

func TestGrantsThatMayBeOldAreMarked(t *testing.T) {
	t.Parallel()
	cells, err := rowCells([]byte(`{"first":true,"resent":"t","back":1,"changed":true,"refused":false,"ads":"granted","rows":[1]}`))
	if err != nil {
		t.Fatal(err)
	}
	before := ledgerEntry{cells: cellDigests{cellsFormat}.with("resent", inDoubt).with("back", cleared).with("changed", digestMin)}
	d := differ{reading: &reading{}, shape: &shape{LastRun: time.UnixMilli(5)}}
	if got, want := string(d.update([]byte("u"), cells, &before, false).payload), `"changedAfter":5,"initial":["first","resent","back","refused","ads","rows"],`; !strings.Contains(got, want) {
		t.Errorf("got %s, want it with %s", got, want)
	}
	for deleted, want := range map[bool]string{false: `"changedAfter":5,`, true: `"initial":["changed"],`} {
		if got := string(d.update([]byte("u"), []cell{{name: "changed"}}, &before, deleted).payload); !strings.Contains(got, want) {
			t.Errorf("an emptied cell, of a deleted row %v: got %s, want it with %s", deleted, got, want)
		}
	}
}
