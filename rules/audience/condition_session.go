package audience

import "fmt"

// SessionProperty compares a property of the open session.
type SessionProperty struct{ Comparison }

func sessionKind() kind {
	return kind{
		words: []describedWord{{"session", "A property of the open session; false while none is open."}},
		examples: []string{
			"{session: pages, gte: 3}", "{session: duration, gte: 5m}", "{session: campaign.source, eq: newsletter}",
		},
		read:   readSession,
		schema: schemaSession,
	}
}

// SessionProperties returns the valid values of session:.
func SessionProperties() []string {
	return []string{
		"events", "pages", "duration", "age", "idle", "number", "id", "entry.page", "entry.referrer",
		"campaign.source", "campaign.medium", "campaign.name", "campaign.term", "campaign.content", "device.type",
	}
}

// sessionOperand is the type of a session's property.
func sessionOperand(name string) operandType {
	switch name {
	case "duration", "age", "idle":
		return operandDuration
	case "events", "pages", "number":
		return operandNumber
	}
	return operandFixed
}

// IsDuration reports whether the property is a span of time, and its operands
// are [Millis].
func (c *SessionProperty) IsDuration() bool { return sessionOperand(c.Path) == operandDuration }

func readSession(p *parser, word parserField, m parserMapping) Condition {
	name, ok := p.word(word.value, "session property", SessionProperties()...)
	if !ok {
		return nil
	}
	c := Comparison{Place: m.Place, Path: name}
	p.operatorsOf(&c, m, operandScope{what: "session " + name, value: sessionOperand(name), text: true}, "session")
	return &SessionProperty{c}
}

// Label names the property.
func (c *SessionProperty) Label() string { return "session " + c.Path }

// Inner returns nil: a session condition is a leaf.
func (c *SessionProperty) Inner() []Condition { return nil }

// Events returns nil: any activity makes a session.
func (c *SessionProperty) Events() []*Match { return nil }

func (c *SessionProperty) canonical(f canonicalForm) string { return f.value("session", &c.Comparison) }

func (c *SessionProperty) lint(l *linter) analysis {
	l.operators(c.Operators)
	c.lintIdle(l)
	return analysis{ever: l.leaf(c, c.compared()), noHistory: always(false), noSession: always(false)}
}

// lintIdle warns about an idle time that no session reaches.
func (c *SessionProperty) lintIdle(l *linter) {
	if c.Path != "idle" {
		return
	}
	for _, o := range c.Operators {
		for _, v := range o.Values() {
			if d, ok := v.(Millis); ok && d >= l.idle {
				l.report(o.Place, fmt.Sprintf("a session ends after %s without activity, so idle never reaches %s", l.idle, d), "")
			}
		}
	}
}

func (c *SessionProperty) compared() variable {
	v := variable{"session " + c.Path, textDomain, &c.Comparison, true}
	switch {
	case c.Path == "pages", c.IsDuration():
		v.domain = countDomain
	case sessionOperand(c.Path) == operandNumber:
		v.domain = ordinalDomain
	}
	return v
}

// schemaSession has different operators for different properties.
func schemaSession(word string) schema {
	byType := map[operandType][]string{}
	for _, name := range SessionProperties() {
		byType[sessionOperand(name)] = append(byType[sessionOperand(name)], name)
	}
	var of []any
	for _, value := range []operandType{operandNumber, operandDuration, operandFixed} {
		of = append(of, schemaMapping("", schemaOperators(operandScope{value: value, text: true}, schema{word: schemaWord(byType[value])}), word))
	}
	return schemaAnyOf(of...)
}
