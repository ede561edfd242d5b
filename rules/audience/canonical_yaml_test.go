package audience

import "testing"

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
