package source

import (
	"bytes"
	"strings"
	"testing"
	"time"

	"github.com/parquet-go/parquet-go"

	"github.com/usher-audiences/usher/internal/source/sourcetest"
	"github.com/usher-audiences/usher/internal/testutil"
)

// cellTable returns a CSV file with one cell in the column x. kind may be empty.
func cellTable(t *testing.T, text, kind string) Table {
	t.Helper()
	data := "id,x\nu,\"" + strings.ReplaceAll(text, `"`, `""`) + "\"\n"
	table := Table{From: sourcetest.File(t, "a.csv", []byte(data)), Key: "id"}
	if kind != "" {
		table.Types = map[string]string{"x": kind}
	}
	return table
}

// readSuggested returns the rows, followed by the suggested types.
func readSuggested(t *testing.T, table Table) string {
	t.Helper()
	var suggested []string
	table.OnSuggestion = func(_, column, kind string) { suggested = append(suggested, column+"="+kind) }
	rows, _ := readWarned(t, table)
	return strings.Join(append(rows, suggested...), " ")
}

func TestLocalTimesAndQuotedListsInText(t *testing.T) {
	t.Parallel()
	for _, c := range []struct{ text, kind, want string }{
		{"1/2/2027 9:30\u202fpm", typeLocalMDY, `{"x":"2027-01-02T21:30:00"}`},
		{"01.02.2027 09:30", typeLocalDMY, `{"x":"2027-02-01T09:30:00"}`},
		{"Jan 31, 2027", typeLocalTime, `{"x":"2027-01-31"}`},
		{"2027-01-31T09:30", typeLocalTime, `{"x":"2027-01-31T09:30:00"}`},
		{"2027-01-31T09:30:00Z", typeLocalMDY, `{"x":"2027-01-31T09:30:00Z"}`},
		{"2027-01-31 09:30:00-07", typeLocalTime, `{"x":"2027-01-31 09:30:00-07"}`},
		{"1/2/2027 9:30", typeLocalTime, "is not of type local-time"},
		{"1800000000", typeLocalTime, "is not of type local-time"},
		{"1/2/2027 9:30", typeDateDMY, `{"x":"2027-02-01T09:30:00Z"} x=local-dmy`},
		{"1/2/2027", typeDateMDY, `{"x":"2027-01-02"}`},
		{"2027-01-31T09:30:00Z", typeDateMDY, `{"x":"2027-01-31T09:30:00Z"}`},

		{`"a","b, c"`, "list-quoted", `{"x":["a","b, c"]}`},
		{`{}`, "list-quoted", `{"x":[]}`},
		{`{"a":1}`, "list-quoted", "is not of type list-quoted"},
		{`{a,b}`, "list", `{"x":["{a","b}"]} x=list-quoted`},
		{`{}`, "list", "is not of type list x=list-quoted"},
		{`[new]`, "list", `{"x":["[new]"]}`},
		{`["a","b"]`, "list", `{"x":["a","b"]}`},
		{`"a","b"`, "", "x=list-quoted"},
		{`['a']`, "", "x=list-quoted"},
		{`[a, b]`, "", `{"x":"[a, b]"} x=list-quoted`},
		{`"Hello, Ann"`, "", `{"x":"\"Hello, Ann\""}`},
	} {
		if got := readSuggested(t, cellTable(t, c.text, c.kind)); !strings.HasSuffix(got, c.want) {
			t.Errorf("%s as %q: got %s, want %s", c.text, c.kind, got, c.want)
		}
	}
}

func TestOnlyTimesWithoutAZoneBecomeLocal(t *testing.T) {
	t.Parallel()
	type visit struct {
		ID      int64     `parquet:"id"`
		Wall    time.Time `parquet:"wall,timestamp(microsecond:local)"`
		Instant time.Time `parquet:"instant,timestamp(microsecond)"`
	}
	noon := time.Date(2027, 1, 31, 12, 0, 0, 0, time.UTC)
	var columns bytes.Buffer
	testutil.Must(t, parquet.Write(&columns, []visit{{ID: 1, Wall: noon, Instant: noon}}))
	book := workbookOf("<row>" + inline("id") + inline("wall") + inline("instant") + "</row><row>" +
		inline("1") + `<c s="2"><v>46418.5</v></c>` + inline("2027-01-31T12:00:00Z") + "</row>")
	for kind, want := range map[string]string{
		"":            `1 {"wall":"2027-01-31T12:00:00Z","instant":"2027-01-31T12:00:00Z"} wall=local-time`,
		typeLocalTime: `1 {"wall":"2027-01-31T12:00:00","instant":"2027-01-31T12:00:00Z"}`,
	} {
		warehouse := serveBigQuery(t, &bigQueryServer{
			fields: bigQueryID + `,{"name":"wall","type":"DATETIME"},{"name":"instant","type":"TIMESTAMP"}`,
			rows:   []string{`{"v":"1"},{"v":"2027-01-31T12:00:00"},{"v":"1801396800000000"}`},
		})
		for _, table := range []Table{
			{From: sourcetest.File(t, "a.xlsx", []byte(book)), Key: "id"},
			{From: sourcetest.File(t, "a.parquet", columns.Bytes()), Key: "id"},
			warehouse,
		} {
			if kind != "" {
				table.Types = map[string]string{"Wall": kind, "instant": kind}
			}
			if got := readSuggested(t, table); got != want {
				t.Errorf("%s as %q: got %s, want %s", table, kind, got, want)
			}
		}
	}
}
