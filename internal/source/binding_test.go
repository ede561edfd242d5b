package source

import (
	"bytes"
	"math/rand/v2"
	"strings"
	"testing"

	"github.com/usher-audiences/usher/internal/source/jsonvalue"
	"github.com/usher-audiences/usher/internal/source/sourcetest"
)

func TestOrdinaryTextRaisesNoDoubt(t *testing.T) {
	t.Parallel()
	pieces := strings.Split(`1|31|200|2027|2027-01-31|09:30|T|Z|.|.0|,|-|/|:| | | |+|%|$|'|e|E|N|A|NaN|kg|months|USD|R$|Jan|September|Mon|Street|[|]|\t|１`, "|")
	random, ordinary := rand.New(rand.NewPCG(1, 2)), 0
	for range 100_000 {
		var text []byte
		for range 1 + random.IntN(6) {
			text = append(text, pieces[random.IntN(len(pieces))]...)
		}
		if !isOrdinary(text) {
			continue
		}
		ordinary++
		if what, _ := new(check).doubt(string(text)); what != "" {
			t.Fatalf("%q is taken as ordinary: got the doubt %q, want none", text, what)
		}
	}
	if ordinary == 0 {
		t.Error("ordinary texts: got 0, want some")
	}
}

func TestRowsHaveTheirOwnLines(t *testing.T) {
	t.Parallel()
	long := `{"id":"a","x":"` + strings.Repeat("x", 2*sampleSize) + `"}`
	for name, c := range map[string]struct{ text, want string }{
		"a.csv":     {"Customers\n\nid,x\na,\"two\nlines\"\n\nTotal,1\nb\nc,1\n", "4 8 7 9"},
		"a.jsonl":   {"\n" + long + "\n\n{\n{\"id\":1}\n", "2 4 5"},
		"a.json":    {"[\n" + long + ",\n\n{\n\"id\":1\n},{},\n{}]", "2 4 6 7"},
		"a.xlsx":    {workbookOf(`<row r="3">` + inline("id") + `</row><row r="7">` + inline("a") + "</row><row/><row>" + inline("b") + "</row>"), "7 9"},
		"a.parquet": {string(parquetSample(t)), "1 2"},
	} {
		table := Table{From: folderOf(t, map[string]string{name: c.text}), Key: "id"}
		var lines []string
		_, err := table.Read(t.Context(), func(row Row) error {
			at, _ := cutPlace(row.Place.appendTo(nil))
			lines = append(lines, strings.TrimPrefix(at.In(&table), table.From+"/"+name+":"))
			return nil
		})
		if got := strings.Join(lines, " "); err != nil || got != c.want {
			t.Errorf("%s: got the lines %s and %v, want %s", name, got, err, c.want)
		}
	}
}

func TestRepeatedColumnGetsAWarning(t *testing.T) {
	t.Parallel()
	for header, want := range map[string]int{"id,plan,id,x": 1, "id,plan,plan,x": 1, "id,plan,x,x": 0} {
		part := header + "\n1,2,3,4\n"
		rows, warnings := readWarned(t, Table{From: folderOf(t, map[string]string{"a.csv": part, "b.csv": part}), Key: "id", Columns: []Column{{"plan", "plan"}}})
		sourcetest.WantRows(t, rows, []string{`1 {"plan":"2"}`, `1 {"plan":"2"}`})
		if got := strings.Count(warnings, "appears twice"); got != want {
			t.Errorf("%s: got the warnings %q, want %d", header, warnings, want)
		}
	}
}

func TestTypeColumnIsDecidedOnce(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		rows  string // of event and type
		want  string // the call type of the last
		warns bool
	}{
		"a property beyond the first chunk":   {strings.Repeat("A,single ", 3*chunkRowsMax) + "A,group", "track", true},
		"call types":                          {"A,track A,page", "page", false},
		"call types with one mistake":         {"A,track A,trak A,track A,page", "page", true},
		"a sign-in with a name":               {"A,event A,event identify,identify", "identify", true},
		"a call without a name":               {"A,click ,identify", "identify", false},
		"another value after the first chunk": {strings.Repeat("A,group ", chunkRowsMax) + "A,single A,group", "group", true},
	} {
		text := "user_id,timestamp,event,type\nu,t," + strings.ReplaceAll(c.rows, " ", "\nu,t,")
		lines, warnings := readEvents(t, "a.csv", text, EventFormat{})
		got := string(jsonvalue.Unquoted(valueAt([]byte(lines[len(lines)-1]), "type")))
		if got != c.want || strings.Contains(warnings, "column type") != c.warns {
			t.Errorf("%s: got %s and %q, want %s and a warning: %t", name, got, warnings, c.want, c.warns)
		}
	}
}

func TestDeclaredTypeRepairsNoCutLine(t *testing.T) {
	t.Parallel()
	table := Table{From: sourcetest.File(t, "a.jsonl", []byte(`{"userId":"u","event":"A","timestamp":"t","x":"1","y`)), Types: map[string]string{"x": typeNumber}}
	log, err := OpenLog(t.Context(), table, EventFormat{}, LogOrder{})
	if err != nil {
		t.Fatal(err)
	}
	defer log.Close()
	if line, err := log.Next(); !bytes.HasPrefix(line, []byte(BadRowPrefix)) {
		t.Errorf("got %s and %v, want an unreadable row", line, err)
	}
}
