package model

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"testing"
)

func TestVersionsKeepTheirRowsAndGiveTheirDifferences(t *testing.T) {
	t.Parallel()
	random := rand.New(rand.NewPCG(1, 2))
	tables, wants := []*Table{nil}, []map[string]string{{}}
	for version := range 20 {
		want := maps.Clone(wants[version])
		var changes []Change
		for range 2000 {
			c := Change{ID: fmt.Sprint(random.IntN(12000))}
			delete(want, c.ID)
			if random.IntN(4) > 0 {
				c.Row = fmt.Sprintf(`{"n":%d}`, random.IntN(3))
				want[c.ID] = c.Row
			}
			changes = append(changes, c)
		}
		tables, wants = append(tables, tables[version].With(changes)), append(wants, want)
	}
	for i, table := range tables {
		bytes := 0
		for id, row := range wants[i] {
			bytes += len(id) + len(row)
			if got, found := table.Row(id); got != row || !found {
				t.Fatalf("version %d, row %s: got %q, want %q", i, id, got, row)
			}
		}
		if got := maps.Collect(table.All()); !maps.Equal(got, wants[i]) || table.Len() != len(got) || table.Bytes() != bytes {
			t.Fatalf("version %d: got %d rows of %d bytes, want %d of %d", i, table.Len(), table.Bytes(), len(wants[i]), bytes)
		}
		patched := maps.Clone(wants[i/2])
		for d := range Diff(tables[i/2], table) {
			if d.Before != patched[d.ID] || d.Before == d.After {
				t.Fatalf("version %d: got %+v, want a change from %q", i, d, patched[d.ID])
			}
			patched[d.ID] = d.After
		}
		maps.DeleteFunc(patched, func(_, row string) bool { return row == "" })
		if !maps.Equal(patched, wants[i]) {
			t.Fatalf("version %d: the differences from version %d do not give its rows", i, i/2)
		}
	}
}

func TestASmallLoadCopiesLittle(t *testing.T) { //nolint:paralleltest // it counts allocations
	var changes []Change
	for i := range 20000 {
		changes = append(changes, Change{ID: fmt.Sprint(i), Row: `{"n":1}`})
	}
	table := new(Table).With(changes)
	one := []Change{{ID: "7", Row: `{"n":2}`}}
	if got := testing.AllocsPerRun(10, func() { table.With(one) }); got > 8 {
		t.Errorf("got %v allocations for one changed row, want at most 8", got)
	}
}

func TestEqualCellsGiveEqualRows(t *testing.T) {
	t.Parallel()
	const want = `{"id":12345678901234567890,"name":"<b> & co"}`
	cells := DecodeRow(`{"name": "<b> & co", "gone": null, "id": 12345678901234567890}`)
	if got, err := EncodeRow(cells); got != want || err != nil {
		t.Errorf("got %s (%v), want %s", got, err, want)
	}
}
