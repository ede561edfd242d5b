package lists

import (
	"fmt"
	"strings"
	"testing"

	"github.com/usher-audiences/usher/internal/control"
	"github.com/usher-audiences/usher/rules/membership"
)

func isErased(key membership.UserKey) bool { return key == "gone" }

func TestRead(t *testing.T) {
	t.Parallel()
	for _, c := range []struct{ text, column, want string }{
		{"\ufeffann\r\n\r\n bob \rann\n007", "", "[ann bob 007], 1 repeated, bad []"},
		{"User ID\nann\nid", "", "[ann id], 0 repeated, bad [1]"},
		{"ann,pro\n\"bob\"\nnull\n1.23457E+15\na\x00b\nJos\ufffd\n" + strings.Repeat("x", 2000) + "\n1e5", "", "[1e5], 0 repeated, bad [1 2 3 4 5 6 7]"},
		{"name;ID\nAnn;007\nBob;\n\"C;\";\"a,b\"\nDora\nAnn;007\n", "id", "[007 a,b], 1 repeated, bad [3 5]"},
		{"key\n'+47\ngone\n+47", "", "[+47], 1 repeated, bad [1 3]"},
		{"User ID,x\n'-Nq,1", "user_id", "[-Nq], 0 repeated, bad []"},
		{"key,since\n''+47,t\n\" a\",t\ntotal,t\n", "", "['+47  a total], 0 repeated, bad []"},
		{"id\rZoë\r9007199254740993", "id", "[Zoë 9007199254740993], 0 repeated, bad []"},
	} {
		f, err := read(t.Context(), &Request{Text: c.text, Column: c.column}, new(list).keyOf, membership.Placeholders{}, isErased)
		if err != nil {
			t.Fatalf("%q: %v", c.text, err)
		}
		var bad []int
		for _, row := range f.BadRows {
			bad = append(bad, row.Row)
		}
		if got := fmt.Sprintf("%v, %d repeated, bad %v", f.ids, f.Duplicates, bad); got != c.want {
			t.Errorf("%q: got %s, want %s", c.text, got, c.want)
		}
	}
}

func TestReadRefuses(t *testing.T) {
	t.Parallel()
	var long strings.Builder
	for i := range IDsMax + 1 {
		fmt.Fprintln(&long, "u", i)
	}
	for name, r := range map[string]*Request{
		"too many IDs": {Text: long.String()}, "a missing column": {Text: "a,b\n1,2", Column: "id"},
		"a failed export":   {Text: "key,since\nann,t\n\"ERROR: the export is incomplete\n"},
		"an unclosed quote": {Text: "id,name\n1,\"Ann\n2,Bob\n", Column: "id"},
	} {
		if _, err := read(t.Context(), r, new(list).keyOf, membership.Placeholders{}, isErased); control.CodeOf(err) != control.CodeInvalid {
			t.Errorf("%s: got %v", name, err)
		}
	}
}
