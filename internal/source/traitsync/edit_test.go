package traitsync

import (
	"context"
	"encoding/json"
	"errors"
	"maps"
	"slices"
	"strings"
	"testing"

	"github.com/usher-audiences/usher"
	"github.com/usher-audiences/usher/internal/base/level"
	"github.com/usher-audiences/usher/internal/source/syncs"
	"github.com/usher-audiences/usher/internal/testutil"
)

// cellLog lists each update as KEY:TRAITS. A star follows if it is imported, and a question mark if its cells may
// have changed at any time.
type cellLog struct {
	updates []string
	failure error
}

func (l *cellLog) Flush(context.Context) error { return l.failure }

func (l *cellLog) UpdateTraitsRawAsync(_ context.Context, key usher.UserKey, payload []byte) error {
	var update struct {
		Imported     bool
		ChangedAfter int64
		Traits       map[string]any
	}
	err := json.Unmarshal(payload, &update)
	text := string(key) + ":" + strings.Join(slices.Sorted(maps.Keys(update.Traits)), ",")
	if update.Imported {
		text += "*"
	}
	if update.ChangedAfter == 1 {
		text += "?"
	}
	l.updates = append(l.updates, text)
	return err
}

// String keeps the order of each key's updates.
func (l *cellLog) String() string {
	slices.SortStableFunc(l.updates, func(a, b string) int { return strings.Compare(a[:1], b[:1]) })
	return strings.Join(l.updates, " ")
}

func editedDocument(t *testing.T, fields string) []byte {
	t.Helper()
	document, err := parseDocument("{sync: crm, directory: d, path: people.csv, key: id, " + fields + "}")
	testutil.Must(t, err)
	return document
}

func TestEditImportsOnlyTheCellsThatItAffects(t *testing.T) {
	t.Parallel()
	const (
		before = "id,mrr,net,news,at\na,$5,4,no,1\n"
		after  = "id,mrr,net,news,at\na,$5,4,yes,1\nb,$6,5,yes,1\n"
		typed  = "types: {mrr: number}"
		whole  = "a:mrr,news* b:at,mrr,net,news*"
	)
	s := newStoredShop(t, "")
	edit := func(fields string) {
		s.job.Version++
		s.job.Spec, s.job.Reloaded = editedDocument(t, fields), s.job.Version
	}
	for name, c := range map[string]struct {
		first, skipped, interrupted, last string
		rolledBack                        bool
		want                              string
	}{
		"type":          {last: typed, want: "a:mrr* a:news b:at,mrr,net,news"},
		"spelling":      {last: "types: {MRR: number}", want: "a:mrr* a:news b:at,mrr,net,news"},
		"added":         {first: "columns: [news]", last: "columns: [news, mrr]", want: "a:mrr* a:news b:mrr,news"},
		"source":        {first: "columns: [news, mrr]", last: "columns: [news, {mrr: net}]", want: "a:mrr* a:news b:mrr,news"},
		"consent":       {last: "types: {news: boolean}", want: "a:news* b:at,mrr,net,news"},
		"key":           {last: "types: {mrr: number, id: trimmed}", want: whole},
		"cursor":        {first: "cursor: at", last: "cursor: at, types: {mrr: number, at: trimmed}", want: whole},
		"encoding":      {last: typed + ", encoding: windows-1252", want: whole},
		"rollback":      {last: typed, rolledBack: true, want: whole},
		"undone":        {interrupted: typed, want: "a:mrr* a:news b:at,mrr,net,news"},
		"undone-reload": {interrupted: typed + ", encoding: windows-1252", want: whole},
		"placeholder":   {first: typed, skipped: "NULL,$1,5,yes,1\n", want: "a:mrr* a:news b:at,mrr,net,news"},
		"keyless":       {first: typed, skipped: ",$1,5,yes,1\n", want: "a:mrr* a:news b:at,mrr,net,news"},
		"repair":        {first: typed, skipped: "b,much,5,yes,1\n", want: "a:mrr* a:news? b:at,mrr,net,news*"},
	} {
		s.job.State = name
		edit(c.first)
		s.run(before+c.skipped, new(cellLog))
		if c.interrupted != "" {
			edit(c.interrupted)
			if _, err := s.try(before, &cellLog{failure: errKilled}, syncs.RunOptions{}); !errors.Is(err, errKilled) {
				t.Fatalf("%s: got %v, want an interrupted run", name, err)
			}
		}
		if c.rolledBack {
			store, err := takePageStore(t.Context(), s.conn, name)
			testutil.Must(t, err)
			store.head.Shape.Mapping = nil
			testutil.Must(t, store.saveHead(t.Context()))
		}
		edit(c.last)
		var got, next cellLog
		s.run(after, &got)
		s.run(strings.Replace(after, "$5,4", "$7,6", 1), &next)
		if got.String() != c.want || !strings.HasPrefix(next.String(), "a:mrr") || strings.ContainsAny(next.String(), "*?") {
			t.Errorf("%s: got %q and then %q, want %q and then a change of mrr", name, &got, &next, c.want)
		}
	}
}

