package audience

import (
	"fmt"
	"strings"
	"testing"

	"pgregory.net/rapid"
)

func defined(t *testing.T, when string) *Definition {
	t.Helper()
	parsed, err := Parse("a.yaml", []byte("audience: a\nwhen: "+when+"\n"))
	if err != nil {
		t.Fatalf("%s: %v", when, err)
	}
	return parsed[0]
}

// TestYAML checks that the output is readable and has its keys in conventional order.
func TestYAML(t *testing.T) {
	d := defined(t, "{all: [{event: Product Added, where: {price: {gte: 100}}, count: 3, within: 10m, since: Order Completed}, {trait: plan, in: [free, trial]}]}")
	d.Name = "Big cart: not paid"
	got, err := d.YAML()
	want := `audience: a
name: 'Big cart: not paid'
when:
  all:
    - event: Product Added
      where:
        price: {gte: 100}
      count: {gte: 3}
      within: 10m
      since: Order Completed
    - trait: plan
      in: [free, trial]
`
	if err != nil || got != want {
		t.Errorf("got %v\n%s\nwant\n%s", err, got, want)
	}
}

// TestYAMLReadsBack checks the round trip of every kind of condition.
func TestYAMLReadsBack(t *testing.T) {
	for _, example := range Examples() {
		d := defined(t, example)
		text, err := d.YAML()
		if err != nil {
			t.Fatalf("%s: %v", example, err)
		}
		again, err := Parse("b.yaml", []byte(text))
		if err != nil || again[0].Digest() != d.Digest() {
			t.Errorf("%s: %v\n%s", example, err, text)
		}
	}
}

func TestYAMLPrintsAnyStoredText(t *testing.T) {
	t.Parallel()
	odd := rapid.SampledFrom([]string{
		"\x7f", "\ufffe", "\uffff", "\ufeff", "\u0085", "\u009f", "\u2028", "\u00a0", "\x00", "\n", "\r", "\t", " ", "“", "+1", "1e999", "<<", "---", "0x1f",
		"null", "#", ": ", "a", strings.Repeat("k", 1100),
	})
	rapid.Check(t, func(t *rapid.T) {
		text := canonicalText(strings.Join(rapid.SliceOfN(rapid.OneOf(odd, odd, rapid.StringN(1, 3, -1)), 1, 3).Draw(t, "text"), ""))
		const source = `{"audience":"a","name":%s,"when":{"trait":"t","in":[%[1]s]},"tests":[{"traits":{%[1]s:1},"timeline":[],"expect":[]}]}`
		stored, err := Parse("a.json", fmt.Appendf(nil, source, text))
		if err != nil {
			t.Fatal(err)
		}
		printed, err := stored[0].YAML()
		if err != nil {
			t.Fatal(err)
		}
		again, err := Parse("a.yaml", []byte(printed))
		if err != nil || again[0].Digest() != stored[0].Digest() || len(again[0].doubts) > 0 {
			t.Fatalf("got %q, %v; want YAML that reads as %s without warnings", printed, err, stored[0].Canonical())
		}
	})
}
