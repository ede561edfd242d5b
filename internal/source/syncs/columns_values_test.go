package syncs

import (
	"strings"
	"testing"

	"github.com/usher-audiences/usher/rules/audience"
)

func TestListTypeIsRecommended(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		op            audience.Op
		operand, cell string
		want          bool
	}{
		{audience.OpIncludes, "vip", "new, vip", true},
		{audience.OpIncludes, "vip", "vip", false},
		{audience.OpIncludes, "Toys, Games", "Toys, Games", false},
		{audience.OpEq, "Paris", "Paris, Texas", false},
	} {
		uses := make(traitUses)
		uses.addComparison("", &audience.Comparison{Path: "v", Operators: []audience.Operator{{Op: c.op, Operand: c.operand}}})
		got := strings.Join(misreadValues(uses, &Columns{Texts: map[string][]string{"v": {c.cell}}}), "")
		if strings.Contains(got, "--column-type v=list") != c.want {
			t.Errorf("%s %q on %q: got %q, want the advice: %v", c.op, c.operand, c.cell, got, c.want)
		}
	}
}
