package source

import (
	"fmt"
	"strings"
	"testing"

	"github.com/usher-audiences/usher/internal/source/sourcetest"
)

// cursorRows returns each row with its cursor value, and then the names of the columns.
func cursorRows(t *testing.T, table Table) []string {
	t.Helper()
	var rows []string
	names, err := table.Read(t.Context(), func(row Row) error {
		rows = append(rows, fmt.Sprintf("%s %s %s", row.Key, row.Object, row.Cursor))
		return row.Bad
	})
	if err != nil {
		t.Fatal(err)
	}
	return append(rows, strings.Join(names, ","))
}

func TestCursorOfFiles(t *testing.T) {
	t.Parallel()
	const csv = "at,id,plan\n1/31/2027,1,a\n2/1/2027,2,b\n,3,c\n"
	read := func(text string, table Table) []string {
		table.From, table.Key, table.Stdin = "-", "id", strings.NewReader(text)
		return cursorRows(t, table)
	}
	dated := Table{Cursor: &Cursor{"AT", "2027-02-01T00:00:00Z"}, Types: map[string]string{"at": "date-mdy"}}
	sourcetest.WantRows(t, read(csv, dated), []string{`2 {"at":"2027-02-01","plan":"b"} 2027-02-01T00:00:00Z`, `3 {"at":null,"plan":"c"} `, "at,plan"})
	dated.Columns = []Column{{"plan", "tier"}}
	sourcetest.WantRows(t, read(csv, dated), []string{`2 {"tier":"b"} 2027-02-01T00:00:00Z`, `3 {"tier":"c"} `, "tier"})
	plan := []Column{{"plan", "plan"}}
	sourcetest.WantRows(t, read(csv, Table{Cursor: &Cursor{"id", "3"}, Columns: plan}), []string{`3 {"plan":"c"} 3`, "plan"})
	const lines = `{"id":1,"plan":"a","v":9007199254740992}` + "\n" + `{"id":2,"plan":"b","v":9007199254740993}`
	sourcetest.WantRows(t, read(lines, Table{Cursor: &Cursor{"v", "9007199254740993"}, Columns: plan}), []string{`2 {"plan":"b"} 9007199254740993`, "plan"})
}

func TestParsePosition(t *testing.T) {
	t.Parallel()
	for text, want := range map[string]string{
		"-1.5": "-2", "12": "12", "1e30": "", "NaN": "", "infinity": "", "1' OR '1": "", "2027-01-02 03:04:05 PST": "",
		"2027-01-02 03:04:05.1234567+02": "2027-01-02T01:04:05.123456Z", "2027-01-02 03:04:05 UTC": "2027-01-02T03:04:05Z",
	} {
		if got := ParsePosition(text).String(); got != want {
			t.Errorf("%q: got %q, want %q", text, got, want)
		}
	}
}