func TestCommandImportsARetypedColumn(t *testing.T) {
	t.Parallel()
	s := newShop(t.TempDir())
	s.write(t, `{"id":"a","tags":"x, y","news":false}`+"\n", "")
	_, err := s.Run(t.Context(), new(cellLog), Options{})
	testutil.Must(t, err)

	s.People.Types = map[string]string{"tags": "list"}
	s.write(t, `{"id":"a","tags":"x, y","news":true}`+"\n", "")
	var previewed, sent cellLog
	_, err = s.Run(t.Context(), nil, Options{Preview: func(payload []byte) error { return previewed.UpdateTraitsRawAsync(t.Context(), "a", payload) }})
	testutil.Must(t, err)
	_, err = s.Run(t.Context(), &sent, Options{})
	testutil.Must(t, err)
	if want := "a:tags* a:news"; previewed.String() != want || sent.String() != want {
		t.Errorf("got %q in a dry run and then %q, want %q", &previewed, &sent, want)
	}
}

func TestWhichEditsReloadEverything(t *testing.T) {
	t.Parallel()
	const orders = "entity: order, owner: buyer, "
	for fields, want := range map[string]bool{
		"types: {total: number}":    false,
		"columns: [buyer, total]":   false,
		"types: {buyer: number}":    true,
		"columns: [{buyer: payer}]": true,
		"sheet: Two":                true,
	} {
		if _, got := reloadEffect(editedDocument(t, orders), editedDocument(t, orders+fields)); got != want {
			t.Errorf("%s: got %v, want %v", fields, got, want)
		}
	}
}

func TestFirstCellsOfAnEntityAreMarked(t *testing.T) {
	t.Parallel()
	cells, err := rowCells([]byte(`{"status":"sent","tracking":"Z1","parcels":[1]}`))
	testutil.Must(t, err)
	cells = slices.Insert(cells, 0, cell{name: ownerCell, value: []byte(`"ann"`), digest: digestMin})
	d := differ{reading: &reading{Feed: Feed{Entity: "order"}}, shape: &shape{}}
	before := ledgerEntry{cells: cellDigests{cellsFormat}.with("status", digestMin)}
	got := string(d.update([]byte("order:1"), cells, &before, false).payload)
	if want := `"initial":["tracking","parcels"],"owner":"ann"`; !strings.Contains(got, want) {
		t.Errorf("got %s, want it with %s", got, want)
	}
}

func TestStoredListTypeWaitsForItsLevel(t *testing.T) {
	t.Parallel()
	for _, fields := range []string{"types: {tags: list}", "lists: {orders: {path: o.csv, key: id, types: {tags: list-pipe}}}"} {
		spec, err := Resource().Parse("f", editedDocument(t, fields))
		testutil.Must(t, err)
		if spec.CheckLevel == nil || !errors.Is(spec.CheckLevel(level.Base), level.ErrNotFinalized) {
			t.Fatalf("%s is not refused before finalizing", fields)
		}
		testutil.Must(t, spec.CheckLevel(level.Newest))
	}
}

func TestSourceOptionsWaitForTheirLevel(t *testing.T) {
	t.Parallel()
	const list = "lists: {orders: {path: o.csv, key: id, "
	for fields, waits := range map[string]bool{
		"types: {tags: list, at: date-mdy}":   false,
		"types: {tags: list-quoted}":          true,
		"types: {at: local-time}":             true,
		"model: show, types: {at: local-mdy}": true,
		list + "types: {at: local-dmy}}}":     true,
		list + "newest: {rows: 5, by: at}}}":  true,
	} {
		spec, err := Resource().Parse("f", editedDocument(t, fields))
		testutil.Must(t, err)
		if err := spec.CheckLevel(level.Previous); errors.Is(err, level.ErrNotFinalized) != waits {
			t.Errorf("%s: got %v, want a refusal: %v", fields, err, waits)
		}
		testutil.Must(t, spec.CheckLevel(level.Newest))
	}
}
