package audience

import "slices"

// A modifier is a key beside operators that changes the meaning of some of them. The parser records it on
// each operator that it applies to.

// modifiers returns the modifiers that fit the scope.
func (s operandScope) modifiers() []string {
	var words []string
	if s.value == operandAny || s.value == operandFixed {
		words = append(words, "version")
	}
	if s.value == operandAny {
		words = append(words, "yearly", "tz")
	}
	if slices.Contains(s.operators(), OpSome) {
		words = append(words, "count")
	}
	return words
}

// modifiers applies the modifiers of m to the operators that were read into c.
func (p *parser) modifiers(c *Comparison, m parserMapping, scope operandScope) {
	if slices.Contains(scope.modifiers(), "version") {
		p.checkVersion(c, m)
	}
	if slices.Contains(scope.modifiers(), "yearly") {
		p.yearly(c, m, scope)
	}
	if slices.Contains(scope.modifiers(), "count") {
		p.rowCount(c, m)
	}
}

// modifiers adds the operators' modifiers to out.
func (f canonicalForm) modifiers(operators []Operator, out *canonicalObject) {
	canonicalSet(out, "version", len(operators) > 0 && operators[0].Version)
	f.yearly(operators, out)
	if rows := rowsOf(operators); rows != nil && rows.Count != nil {
		out.set("count", f.operators(rows.Count, nil).text())
	}
}

// modifiers warns about operators whose modifiers are missing or do not help.
func (j *judge) modifiers(operators []Operator) {
	for _, o := range operators {
		j.textOrder(o)
	}
	j.pastAndFuture(operators)
	if rows := rowsOf(operators); rows != nil {
		j.rows(rows)
	}
}

// modifiedText describes an operator with its modifiers.
func modifiedText(o *Operator) string {
	if rows, ok := o.Operand.(*Rows); ok {
		return rows.String()
	}
	if o.Version {
		return "version " + operatorText(o)
	}
	if o.Yearly {
		return "anniversary " + operatorText(o) + o.Zone.label()
	}
	return operatorText(o) + o.Zone.label()
}
