package audience

// Trait compares a trait of the user.
type Trait struct{ Comparison }

func traitKind() kind {
	return kind{
		words:    []describedWord{{"trait", "A trait of the user."}},
		examples: []string{"{trait: plan, in: [free, trial]}"},
		read: func(p *parser, word parserField, m parserMapping) Condition {
			return &Trait{p.valueAt(word, m)}
		},
		schema: schemaValueAt,
	}
}

// valueAt reads the path and operators of a trait or context condition.
func (p *parser) valueAt(word parserField, m parserMapping) Comparison {
	c := Comparison{Place: m.Place, Path: p.path(word.value, word.name)}
	scope := operandScope{what: word.name + " " + ClipWord(c.Path), value: operandAny}
	p.operatorsOf(&c, m, scope, word.name)
	return c
}

// schemaValueAt requires a path and at least one operator.
func schemaValueAt(word string) schema {
	m := schemaMapping("", schemaOperators(operandScope{value: operandAny}, schema{word: schemaRef("path")}), word)
	m["minProperties"] = 2
	return m
}

// Label names the trait.
func (c *Trait) Label() string { return "trait " + c.Path }

// Inner returns nil: a trait condition is a leaf.
func (c *Trait) Inner() []Condition { return nil }

// Events returns nil: a trait condition reads no events.
func (c *Trait) Events() []*Match { return nil }

func (c *Trait) canonical(f canonicalForm) string { return f.value("trait", &c.Comparison) }

func (c *Trait) lint(l *linter) analysis {
	l.position(c.Place, c.Path)
	l.operators(c.Operators)
	l.versionPath(&c.Comparison)
	l.userIDPresence("trait", &c.Comparison)
	ever := l.leaf(c, c.compared())
	return analysis{ever: ever, noHistory: l.test(&c.Comparison).of(nil), noSession: ever}
}

func (c *Trait) compared() variable {
	return variable{name: "trait " + c.Path, compare: &c.Comparison}
}
