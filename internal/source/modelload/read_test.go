package modelload

import (
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"
	"testing"

	"github.com/usher-audiences/usher/internal/model"
	"github.com/usher-audiences/usher/internal/source"
	"github.com/usher-audiences/usher/internal/testutil"
)

func tableOf(text string) source.Table {
	return source.Table{From: "-", Stdin: strings.NewReader(text), Key: "id", Types: map[string]string{"price": "number"}}
}

func read(t *testing.T, text string, stored *model.Table) *Reading {
	t.Helper()
	reading, err := Read(t.Context(), tableOf(text), stored, Size{})
	testutil.Must(t, err)
	return reading
}

// rowsOf returns a table's rows in the order of their ids.
func rowsOf(table *model.Table) string {
	var rows []string
	byID := maps.Collect(table.All())
	for _, id := range slices.Sorted(maps.Keys(byID)) {
		rows = append(rows, byID[id])
	}
	return strings.Join(rows, " ")
}

func TestBadRowsKeepTheirStoredValues(t *testing.T) {
	t.Parallel()
	stored := read(t, "id,price\na,1\nb,2\n", nil).Table
	const a, newA, b = `{"id":"a","price":1}`, `{"id":"a","price":5}`, `{"id":"b","price":2}`
	for _, c := range []struct {
		name, rows, want, named string
		bad                     int
	}{
		{"a missing row", "a,5\n", newA, "", 0},
		{"an empty cell", "a,\nb,2\n", `{"id":"a"} ` + b, "", 0},
		{"a bad cell", "a,free\n", a, `standard input:2, id "a": column price: "free" is not of type number`, 1},
		{"a bad new row", "a,5\nc,free\n", newA, `:3, id "c"`, 1},
		{"a repeated id", "a,5\nb,2\na,6\n", a + " " + b, `:4, id "a": an earlier row has the same id`, 2},
		{"a good row after a bad one", "a,free\na,5\n", a, `:3, id "a": an earlier row`, 2},
		{"an empty key", "a,5\n,2\n", newA, ":3: the key is empty", 1},
		{"an unreadable key", "a,5\nb;2\n", newA + " " + b, "as do the missing rows (1), because a key is unreadable", 1},
	} {
		r := read(t, "id,price\n"+c.rows, stored)
		if got := rowsOf(r.Table); got != c.want || r.Bad != c.bad || !strings.Contains(r.BadRows(), c.named) {
			t.Errorf("%s: got %s and %q, want %s and %d bad rows, with %q", c.name, got, r.BadRows(), c.want, c.bad, c.named)
		}
	}
}

func TestIDsAreWrittenAsEventsNameThem(t *testing.T) {
	t.Parallel()
	for _, c := range []struct{ text, id, warning string }{
		{`{"id": 7.0, "price": 1}`, "7", ""},
		{`{"id": 1e3, "price": 1}`, "1000", ""},
		{`{"id": 12345678901234567890, "price": 1}`, "12345678901234567890", ""},
		{`{"id": "1.10", "price": 1}`, "1.10", ""},
		{"ID,price\n007,1", "007", ""},
		{"id,price\n0,1", "0", ""},
		{"id,price\nunknown,1", "unknown", ""},
		{"id,price\n7.0,1", "7.0", "may match no event: declare types: {id: number}"},
		{"id,price\n7 ,1", "7 ", "declare types: {id: trimmed}"},
	} {
		r := read(t, c.text, nil)
		got, _ := r.Table.Row(c.id)
		warnings := strings.Join(r.Warnings, "\n")
		if want := fmt.Sprintf(`{"id":%q,"price":1}`, c.id); got != want {
			t.Errorf("%s: got %s, want %s", c.text, rowsOf(r.Table), want)
		}
		if (warnings == "") != (c.warning == "") || !strings.Contains(warnings, c.warning) {
			t.Errorf("%s: got the warnings %q, want %q", c.text, warnings, c.warning)
		}
	}
}

func TestKeyIsACellUnderItsSelectedName(t *testing.T) {
	t.Parallel()
	price := source.Column{Name: "price", As: "price"}
	for want, columns := range map[string][]source.Column{
		`{"id":"7","price":1}`:  {price},
		`{"price":1,"sku":"7"}`: {price, {Name: "ID", As: "sku"}},
	} {
		table := tableOf("id,price,margin\n7,1,2\n")
		table.Columns = columns
		r, err := Read(t.Context(), table, nil, Size{})
		testutil.Must(t, err)
		if got := rowsOf(r.Table); got != want || !slices.Equal(r.Columns, slices.Sorted(maps.Keys(model.DecodeRow(want)))) {
			t.Errorf("got %s with the columns %q, want %s", got, r.Columns, want)
		}
	}
}

// endlessRows is a source that never ends.
type endlessRows struct{ rows int }

func (e *endlessRows) Read(p []byte) (int, error) {
	e.rows++
	return copy(p, fmt.Sprintf("p%d,1\n", e.rows)), nil
}

func TestReadingEndsAtTheLimits(t *testing.T) {
	t.Parallel()
	for want, others := range map[string]Size{
		"250000 rows (the others have 249990)": {Rows: model.RowsMax - 10},
		"64 MB (the others have 63 MB)":        {Bytes: model.BytesMax - 100},
	} {
		table := tableOf("")
		table.Stdin = io.MultiReader(strings.NewReader("id,price\n"), new(endlessRows))
		if _, err := Read(t.Context(), table, nil, others); !errors.Is(err, ErrTooLarge) || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want %q", err, want)
		}
	}
}
