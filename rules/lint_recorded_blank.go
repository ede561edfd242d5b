package rules

import (
	"fmt"
	"slices"
	"strings"

	"github.com/usher-audiences/usher/rules/audience"
)

// blankReader takes a blank value for a missing one.
type blankReader struct {
	meant comparison
	// edited are the comparisons that its edit changes: its own, or both sides of a change.
	edited []*comparisonReading
}

// presenceTest returns the index of the operator that asks whether there is a value, or -1, and the operand with
// which blank replaces it.
func (c *comparisonReading) presenceTest() (i int, blank bool) {
	operators := c.of.Operators
	if c.has(audience.OpBlank) || len(operators) == 0 || operators[0].Version {
		return -1, false
	}
	if i := slices.IndexFunc(operators, func(o audience.Operator) bool { return o.Op == audience.OpExists }); i >= 0 {
		return i, operators[i].Operand == false
	}
	return slices.IndexFunc(operators, func(o audience.Operator) bool { return o.Op == audience.OpNeq && o.Operand == "" }), false
}

func (c *comparisonReading) namesBlank() bool {
	return slices.ContainsFunc(c.of.Operators, func(o audience.Operator) bool { return slices.Contains(textOperands(&o), "") })
}

// newBlankReader returns nil unless the comparison asks whether there is a value, and the definition does not deal
// with blank ones elsewhere. A side of a change has a reader only if it asks for a missing value: exists: true is its
// default, which a stored definition does not tell from a written one.
func newBlankReader(c *comparisonReading, same []*comparisonReading) reader {
	i, blank := c.presenceTest()
	if i < 0 || (c.sides != nil && !blank) {
		return nil
	}
	for _, other := range same {
		completes := other.namesBlank() || (c.namesBlank() && !c.has(audience.OpExists))
		if other != c && completes && !slices.Contains(c.sides, other) {
			return nil
		}
	}
	r := &blankReader{edited: []*comparisonReading{c}}
	if c.sides != nil {
		r.edited = slices.DeleteFunc(slices.Clone(c.sides), func(side *comparisonReading) bool {
			at, _ := side.presenceTest()
			return at < 0
		})
		exact := slices.ContainsFunc(r.edited, func(side *comparisonReading) bool { return side.of.ExactCase })
		if exact {
			return nil
		}
	}
	operators := slices.Clone(c.of.Operators)
	operators[i] = audience.Operator{Op: audience.OpBlank, Operand: blank}
	r.meant = c.rewritten(operators)
	return r
}

func (r *blankReader) means(x *value, now int64) bool { return r.meant.holds(x, now) }

func (r *blankReader) observe(*value, bool, bool, int64) {}

func (r *blankReader) advise(m *misreading) bool {
	m.ofBlanks = true
	var steps []string
	for _, c := range r.edited {
		i, blank := c.presenceTest()
		replaced := string(c.of.Operators[i].Op)
		m.changes = append(m.changes, c.site.set(replaced, nil), c.site.set(string(audience.OpBlank), blank))
		step := fmt.Sprintf("blank: %t in place of %s", blank, replaced)
		if c.sides != nil && len(c.of.Operators) == 1 {
			step = fmt.Sprintf("%s: {blank: %t}", c.site.path[len(c.site.path)-1], blank)
		}
		steps = append(steps, step)
	}
	m.advice, m.button = "write "+strings.Join(steps, " and "), "Treat empty values as not set"
	return true
}
