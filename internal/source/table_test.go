package source

import (
	"bytes"
	"compress/gzip"
	"errors"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/parquet-go/parquet-go"

	"github.com/usher-audiences/usher/internal/source/sourcetest"
)

// all reads a table into lines "key object", or "bad: why".
func all(t *testing.T, table Table) (rows, names []string) {
	t.Helper()
	names, err := table.Read(t.Context(), func(row Row) error {
		rows = append(rows, sourcetest.Line(row.Key, row.Object, row.Bad))
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
	return rows, names
}

func TestCSV(t *testing.T) {
	text := "\ufeffid,plan,\"a note\"\nu1,pro,\"two\nlines\"\n,free,\nu2,,007\nu3,x\nu4,\"a\"b,\nu5,\xff\x01,\n"
	var zipped bytes.Buffer
	w := gzip.NewWriter(&zipped)
	w.Write([]byte(text))
	w.Close()
	want := []string{
		`u1 {"plan":"pro","a note":"two\nlines"}`, "bad: the key is empty", `u2 {"plan":null,"a note":"007"}`,
		"bad: wrong number of fields: 2, and the header has 3", `bad: parse error on line 7, column 6: extraneous or missing " in quoted-field`, `u5 {"plan":"ff01","a note":null}`,
	}
	for _, path := range []string{sourcetest.File(t, "a.csv", []byte(text)), sourcetest.File(t, "a.csv.gz", zipped.Bytes()), sourcetest.File(t, "a.tsv", []byte(strings.ReplaceAll(text, ",", "\t")))} {
		rows, names := all(t, Table{From: path, Key: "id"})
		if strings.HasSuffix(path, ".tsv") { // TSV need not be quoted
			want[4] = `u4 {"plan":"\"a\"b","a note":null}`
		}
		sourcetest.WantRows(t, rows, want)
		sourcetest.WantRows(t, names, []string{"plan", "a note"})
	}
	for name, text := range map[string]string{
		"semicolons.csv": "id;plan;mrr\nu;pro;1,5\n", "tabs.csv": "id\tplan\tmrr\nu\tpro\t1,5\n", "said.csv": "sep=;\r\nid;plan;mrr\r\nu;pro;1,5\r\n",
		"BLANKS.CSV": "id , plan, mrr\nu, pro, \"1,5\"\n", "trailing.csv": "id,plan,mrr,\nu,pro,\"1,5\",\n",
		"trailing rows.csv": "id,plan,mrr\nu,pro,\"1,5\",\n", "trailing header.csv": "id;plan;mrr;\nu;pro;1,5\n",
	} {
		rows, _ := all(t, Table{From: sourcetest.File(t, name, []byte(text)), Key: "id"})
		sourcetest.WantRows(t, rows, []string{`u {"plan":"pro","mrr":"1,5"}`})
	}
	shifted, _ := all(t, Table{From: sourcetest.File(t, "a.csv", []byte("id,name,note\nu,Lee, Ann,\nv,Bo,\n")), Key: "id"})
	sourcetest.WantRows(t, shifted, []string{"bad: wrong number of fields: 4, and the header has 3", `v {"name":"Bo","note":null}`})
	rows, _ := all(t, Table{From: sourcetest.File(t, "a.csv", []byte("id,plan,x\nu,pro,1\n")), Key: "id", Columns: []Column{{"x", "seats"}, {"id", "id"}}})
	sourcetest.WantRows(t, rows, []string{`u {"id":"u","seats":"1"}`})
}

func TestLines(t *testing.T) {
	text := `{"id":"u1","z":1.50,"a":{"b": [1, null]}}` + "\n\n" + `{"id":12345678901234567890}` + "\n[1]\n" + `{"id":null}` + "\n" + `{"id":{}}` + "\n" + `{"id":"é\n","a":null}`
	path := sourcetest.File(t, "a.jsonl", []byte(text))
	rows, names := all(t, Table{From: path, Key: "id"})
	for i, row := range rows { // the library's words are its own
		rows[i], _, _ = strings.Cut(row, ": json: ")
	}
	sourcetest.WantRows(t, rows, []string{
		`u1 {"a":{"b":[1,null]},"z":1.50}`, `12345678901234567890 {}`, "bad: not a JSON object",
		"bad: the key is empty", "bad: the key is neither text nor a number: {}", "é\n {\"a\":null}",
	})
	sourcetest.WantRows(t, names, []string{"a", "z"})
	rows, _ = all(t, Table{From: path, Key: "id", Columns: []Column{{"z", "y"}}})
	sourcetest.WantRows(t, rows[:2], []string{`u1 {"y":1.50}`, `12345678901234567890 {"y":null}`})
}

func TestParquet(t *testing.T) {
	type item struct {
		SKU string    `parquet:"sku"`
		At  time.Time `parquet:"at,timestamp"`
	}
	type row struct {
		ID    int64     `parquet:"id"`
		Plan  *string   `parquet:"plan,optional"`
		At    time.Time `parquet:"at,timestamp(microsecond)"`
		Day   int32     `parquet:"day,date"`
		Price int64     `parquet:"price,decimal(2:10)"`
		UID   [16]byte  `parquet:"uid,uuid"`
		Items []item    `parquet:"items,list"`
		Tags  []string  `parquet:"tags"`
		Free  bool      `parquet:"free"`
	}
	at, plan := time.Date(2026, 1, 2, 3, 4, 5, 600_000_000, time.UTC), "pro"
	var b bytes.Buffer
	if err := parquet.Write(&b, []row{
		{ID: 1, Plan: &plan, At: at, Day: 20455, Price: 12050, UID: [16]byte{15: 1}, Items: []item{{"a", at}}, Tags: []string{"x", "y"}, Free: true},
		{ID: 2, At: at},
	}); err != nil {
		t.Fatal(err)
	}
	rows, names := all(t, Table{From: sourcetest.File(t, "a.parquet", b.Bytes()), Key: "id"})
	sourcetest.WantRows(t, rows, []string{
		`1 {"plan":"pro","at":"2026-01-02T03:04:05.6Z","day":"2026-01-02","price":120.5,"uid":"00000000-0000-0000-0000-000000000001","items":[{"at":"2026-01-02T03:04:05.6Z","sku":"a"}],"tags":["x","y"],"free":true}`,
		`2 {"plan":null,"at":"2026-01-02T03:04:05.6Z","day":"1970-01-01","price":0,"uid":"00000000-0000-0000-0000-000000000000","items":[],"tags":[],"free":false}`,
	})
	sourcetest.WantRows(t, names, []string{"plan", "at", "day", "price", "uid", "items", "tags", "free"})
	if _, err := (Table{From: sourcetest.File(t, "b.parquet", b.Bytes()[:b.Len()/2]), Key: "id"}).Read(t.Context(), func(Row) error { return nil }); err == nil {
		t.Error("half a file is read without an error")
	}
}

// TestFileBounds: an unclosed quote does not load the file into memory, and a file that is being written is
// not taken for a complete one.
func TestFileBounds(t *testing.T) {
	ignore := func(Row) error { return nil }
	endless := `","` + strings.Repeat("x", 3*RowMax)
	for name, text := range map[string]string{"a.csv": "id,a\nu," + endless[2:], "a.jsonl": `{"id` + endless} {
		if _, err := (Table{From: sourcetest.File(t, name, []byte(text)), Key: "id"}).Read(t.Context(), ignore); !errors.Is(err, ErrLong) {
			t.Errorf("%s: got %v, want %v", name, err, ErrLong)
		}
	}
	path := sourcetest.File(t, "a.csv", []byte("id,a\nu,1\nv,2\n"))
	_, err := Table{From: path, Key: "id"}.Read(t.Context(), func(Row) error {
		return os.WriteFile(path, []byte("id,a\nu,1\n"), 0o600)
	})
	if !errors.Is(err, ErrChanged) {
		t.Errorf("got %v, want %v", err, ErrChanged)
	}
}
