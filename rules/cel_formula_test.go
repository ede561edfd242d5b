package rules

import (
	"encoding/json"
	"strings"
	"testing"

	"github.com/usher-audiences/usher/rules/audience"
	"github.com/usher-audiences/usher/rules/membership"
)

func decodedWithoutRules(t *testing.T, body string) *Event {
	t.Helper()
	set, err := Compile(0, nil)
	if err != nil {
		t.Fatal(err)
	}
	ev, err := set.DecodeEvent([]byte(body), membership.JSON)
	if err != nil {
		t.Fatal(err)
	}
	return ev
}

func TestFormulaResults(t *testing.T) {
	t.Parallel()
	ev := decodedWithoutRules(t, celEvent(`{"n":3,"zero":0,"big":12345678901234567890,"cart":{"a":[1,null]},"list":[1,2,3,4,5],"text":"`+strings.Repeat("x", 8000)+`"}`))
	nested := func(depth int) string { return strings.Repeat("[", depth) + "1" + strings.Repeat("]", depth) }
	for _, c := range []struct {
		formula, want string
		failed        bool
	}{
		{"properties.n * 0.1", "0.3", false},
		{"-properties.zero", "0", false},
		{"properties.big / properties.big", "1", false},
		{"properties.cart", `{"a":[1,null]}`, false},
		{"properties.gone * 2.0", "null", false},
		{"properties.text * 2.0", "null", true},
		{"properties.zero / properties.zero", "null", true},
		{"[1.0, 1.0 / properties.zero]", "null", true},
		{"dyn(b'x')", "null", true},
		{"properties.list.map(x, properties.text)", "null", true},
		{nested(formulaDepthMax), nested(formulaDepthMax), false},
		{nested(formulaDepthMax + 1), "null", true},
	} {
		f, refused := new(celCompiler).formula(&audience.Aggregate{Kind: audience.Last, Formula: c.formula})
		if refused != nil {
			t.Fatalf("%s: %v", c.formula, refused)
		}
		v, failed := f.result(&celVars{ev: ev})
		if got, err := json.Marshal(v.plain()); err != nil || string(got) != c.want || failed != c.failed {
			t.Errorf("%s: got %.40s, failed %v, %v; want %s, failed %v", c.formula, got, failed, err, c.want, c.failed)
		}
	}
}

func TestFormulaIsSighted(t *testing.T) {
	t.Parallel()
	for formula, want := range map[string]struct {
		findings, unread int
		nearest          string
	}{
		"properties.price * 2.0":             {},
		"properties.prise * 2.0":             {findings: 1, nearest: "price"},
		"properties.price * properties.text": {findings: 1, unread: 1},
	} {
		defs, err := Parse("f", []byte("audience: a\nwhen: {sum: {formula: '"+formula+"'}, of: A, gt: 0}"))
		if err != nil {
			t.Fatal(err)
		}
		s := NewSightings(defs)
		s.Event(decodedWithoutRules(t, celEvent(`{"price":3,"text":"2"}`)), 1)
		found := s.Findings()
		if len(found) != want.findings || len(s.Unread()) != want.unread || len(found) > 0 && found[0].Nearest != want.nearest {
			t.Errorf("%s: got %v and %v, want %+v", formula, found, s.Unread(), want)
		}
	}
}
