package rules

import "github.com/usher-audiences/usher/rules/audience"

// Judge is [audience.Judge], with values compared and CEL read as this package
// does when it evaluates.
func Judge(defs []*audience.Definition, idle audience.Millis) audience.Diagnostics {
	return audience.Judge(defs, idle, &judgeMeaning{})
}

// judgeMeaning answers what a judge asks.
type judgeMeaning struct{ cel celJudge }

func (m *judgeMeaning) Test(c *audience.Comparison) func(any) bool {
	compare, err := prepareComparison(c)
	return func(x any) bool {
		v := valueOf(x)
		return err == nil && compare.holds(&v, 0)
	}
}

func (m *judgeMeaning) Expression(text string) audience.Expression {
	return m.cel.expression(text).Expression
}
