package export

import (
	"encoding/csv"
	"encoding/json"
	"errors"
	"io"
	"slices"
	"strings"
	"testing"
	"testing/iotest"
	"time"

	"github.com/usher-audiences/usher/rules/membership"
)

func encode(t *testing.T, r Request, cause error, rows ...row) string {
	t.Helper()
	var out strings.Builder
	w := newWriter(&out, &r)
	for i := range rows {
		rows[i].since = time.UnixMilli(1_700_000_000_000)
		if err := w.write(&rows[i]); err != nil {
			t.Fatal(err)
		}
	}
	if cause != nil {
		w.markIncomplete(cause)
	}
	if err := w.out.Flush(); err != nil {
		t.Fatal(err)
	}
	return out.String()
}

// TestFormulasStayText puts each text into a key, a header and a value.
func TestFormulasStayText(t *testing.T) {
	t.Parallel()
	for escape, texts := range map[string][]string{
		"'": {"=1+1", "+1", "-1", "@SUM(A1)", "\t=1", "\r=1", "\n=1", "  =1", "\u00a0=1", "\ufeff=1", "\x00=1", "＝1", `=HYPERLINK("a","b")`},
		"":  {"a=1", "1-1", "ann@example.com", " a", "a,b", "a;b", `say "hi"`, "a\nb", "é"},
	} {
		for _, text := range texts {
			out := encode(t, Request{Traits: []string{text}, Format: CSV}, nil, row{key: membership.UserKey(text), traits: map[string]any{text: text}})
			got, err := csv.NewReader(strings.NewReader(out)).ReadAll()
			want := [][]string{{"key", "since", escape + text}, {escape + text, "2023-11-14T22:13:20.000Z", escape + text}}
			if err != nil || !slices.EqualFunc(got, want, slices.Equal) {
				t.Errorf("%q: got %q, %v", text, got, err)
			}
		}
	}
}

func TestValues(t *testing.T) {
	t.Parallel()
	r := Request{Traits: []string{"n", "id", "ok", "tags", "address.city", "a.b", "key", "none"}, Format: CSV}
	ann := row{key: "=ann", traits: map[string]any{
		"n": -1.5, "id": json.Number("9007199254740993"), "ok": false, "tags": []any{"a<b", 1.0},
		"address": map[string]any{"city": "Oslo"}, "a.b": "dotted", "key": "k",
	}}
	want := "key,since,n,id,ok,tags,address.city,a.b,traits.key,none\n" +
		`'=ann,2023-11-14T22:13:20.000Z,-1.5,9007199254740993,false,"[""a<b"",1]",Oslo,dotted,k,` + "\n"
	if got := encode(t, r, nil, ann); got != want {
		t.Errorf("got %s, want %s", got, want)
	}
	r.Format = JSONL
	want = `{"key":"=ann","since":"2023-11-14T22:13:20.000Z","traits":{"a.b":"dotted","address.city":"Oslo",` +
		`"id":9007199254740993,"key":"k","n":-1.5,"ok":false,"tags":["a<b",1]}}` + "\n"
	if got := encode(t, r, nil, ann); got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}

func TestIncompleteOutputDoesNotParse(t *testing.T) {
	t.Parallel()
	cause := errors.New("a \"quoted\",\n\"} cause")
	if rows, err := csv.NewReader(strings.NewReader(encode(t, Request{Format: CSV}, cause, row{key: "ann"}))).ReadAll(); !errors.Is(err, csv.ErrQuote) {
		t.Errorf("CSV: got %q, %v", rows, err)
	}
	lines := slices.Collect(strings.Lines(encode(t, Request{Format: JSONL}, cause, row{key: "ann"})))
	if len(lines) != 2 || !json.Valid([]byte(lines[0])) || json.Valid([]byte(lines[1])) {
		t.Errorf("JSON Lines: got %q", lines)
	}
}

func TestCheck(t *testing.T) {
	t.Parallel()
	for name, r := range map[string]Request{
		"no audience": {Format: CSV},
		"format":      {Audience: "a", Format: "xlsx"},
		"empty trait": {Audience: "a", Format: CSV, Traits: []string{""}},
		"space":       {Audience: "a", Format: CSV, Traits: []string{"email", " plan"}},
		"twice":       {Audience: "a", Format: CSV, Traits: []string{"a", "a"}},
		"too many":    {Audience: "a", Format: CSV, Traits: make([]string, TraitsMax+1)},
	} {
		if err := r.Check(); !errors.Is(err, ErrRequest) {
			t.Errorf("%s: got %v", name, err)
		}
	}
}

func TestCopy(t *testing.T) {
	t.Parallel()
	const failed, row = "\"ERROR: the export is incomplete: no owner\n", "\"ERROR: the export is incomplete: a,b\",1\n"
	for _, tt := range []struct {
		in      string
		end     error
		want    string
		succeed bool
	}{
		{"key\nann\n", io.EOF, "key\nann\n", true},
		{row, io.EOF, row, true},
		{"key\n" + failed, io.EOF, "key\n" + failed, false},
		{"key\n" + failed, io.ErrUnexpectedEOF, "key\n" + failed, false},
		{"key\nan", errors.New("no owner"), "key\n" + failed, false},
		{"key\nan", io.EOF, "key\n\"ERROR: the export is incomplete: EOF\n", false},
	} {
		var out strings.Builder
		err := Copy(&out, io.MultiReader(strings.NewReader(tt.in), iotest.ErrReader(tt.end)), CSV)
		if out.String() != tt.want || (err == nil) != tt.succeed {
			t.Errorf("%q then %v: got %q (%v), want %q", tt.in, tt.end, &out, err, tt.want)
		}
	}
}
