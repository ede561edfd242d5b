package rules

import (
	"strings"

	"cel.dev/cel-go/cel"
	"cel.dev/cel-go/common/types"

	"github.com/usher-audiences/usher/rules/audience"
)

// draftFormula compiles a formula condition as the comparison of an inline attribute with true.
func (c *compiler) draftFormula(d *draft, cond *audience.Formula) {
	c.withValues()
	x := c.formulaExpression(&cond.Value)
	if x.output != nil && x.output.Kind() != types.BoolKind && x.output.Kind() != types.DynKind {
		c.refuse(cond.Place, "formula: a condition must be true or false, but this has type %s; compare it, as in cart > 100.0", cel.FormatCELType(x.output))
	}
	isTrue := &audience.Comparison{Operators: []audience.Operator{{Op: audience.OpEq, Operand: true}}}
	d.leaf = &attributeLeaf{&attribute{value: x, inline: true}, c.comparison(isTrue)}
}

// variables returns the values of a formula's inputs, by name.
func (e *Evaluator) variables(x *expression) map[string]any {
	values := make(map[string]any, len(x.inputs))
	for _, a := range x.inputs {
		values[a.name] = e.compute(a.value, false).value
	}
	return values
}

// failure says why a formula fails, or returns "".
func (e *Evaluator) failure(x *expression) string {
	values := e.variables(x)
	_, _, err := x.program.Eval(values)
	if err == nil {
		return ""
	}
	reasons := []string{err.Error()}
	if strings.HasPrefix(err.Error(), "no such overload") {
		reasons[0] = "an operand does not fit"
	}
	for _, a := range x.inputs {
		switch values[a.name].(type) {
		case nil:
			reasons = append(reasons, a.name+" is not set")
		case string:
			reasons = append(reasons, a.name+" is text")
		}
	}
	return "the formula fails: " + strings.Join(reasons, ", ")
}
