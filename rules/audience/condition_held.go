package audience

// Held is true while its member has been true without a break for at least
// For.
type Held struct {
	Place
	Of  Condition
	For Millis
}

func heldKind() kind {
	return kind{
		words:    []describedWord{{"held", "True while the condition has been continuously true for at least the given time."}},
		examples: []string{"{held: {trait: plan, eq: trial}, for: 14d}"},
		read:     readHeld,
		schema: func(word string) schema {
			return schemaMapping("", schema{word: schemaRef("condition"), "for": schemaRef("duration")}, word, "for")
		},
	}
}

func readHeld(p *parser, word parserField, m parserMapping) Condition {
	p.only(m, "held", []string{"held", "for"})
	if !p.needs(m, "held", "for") {
		return nil
	}
	c := &Held{Place: m.Place, Of: p.condition(word.value)}
	c.For = p.duration(m.get("for"), "for")
	return c
}

// Label returns "held" and the inner condition's label.
func (c *Held) Label() string { return "held " + c.Of.Label() }

// Needs returns the required duration as text.
func (c *Held) Needs() string { return "for " + c.For.String() }

// Inner returns the condition that is held.
func (c *Held) Inner() []Condition { return []Condition{c.Of} }

// Events returns nil: the inner condition selects the events.
func (c *Held) Events() []*Match { return nil }

func (c *Held) canonical(f canonicalForm) string {
	return canonicalObject{{"held", c.Of.canonical(f)}, {"for", canonicalText(c.For)}}.text()
}

func (c *Held) lint(l *linter) analysis {
	t := l.analyze(c.Of)
	if span := l.lifespan(c.Of, 0); c.For >= span {
		report := l.report
		if t.noSession.holds { // holding a shorter window asks for a streak
			report = l.note
		}
		report(c.Place, outlasts("for", c.For, span), outlastsRemedy)
	}
	// It is false until the duration has passed.
	t.ever.fails = true
	t.noHistory.fails = true
	t.noSession.fails = true
	return t
}
