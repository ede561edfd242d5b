package audience

// ContextProperty compares a path of the latest event's context.
type ContextProperty struct{ Comparison }

func contextKind() kind {
	return kind{
		words:    []describedWord{{"context", "A path of the latest event's context; false before the first event."}},
		examples: []string{"{context: device.type, eq: mobile}"},
		read: func(p *parser, word parserField, m parserMapping) Condition {
			return &ContextProperty{p.valueAt(word, m)}
		},
		schema: schemaValueAt,
	}
}

// Label names the path.
func (c *ContextProperty) Label() string { return "context " + c.Path }

// Inner returns nil: a context condition is a leaf.
func (c *ContextProperty) Inner() []Condition { return nil }

// Events returns nil: the condition reads the latest event, whatever its name.
func (c *ContextProperty) Events() []*Match { return nil }

func (c *ContextProperty) canonical(f canonicalForm) string { return f.value("context", &c.Comparison) }

func (c *ContextProperty) lint(l *linter) analysis {
	l.position(c.Place, c.Path)
	l.operators(c.Operators)
	l.userIDPresence("context field", &c.Comparison)
	l.versionPath(&c.Comparison)
	ever := l.leaf(c, c.compared())
	return analysis{ever: ever, noHistory: always(false), noSession: ever}
}

func (c *ContextProperty) compared() variable {
	return variable{"context " + c.Path, anyDomain, &c.Comparison, true}
}
