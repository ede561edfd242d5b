package traitsync

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/usher-audiences/usher/internal/source/sourcetest"
	"github.com/usher-audiences/usher/internal/source/syncs"
	"github.com/usher-audiences/usher/internal/testutil"
)

// manyOrders returns rows of a user that exceed the limit of traits.
func manyOrders(user string) string {
	var rows strings.Builder
	for n := range 300 {
		fmt.Fprintf(&rows, `{"id":%q,"n":%d,"note":"%0120d"}`+"\n", user, n, 0)
	}
	return rows.String()
}

func TestListThatIsTooLargeGetsAdviceThatWorks(t *testing.T) {
	t.Parallel()
	s, l := newShop(t.TempDir()), newLog()
	s.write(t, `{"id":"a","plan":"pro"}`+"\n"+`{"id":"b","plan":"free"}`, manyOrders("a"))
	var advice string
	s.run(t, l, Options{Bad: func(err error) { advice = err.Error() }})
	if l.traits["a"] != nil || !strings.Contains(advice, "newest:") || !strings.Contains(advice, "counts and sums") {
		t.Errorf("got the traits %v and %q, want none and the advice", l.traits["a"], advice)
	}
	const text = "{from: p.csv, key: id, lists: {carts: {from: c.csv, key: id, newest: {rows: 100, by: n}}}}"
	file, err := ReadFile(sourcetest.File(t, "s.yaml", []byte(text)), nil)
	testutil.Must(t, err)
	s.Newest = file.Feed.Newest
	result := s.run(t, l, Options{})
	if carts, _ := l.traits["a"]["carts"].([]any); len(carts) != 100 || result.Imported != 1 {
		t.Errorf("got %d rows and %+v, want 100 that are imported", len(carts), result)
	}
}

func TestSettingNewestImportsTheListAndTheRepairedRows(t *testing.T) {
	t.Parallel()
	const list = "lists: {orders: {path: o.jsonl, key: id%s}}"
	s := newStoredShop(t, fmt.Sprintf(list, ""))
	orders := manyOrders("a") + `{"id":"b","n":1}` + "\n" + `{"id":"b","n":2}` + "\n"
	path := filepath.Join(s.dir, "o.jsonl")
	testutil.Must(t, os.WriteFile(path, []byte(orders), 0o600))
	s.run("id,plan\na,pro\nb,free\n", new(cellLog))

	limited := editedDocument(t, fmt.Sprintf(list, ", newest: {rows: 1, by: n}"))
	if !readsDifferently(s.job.Spec, limited) {
		t.Error("apply does not announce the import")
	}
	s.job.Version++
	s.job.Spec, s.job.Reloaded = limited, s.job.Version
	var got, next cellLog
	s.run("id,plan\na,pro\nb,pro\n", &got)
	testutil.Must(t, os.WriteFile(path, []byte(orders+`{"id":"a","n":300}`+"\n"+`{"id":"b","n":0}`), 0o600))
	s.run("id,plan\na,pro\nb,pro\n", &next)
	if want := "a:orders,plan* b:orders* b:plan?"; got.String() != want || next.String() != "a:orders" {
		t.Errorf("got %q and then %q, want %q and then a:orders", &got, &next, want)
	}
}

func TestSelectingFewerColumnsImportsTheRepairedRows(t *testing.T) {
	t.Parallel()
	const list = "lists: {orders: {path: o.jsonl, key: id%s}}"
	s := newStoredShop(t, fmt.Sprintf(list, ""))
	orders := manyOrders("a") + `{"id":"b","n":1}` + "\n"
	testutil.Must(t, os.WriteFile(filepath.Join(s.dir, "o.jsonl"), []byte(orders), 0o600))
	s.run("id,plan\na,pro\nb,free\n", new(cellLog))

	s.job.Version++
	s.job.Spec = editedDocument(t, fmt.Sprintf(list, ", columns: [n]"))
	var got cellLog
	_, err := s.try("id,plan\na,pro\nb,free\n", &got, syncs.RunOptions{Accept: true})
	testutil.Must(t, err)
	if want := "a:orders,plan*"; !strings.HasPrefix(got.String(), want) {
		t.Errorf("got %q, want %q first", &got, want)
	}
}

func TestNewestRowsAreKeptInAnyOrder(t *testing.T) {
	t.Parallel()
	for _, c := range []struct{ values, want string }{
		{`"9","100",null,"10","2"`, "1 3"},
		{`5,5,5,5,5`, "3 4"},
		{`"46418.75","46418.5","46418.25"`, "whole number"},
		{`"3.0","2.0","1.0"`, "0 1"},
		{`null,-1`, "0 1"},
		{`"2027-01-02 09:30","2027-01-02T10:00:00+02:00","2027-01-03"`, "0 2"},
		{`"2027-01-02","1/31/2027"`, "declare its type"},
		{`"2027-01-02",7`, "both dates and numbers"},
		{`null`, "no row has a value"},
	} {
		s, l := newShop(t.TempDir()), newLog()
		s.limit("carts", &Newest{Rows: 2, By: "placed_at"})
		var rows []string
		for n, value := range strings.Split(c.values, ",") {
			rows = append(rows, fmt.Sprintf(`{"id":"a","n":%d,"Placed At":%s}`, n, value))
		}
		s.write(t, `{"id":"a"}`, strings.Join(rows, "\n"))
		if _, err := s.Run(t.Context(), l, Options{Accept: true}); err != nil {
			if !strings.Contains(err.Error(), c.want) {
				t.Errorf("%s: got %v, want %s", c.values, err, c.want)
			}
			continue
		}
		var kept []any
		for _, row := range l.traits["a"]["carts"].([]any) {
			kept = append(kept, row.(map[string]any)["n"])
		}
		slices.Reverse(rows)
		s.write(t, `{"id":"a"}`, strings.Join(rows, "\n"))
		if again := s.run(t, l, Options{}); fmt.Sprint(kept...) != c.want || again.Updated != 0 {
			t.Errorf("%s: got the rows %v and then %d updates, want %s and none", c.values, kept, again.Updated, c.want)
		}
	}
}

func TestFileWithANumberAsNewestShowsTheForm(t *testing.T) {
	t.Parallel()
	const text = "{from: p.csv, key: id, lists: {carts: {from: c.csv, key: id, newest: 5}}}"
	_, err := ReadFile(sourcetest.File(t, "s.yaml", []byte(text)), nil)
	if want := "{rows: N, by: COLUMN}"; err == nil || !strings.Contains(err.Error(), want) {
		t.Errorf("got %v, want %s", err, want)
	}
}

func TestNewestIsChecked(t *testing.T) {
	t.Parallel()
	for newest, valid := range map[string]bool{
		"{rows: 5, by: at}": true, "{rows: 5, by: placed}": true,
		"{rows: 5, by: other}": false, "{rows: 5}": false, "{by: at}": false, "{rows: 1001, by: at}": false, "5": false,
	} {
		_, err := parseDocument("{sync: crm, connection: db, table: t, key: id, " +
			"lists: {orders: {table: o, key: id, columns: [{at: placed}], newest: " + newest + "}}}")
		if (err == nil) != valid {
			t.Errorf("%s: got %v, want success: %v", newest, err, valid)
		}
	}
}
