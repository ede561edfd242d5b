package audience

import "slices"

// Changed is true for Within after a trait has changed from a value that satisfies From to one that satisfies To,
// unless the change is undone. Both comparisons have the trait's path.
type Changed struct {
	Place
	Path     string
	From, To Comparison
	Within   Millis
}

func changedKind() kind {
	return kind{
		words:    []describedWord{{"changed", "True for some time after a trait has changed, optionally from or to certain values."}},
		examples: []string{"{changed: plan, from: [pro, team], to: free, within: 1d}"},
		read:     readChanged,
		schema: func(word string) schema {
			side := schemaComparison(operandScope{value: operandFixed})
			return schemaMapping("", schema{word: schemaRef("path"), "from": side, "to": side, "within": schemaRef("duration")}, word, "within")
		},
	}
}

func readChanged(p *parser, word parserField, m parserMapping) Condition {
	p.only(m, "a changed condition", []string{"changed", "from", "to", "within"})
	c := &Changed{Place: m.Place, Path: p.path(word.value, "changed")}
	c.From = p.changedSide(m, "from", c.Path)
	c.To = p.changedSide(m, "to", c.Path)
	if m.get("within") == nil {
		p.report(m.Place, `changed lacks "within"`, "say how long it stays true after the change, such as within: 1d")
		return nil
	}
	c.Within = p.duration(m.get("within"), "within")
	return c
}

// changedSide reads from or to. Without it, any value that exists will do.
func (p *parser) changedSide(m parserMapping, key, path string) Comparison {
	n := m.get(key)
	if n == nil {
		return Comparison{Place: m.Place, Path: path, Operators: []Operator{{Place: m.Place, Op: OpExists, Operand: true}}}
	}
	c := p.comparisonOf(n, operandScope{what: `"` + key + `"`, value: operandFixed})
	c.Path = path
	return c
}

// Label names the trait and the window.
func (c *Changed) Label() string { return "changed " + c.Path + " within " + c.Within.String() }

// Needs describes the values before and after the change.
func (c *Changed) Needs() string {
	return "a change" + changedSideText("from", &c.From) + changedSideText("to", &c.To)
}

// changedSideText describes from or to, unless it is the default. A bare value or list is written bare.
func changedSideText(key string, c *Comparison) string {
	if len(c.Operators) == 1 {
		o := c.Operators[0]
		op, one := o.Op.plain(len(o.Values()))
		switch {
		case op == OpExists && o.Operand == true:
			return ""
		case op == OpExists:
			return " " + key + " no value"
		case op == OpBlank && o.Operand == true:
			return " " + key + " a blank value"
		case op == OpBlank:
			return " " + key + " a value that is not blank"
		case op == OpEq && one:
			return " " + key + " " + OperandText(o.Values()[0])
		case op == OpEq, op == OpIn:
			return " " + key + " " + OperandText(o.Operand)
		}
	}
	return " " + key + " a value " + c.Needs()
}

// Inner returns nil: a changed condition is a leaf.
func (c *Changed) Inner() []Condition { return nil }

// Events returns nil: a changed condition reads no events.
func (c *Changed) Events() []*Match { return nil }

func (c *Changed) canonical(f canonicalForm) string {
	return canonicalObject{
		{"changed", canonicalText(c.Path)},
		{"from", f.comparison(&c.From)},
		{"to", f.comparison(&c.To)},
		{"within", canonicalText(c.Within)},
	}.text()
}

func (c *Changed) lint(l *linter) analysis {
	l.position(c.Place, c.Path)
	fromPossible := l.changedSide("from", &c.From)
	toPossible := l.changedSide("to", &c.To)
	ever := outcomes{holds: fromPossible && toPossible, fails: true}
	if c.requiresOneValue() {
		l.report(c.To.Place, "never true: from and to allow only the same value, and repeating a value is no change", "remove from, or name the earlier value there")
		ever.holds = false
	}
	return analysis{ever: ever, noHistory: always(false), noSession: ever}
}

// changedSide lints from or to, and reports whether any value satisfies it.
func (l *linter) changedSide(key string, c *Comparison) (possible bool) {
	before := len(l.found)
	l.operators(c.Operators)
	l.versionPath(c)
	possible = l.outcomesOf(variable{compare: c}).holds
	if !possible && !warned(l.found[before:]) {
		l.report(c.Place, "never true: no value satisfies all operators of "+key, "remove one of the operators")
	}
	return possible
}

// CanRecur reports whether one matching change can directly follow another, so that the condition stays true
// through both. It assumes that a bare value in from or to is the trait's whole value.
func (c *Changed) CanRecur(meaning Meaning) bool {
	if namesOneValue(&c.From) || namesOneValue(&c.To) {
		return false
	}
	l := linter{meaning: meaning}
	from, to := l.test(&c.From), l.test(&c.To)
	return slices.ContainsFunc(samplesOf(anyDomain, &c.From, &c.To), func(x any) bool { return from.of(x).holds && to.of(x).holds })
}

// namesOneValue reports whether a comparison requires one value, or a missing one.
func namesOneValue(c *Comparison) bool {
	return slices.ContainsFunc(c.Operators, func(o Operator) bool {
		op, _ := o.Op.plain(len(o.Values()))
		return op == OpEq || (op == OpExists && o.Operand == false)
	})
}

// requiresOneValue reports whether from and to are the same bare value, or both require a missing one.
func (c *Changed) requiresOneValue() bool {
	identity := canonicalForm{identity: true}
	return len(c.To.Operators) == 1 && namesOneValue(&c.To) && identity.comparison(&c.From) == identity.comparison(&c.To)
}
