package audience

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
)

// GroupKind is how a [Group] joins its members.
type GroupKind uint8

// The kinds of group.
const (
	All GroupKind = iota
	Any
	None
)

// String returns the word of the kind.
func (k GroupKind) String() string { return [...]string{"all", "any", "none"}[k] }

// Group is all, any or none of its members.
type Group struct {
	Place
	Kind GroupKind
	Of   []Condition
}

// Not is true while its member is false.
type Not struct {
	Place
	Of Condition
}

// AtLeast is true while at least N of its members are.
type AtLeast struct {
	Place
	N  int
	Of []Condition
}

func groupKind() kind {
	return kind{
		words: []describedWord{{"all", "True while all of the conditions are true."}, {"any", "True while at least one of the conditions is true."}, {"none", "True while none of the conditions is true."}},
		examples: []string{
			"{all: [{event: Product Added}, {trait: plan, eq: free}]}", "{any: [{event: Product Added}, {event: Order Completed}]}",
			"{none: [{event: Order Completed, within: lifetime}]}",
		},
		read: func(p *parser, word parserField, m parserMapping) Condition {
			p.only(m, word.name, []string{word.name})
			of := p.conditionList(word.value, word.name)
			return &Group{m.Place, GroupKind(slices.Index([]string{"all", "any", "none"}, word.name)), of}
		},
		schema: func(word string) schema { return schemaMapping("", schema{word: schemaRef("conditions")}, word) },
	}
}

func notKind() kind {
	return kind{
		words:    []describedWord{{"not", "True while the condition is false."}},
		examples: []string{"{not: {event: Order Completed, within: 7d}}"},
		read: func(p *parser, word parserField, m parserMapping) Condition {
			p.only(m, "not", []string{"not"})
			return &Not{m.Place, p.condition(word.value)}
		},
		schema: func(word string) schema { return schemaMapping("", schema{word: schemaRef("condition")}, word) },
	}
}

func atLeastKind() kind {
	return kind{
		words:    []describedWord{{"at_least", "True while at least n of the conditions are true."}},
		examples: []string{"{at_least: {n: 2, of: [{event: Cart Viewed}, {event: Product Viewed}, {trait: plan, eq: free}]}}"},
		read:     readAtLeast,
		schema: func(word string) schema {
			number := schema{"type": "integer", "minimum": 1, "maximum": ConditionsMax}
			inner := schemaMapping("", schema{"n": number, "of": schemaRef("conditions")}, "n", "of")
			return schemaMapping("", schema{word: inner}, word)
		},
	}
}

func readAtLeast(p *parser, word parserField, m parserMapping) Condition {
	p.only(m, "at_least", []string{"at_least"})
	inner, ok := p.mappingOf(word.value, "at_least", "n", "of")
	if !ok || !p.needs(inner, "at_least", "n", "of") {
		return nil
	}
	c := &AtLeast{Place: m.Place}
	members := inner.get("of")
	c.Of = p.conditionList(members, "of")
	c.N = p.whole(inner.get("n"), "n of at_least", 1, max(1, len(members.items)))
	return c
}

// Label returns the group's word.
func (c *Group) Label() string { return c.Kind.String() }

// Label returns "not" and the member's label.
func (c *Not) Label() string { return "not " + c.Of.Label() }

// Label returns "at least" and the number.
func (c *AtLeast) Label() string { return "at least " + strconv.Itoa(c.N) }

// Needs returns "": only leaves have a comparison.
func (c *Group) Needs() string { return "" }

// Needs returns "": only leaves have a comparison.
func (c *Not) Needs() string { return "" }

// Needs returns "": only leaves have a comparison.
func (c *AtLeast) Needs() string { return "" }

// Inner returns the members.
func (c *Group) Inner() []Condition { return c.Of }

// Events returns nil: only leaves select events.
func (c *Group) Events() []*Match { return nil }

// Inner returns the member.
func (c *Not) Inner() []Condition { return []Condition{c.Of} }

// Events returns nil: only leaves select events.
func (c *Not) Events() []*Match { return nil }

// Inner returns the members.
func (c *AtLeast) Inner() []Condition { return c.Of }

// Events returns nil: only leaves select events.
func (c *AtLeast) Events() []*Match { return nil }

// canonical returns the group. As an identity, a group of one is its member,
// and for none its opposite.
func (c *Group) canonical(f canonicalForm) string {
	members := f.members(c.Of)
	if f.identity {
		// Duplicate members are redundant here, unlike in at_least.
		members = slices.Compact(members)
		if len(members) == 1 && c.Kind == None {
			return f.not(c.Of[0])
		}
		if len(members) == 1 {
			return members[0]
		}
	}
	return canonicalObject{{c.Kind.String(), canonicalArray(members)}}.text()
}

func (c *Not) canonical(f canonicalForm) string { return f.not(c.Of) }

func (c *AtLeast) canonical(f canonicalForm) string {
	of := canonicalObject{{"n", canonicalText(c.N)}, {"of", canonicalArray(f.members(c.Of))}}
	return canonicalObject{{"at_least", of.text()}}.text()
}

// not returns the opposite of c. As an identity, two opposites cancel.
func (f canonicalForm) not(c Condition) string {
	const begin, end = `{"not":`, "}"
	of := c.canonical(f)
	if f.identity && strings.HasPrefix(of, begin) {
		return of[len(begin) : len(of)-len(end)]
	}
	return begin + of + end
}

func (c *Group) lint(l *linter) analysis {
	if c.Kind == None {
		return l.negating(func() analysis { return c.analyzeAny(l) }).opposite()
	}
	if c.Kind == Any {
		return c.analyzeAny(l)
	}
	t := combine(l.analyzeAll(c.Of), len(c.Of))
	l.sharedTraitList(c.Of)
	switch a, b, how := l.findConflict(literals(c, nil)); {
	case !t.ever.holds:
	case how == contradictory:
		l.report(a.of.At(), fmt.Sprintf("this contradicts the condition at %s: they are never true together", b.of.At()), "remove one of them, or combine them with any:")
		t.ever.holds = false
	case how == onlyInLists:
		l.note(a.of.At(), fmt.Sprintf("this and the condition at %s can both be true only for a list with a matching member for each", b.of.At()), "if the value is not a list, use in: [...] instead, or combine them with any:")
	}
	return t
}

// analyzeAny analyses an any or none group.
func (c *Group) analyzeAny(l *linter) analysis {
	t := combine(l.analyzeAll(c.Of), 1)
	if a, b, how := l.findConflict(negatedLiterals(c.Of)); t.ever.fails && how == contradictory {
		l.report(a.of.At(), fmt.Sprintf("either this or the condition at %s is always true", b.of.At()), "remove both: together they have no effect")
		t.ever.fails = false
	}
	return t
}

func (c *Not) lint(l *linter) analysis {
	return l.negating(func() analysis { return l.analyze(c.Of) }).opposite()
}

func (c *AtLeast) lint(l *linter) analysis { return combine(l.analyzeAll(c.Of), c.N) }
