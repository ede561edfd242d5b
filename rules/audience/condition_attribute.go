package audience

// AttributeRef compares the attribute that Path names. Without operators it stands for the
// attribute's value.
type AttributeRef struct{ Comparison }

func attributeKind() kind {
	return kind{
		words:    []describedWord{{"attribute", "An attribute of the user, defined in its own document."}},
		examples: []string{"{attribute: views, gte: 2}"},
		read: func(p *parser, word parserField, m parserMapping) Condition {
			c := Comparison{Place: m.Place, Path: p.variableName(word.value, "attribute")}
			p.operatorsOf(&c, m, operandScope{what: "attribute " + ClipWord(c.Path), value: operandAny}, word.name)
			return &AttributeRef{c}
		},
		schema: schemaValueAt,
	}
}

// Label names the attribute.
func (c *AttributeRef) Label() string { return "attribute " + c.Path }

// Inner returns nil: a reference is a leaf.
func (c *AttributeRef) Inner() []Condition { return nil }

// Events returns nil: the attribute's definition selects the events.
func (c *AttributeRef) Events() []*Match { return nil }

func (c *AttributeRef) canonical(f canonicalForm) string { return f.value("attribute", &c.Comparison) }

func (c *AttributeRef) lint(l *linter) analysis {
	l.operators(c.Operators)
	ever := l.leaf(c, c.compared())
	t := analysis{ever: ever, noHistory: always(false), noSession: ever}
	if initial, known := l.initialValue(c.Path); known {
		t.noHistory = l.test(&c.Comparison).of(initial)
	}
	return t
}

func (c *AttributeRef) compared() variable {
	return variable{name: "attribute " + c.Path, compare: &c.Comparison}
}

// attribute returns an attribute's value, or nil if it is not among the definitions.
func (l *linter) attribute(name string) *Value {
	if d := l.byKey[AttributeKey(name)]; d != nil {
		v, _ := d.When.(*Value)
		return v
	}
	return nil
}

// initialValue returns an attribute's value for a user without history, if that is evident.
func (l *linter) initialValue(name string) (initial any, known bool) {
	v := l.attribute(name)
	if v == nil || v.Keep > 0 || PerOf(v.Of) != nil {
		return nil, false
	}
	switch of := v.Of.(type) {
	case *Count:
		return float64(0), true
	case *Aggregate:
		return of.Kind.ofNone(), true
	case *Trait, *ContextProperty, *SessionProperty:
		return nil, true
	}
	return nil, false
}
