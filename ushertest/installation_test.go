package ushertest_test

import (
	"os"
	"strings"
	"testing"

	"github.com/usher-audiences/usher"
	"github.com/usher-audiences/usher/cluster/node"
	"github.com/usher-audiences/usher/ushertest"
)

// TestExample checks that the documented example matches TestBigCart.
func TestExample(t *testing.T) {
	t.Parallel()
	doc, err := os.ReadFile("doc.go")
	if err != nil {
		t.Fatal(err)
	}
	example, err := os.ReadFile("example_test.go")
	if err != nil {
		t.Fatal(err)
	}
	var shown strings.Builder
	for line := range strings.Lines(string(doc)) {
		if code, ok := strings.CutPrefix(line, "//\t"); ok {
			shown.WriteString(code)
		}
	}
	if _, test, _ := strings.Cut(string(example), "\n)\n\n"); shown.String() != test {
		t.Errorf("the documentation shows\n%s\nand the test is\n%s", &shown, test)
	}
}

// TestIsolation checks that two installations are isolated, and that the session timeout can be configured.
func TestIsolation(t *testing.T) {
	t.Parallel()
	const visitors = "audience: visitors\nwhen: {event: \"*\", within: session}\n"
	short := ushertest.Start(t, func(c *node.Config) { c.Installation.Idle = 100 })
	other := ushertest.Start(t)
	short.Apply(visitors)
	other.Apply(visitors)
	for _, i := range []*ushertest.Installation{short, other} {
		if err := i.Client.Publish(t.Context(), usher.Event{Event: "Seen", UserID: "u"}); err != nil {
			t.Fatal(err)
		}
	}
	if member, err := other.Client.IsMember(t.Context(), "visitors", "u"); err != nil || !member {
		t.Errorf("membership directly after the event: got %v, %v; want a member", member, err)
	}
	entered := other.Await(usher.Entered, "visitors", "u")
	left := short.Await(usher.Exited, "visitors", "u")
	if left.N != 2 || entered.N != 1 {
		t.Errorf("got %+v and %+v", entered, left)
	}
	if members, err := short.Client.Members(t.Context(), "visitors"); err != nil || len(members) != 0 {
		t.Errorf("members after the session: %v, %v", members, err)
	}
}
