package celfunc

import (
	"cmp"
	"errors"

	"github.com/usher-audiences/usher/rules/audience"
)

// The work of compiling an ordinary expression is proportional to its text, which the size of a request bounds. A
// budget counts only the work that grows faster, so any number of ordinary expressions fit.
const (
	budgetMax = 500_000

	freeLevels, freeOpenMaps, freeOperations = 8, 2, 100
)

// ErrBudget is the error of the expression that exhausts a [Budget].
var ErrBudget = errors.New("the expressions up to here are too long or too deeply nested to compile in one request")

// cost estimates the type checker's work beyond that of an ordinary expression.
func (s *shape) cost() int {
	levels := max(0, min(s.levels, depthMax)-freeLevels)
	doublings := max(0, min(s.openMaps, openMapsMax)-freeOpenMaps)
	operations := max(0, s.operations-freeOperations)
	perNode := (1+levels*levels/2)<<doublings - 1
	return s.nodes*perNode + operations*operations/10
}

// Budget bounds the work of compiling the expressions of one request. The zero value is unused.
type Budget struct {
	spent  int
	shapes map[string]*shape
}

// Exhausted reports whether the budget has been exceeded.
func (b *Budget) Exhausted() bool { return b.spent > budgetMax }

// Formula charges an expression that is compiled at each use. The error is that of [CheckLimits], or [ErrBudget].
func (b *Budget) Formula(text string) error {
	if b.Exhausted() {
		return ErrBudget
	}
	if b.shapes == nil {
		b.shapes = make(map[string]*shape)
	}
	s := b.shapes[text]
	if s == nil {
		s = measure(text)
		b.shapes[text] = s
	}
	b.spent += s.cost()
	if err := s.check(); err != nil || !b.Exhausted() {
		return err
	}
	return ErrBudget
}

// Where charges the expression of a match. Matches with the same text share one compilation.
func (b *Budget) Where(m *audience.Match) audience.Diagnostics {
	at := cmp.Or(m.CELAt, m.Place)
	if s := b.shapes[m.CEL]; s != nil && !b.Exhausted() {
		return refusal(at, s.check())
	}
	return refusal(at, b.Formula(m.CEL))
}

// Definitions charges all expressions of some definitions, and reports the refused ones until the budget is exhausted.
func (b *Budget) Definitions(defs []*audience.Definition) (found audience.Diagnostics) {
	eachExpression(defs, func(text string, at audience.Place, match *audience.Match) {
		switch {
		case b.Exhausted() && found != nil:
		case match != nil:
			found = append(found, b.Where(match)...)
		default:
			found = append(found, refusal(at, b.Formula(text))...)
		}
	})
	return found
}

// BeyondLimits reports the expressions of some definitions that [CheckLimits] refuses.
func BeyondLimits(defs []*audience.Definition) (found audience.Diagnostics) {
	within := make(map[string]bool)
	eachExpression(defs, func(text string, at audience.Place, _ *audience.Match) {
		if !within[text] {
			err := CheckLimits(text)
			within[text] = err == nil
			found = append(found, refusal(at, err)...)
		}
	})
	return found
}

// eachExpression visits the expressions of some definitions. match is nil for a formula.
func eachExpression(defs []*audience.Definition, visit func(text string, at audience.Place, match *audience.Match)) {
	for _, d := range defs {
		audience.Walk(&audience.Group{Of: d.Roots()}, func(c audience.Condition) {
			for _, m := range c.Events() {
				visit(m.CEL, cmp.Or(m.CELAt, m.Place), m)
			}
			switch c := c.(type) {
			case *audience.Aggregate:
				visit(c.Formula, cmp.Or(c.FormulaAt, c.Place), nil)
			case *audience.Formula:
				visit(c.Formula, c.Place, nil)
			case *audience.Value:
				visit(c.Formula, c.Place, nil)
			}
		})
	}
}

func refusal(at audience.Place, err error) audience.Diagnostics {
	if err == nil {
		return nil
	}
	remedy := "simplify it; a stored definition with such an expression runs, and can be applied only unchanged"
	if errors.Is(err, ErrBudget) {
		remedy = "simplify them, or apply fewer of them at a time"
	}
	return audience.Diagnostics{{Place: at, Message: err.Error(), Remedy: remedy}}
}
