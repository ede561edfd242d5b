package audience

import (
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"
)

// Value is the definition of an attribute or a carried field: a condition without its comparison, or a
// formula over attributes. It implements [Condition] so that [Walk] reaches its source, but it is neither
// true nor false, and within a condition appears only as a named value of a [Formula], or as the id of [ModelRows].
type Value struct {
	Place
	// Of is a [*Count], [*Aggregate], [*Trait], [*ContextProperty], [*SessionProperty],
	// [*AttributeRef] or [*ModelRows]; nil for a formula.
	Of Condition
	// Keep is the greatest length of the resulting list; 0 if keep was not given.
	Keep int
	// Formula is a CEL expression whose variables are attributes and named values.
	Formula string
	// With is nil without named values: see [Value.Named]. A pointer keeps Value comparable.
	With *[]NamedValue
}

// valueSource is a kind of condition that can stand as a value.
type valueSource interface {
	// valueRules reports whether the condition has a comparison that a value cannot use, and
	// whether it accepts keep.
	valueRules() (compared, keeps bool)
}

func (c *Count) valueRules() (compared, keeps bool) {
	return len(c.Count) > 0 && c.Per == nil, c.Per != nil
}

func (c *Aggregate) valueRules() (compared, keeps bool) {
	grouped := c.Per != nil
	plainLast := c.Kind == Last && len(c.Operators) == 0
	return comparesValue(c.Operators) && !grouped, plainLast || grouped
}

func (c *Comparison) valueRules() (compared, keeps bool) { return comparesValue(c.Operators), false }

func (c *AttributeRef) valueRules() (compared, keeps bool) { return len(c.Operators) > 0, false }

// valueWords are the keys that say which value a mapping is.
func valueWords() []string {
	return []string{
		"event", "page", "screen", "type", "sum", "avg", "min", "max", "distinct", "first", "last",
		"trait", "context", "session", "attribute", "formula", "model",
	}
}

// without returns m without the named keys.
func (m parserMapping) without(names ...string) parserMapping {
	m.fields = slices.DeleteFunc(slices.Clone(m.fields), func(f parserField) bool { return slices.Contains(names, f.name) })
	return m
}

// value reads a value. It never returns nil.
func (p *parser) value(m parserMapping) *Value {
	if m.get("formula") != nil {
		return p.formula(m)
	}
	v := &Value{Place: m.Place}
	keep := m.get("keep")
	m = m.without("keep")
	m.bare = true
	word, ok := p.valueWord(m)
	if !ok {
		return v
	}
	v.Of = p.kinds[word.name].read(p, word, m)
	source, ok := v.Of.(valueSource)
	if !ok {
		return v // the reader has reported why
	}
	compared, keeps := source.valueRules()
	if compared {
		p.report(m.Place, "a value has no comparison", "remove the comparison; to compare an attribute, write {attribute: NAME, gte: 3} in when")
	}
	switch {
	case keep != nil && keeps:
		v.Keep = p.whole(keep, "keep", 1, KeepMax)
	case keep != nil:
		p.report(keep.Place, "keep does not apply to "+word.name, "use it with last or per")
	}
	return v
}

func (p *parser) valueWord(m parserMapping) (parserField, bool) {
	words := valueWords()
	if slices.ContainsFunc(m.fields, func(f parserField) bool { return slices.Contains(words, f.name) }) {
		return p.conditionWord(m)
	}
	for _, f := range m.fields {
		if _, condition := p.kinds[f.name]; !condition && NearestWord(f.name, words) != "" {
			p.unknown(f.Place, "value keyword", f.name, words)
			return parserField{}, false
		}
	}
	p.report(m.Place, "the mapping has no value keyword", "write one of "+strings.Join(words, ", "))
	return parserField{}, false
}

// Label describes the value.
func (v *Value) Label() string {
	switch {
	case v.Of == nil:
		return "formula " + strings.TrimSpace(v.Formula)
	case v.selectsRows():
		return v.Of.Label() + ", " + strings.Replace(v.Of.Needs(), "some row", "the rows", 1)
	case v.Keep > 0:
		return fmt.Sprintf("%s, keep %d", v.Of.Label(), v.Keep)
	}
	return v.Of.Label()
}

// Needs returns "": a value has no comparison.
func (v *Value) Needs() string { return "" }

// Inner returns the source, or the named values of a formula.
func (v *Value) Inner() []Condition {
	if v.Of == nil {
		return mapped(v.Named(), func(n NamedValue) Condition { return n.Value })
	}
	return []Condition{v.Of}
}

// Events returns nil: the source selects the events.
func (v *Value) Events() []*Match { return nil }

// canonical wraps an identity, so that it differs from that of any condition.
func (v *Value) canonical(f canonicalForm) string {
	if f.identity {
		return canonicalObject{{"value", v.members(f).text()}}.text()
	}
	return v.members(f).text()
}

func (v *Value) members(f canonicalForm) canonicalObject {
	if v.Of == nil {
		out := canonicalObject{{"formula", canonicalText(v.Formula)}}
		with := mapped(v.Named(), func(n NamedValue) canonicalMember { return canonicalMember{n.Name, n.Value.members(f).text()} })
		if len(with) > 0 {
			out.set("with", canonicalObject(with).text())
		}
		return out
	}
	var source map[string]json.RawMessage
	if err := json.Unmarshal([]byte(v.Of.canonical(f)), &source); err != nil {
		panic("rules: a canonical form is not a JSON object: " + err.Error())
	}
	var out canonicalObject
	for name, text := range source { // sorted when written
		out.set(name, string(text))
	}
	canonicalSet(&out, "keep", v.Keep)
	return out
}

func (v *Value) lint(l *linter) analysis {
	l.analyzeAll(v.Inner())
	return analysis{either(), either(), either()}
}

// schemaValue describes a value, with further keys beside it.
func schemaValue(beside schema) schema {
	var choices []any
	var add func(s schema)
	add = func(s schema) {
		if alternatives, ok := s["anyOf"].([]any); ok {
			for _, alternative := range alternatives {
				add(alternative.(schema))
			}
			return
		}
		properties := s["properties"].(schema)
		maps.Copy(properties, beside)
		properties["keep"] = schema{"type": "integer", "minimum": 1, "maximum": KeepMax, "description": "With last or per: a list of at most this many items."}
		delete(s, "minProperties")
		choices = append(choices, s)
	}
	byWord := kindsByWord()
	for _, word := range valueWords() {
		add(byWord[word].schema(word))
	}
	return schemaAnyOf(choices...)
}
