package audience

import (
	"fmt"
	"slices"
	"strings"
)

// condition reads one condition and counts it.
func (p *parser) condition(n *parserNode) Condition {
	m, ok := p.mapping(n, "a condition")
	if !ok || !p.countCondition(n.Place) {
		return nil
	}
	word, ok := p.conditionWord(m)
	if !ok {
		return nil
	}
	return p.kinds[word.name].read(p, word, m)
}

// countCondition counts a condition, and reports whether it is within the limit.
func (p *parser) countCondition(at Place) bool {
	p.conditions++
	if p.conditions == ConditionsMax+1 {
		p.report(at, fmt.Sprintf("more than %d conditions in one audience", ConditionsMax), "split it into several audiences and refer to them with audience:")
	}
	return p.conditions <= ConditionsMax
}

func (p *parser) conditionList(n *parserNode, what string) []Condition {
	var of []Condition
	for _, item := range p.list(n, what) {
		if c := p.condition(item); c != nil {
			of = append(of, c)
		}
	}
	return of
}

// kindsByWord returns the kind that each condition word begins.
func kindsByWord() map[string]kind {
	out := make(map[string]kind)
	for _, k := range kinds() {
		for _, w := range k.words {
			out[w.word] = k
		}
	}
	return out
}

// conditionWord returns the one condition word of m.
func (p *parser) conditionWord(m parserMapping) (parserField, bool) {
	var found []parserField
	for _, f := range m.fields {
		if _, known := p.kinds[f.name]; known {
			found = append(found, f)
		}
	}
	switch len(found) {
	case 1:
		return found[0], true
	case 0:
		p.noConditionWord(m)
		return parserField{}, false
	}
	remedy := "use one condition keyword per mapping: combine them with all: or any:"
	if op := operatorFor(found[1].name); op != "" && found[0].name == "trait" { // min and max are also aggregates
		remedy = fmt.Sprintf("to compare the trait, write %s instead of %s", op, found[1].name)
	}
	p.report(found[1].Place, fmt.Sprintf("two conditions in one mapping: %q and %q", found[0].name, found[1].name), remedy)
	return parserField{}, false
}

// noConditionWord reports that nothing in m says which condition it is.
func (p *parser) noConditionWord(m parserMapping) {
	if len(m.fields) == 0 {
		p.report(m.Place, "the condition is empty", "add a condition keyword, such as event: or trait:")
		return
	}
	words := conditionWords()
	if i := slices.IndexFunc(m.fields, func(f parserField) bool { return NearestWord(f.name, words) != "" }); i >= 0 {
		p.unknown(m.fields[i].Place, "condition keyword", m.fields[i].name, words)
		return
	}
	p.report(m.Place, "the mapping has no condition keyword", "write one of "+strings.Join(words, ", "))
}
