package rules

import (
	"cmp"

	"github.com/usher-audiences/usher/internal/wire/celfunc"
	"github.com/usher-audiences/usher/rules/audience"
)

// costlyExpressions reports the expressions that are beyond the limits of [celfunc.CheckLimits]. [Parse] refuses them.
// A stored one may be older than the limits, so [Compile] takes it, and [Judge] warns.
func costlyExpressions(defs []*audience.Definition) (found audience.Diagnostics) {
	within := make(map[string]bool)
	check := func(text string, at audience.Place) {
		if within[text] {
			return
		}
		err := celfunc.CheckLimits(text)
		within[text] = err == nil
		if err != nil {
			found = append(found, costlyExpression(at, err))
		}
	}
	for _, d := range defs {
		audience.Walk(&audience.Group{Of: d.Roots()}, func(c audience.Condition) {
			for _, m := range c.Events() {
				check(m.CEL, cmp.Or(m.CELAt, m.Place))
			}
			switch c := c.(type) {
			case *audience.Aggregate:
				check(c.Formula, cmp.Or(c.FormulaAt, c.Place))
			case *audience.Formula:
				check(c.Formula, c.Place)
			case *audience.Value:
				check(c.Formula, c.Place)
			}
		})
	}
	return found
}

func costlyExpression(at audience.Place, err error) audience.Diagnostic {
	return audience.Diagnostic{Place: at, Message: err.Error(), Remedy: "simplify it; such an expression runs if it is stored, but cannot be applied"}
}
