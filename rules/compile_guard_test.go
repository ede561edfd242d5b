package rules

import (
	"fmt"
	"testing"
)

// At this depth, work that doubles with each level never ends.
func TestDeeplyNestedAlternativesCompile(t *testing.T) {
	t.Parallel()
	when := "{event: e}"
	for i := range 40 {
		when = fmt.Sprintf("{any: [{event: e%d}, %s]}", i, when)
	}
	if got := compileText(t, "{audience: deep, when: "+when+"}").Audiences(); len(got) != 1 {
		t.Errorf("got the audiences %v, want one", got)
	}
}
