package audience

import (
	"fmt"
	"slices"
	"strings"
)

// CanonicalCondition returns a condition's identity. Conditions with equal identities count the same events
// and have the same result, for every user and log.
//
// The identity ignores the order of a group's members, of where's properties and of value lists; the spelling
// of durations, numbers, times and defaults; and the names of sequence steps. Conditions with different
// identities may still be equivalent.
func CanonicalCondition(c Condition) string {
	return c.canonical(canonicalForm{identity: true})
}

// CanonicalMatch returns the identity of an event filter, as [CanonicalCondition] does for a condition. A
// match in a sequence may refer to steps by name; such identities are comparable only within that sequence.
func CanonicalMatch(m *Match) string {
	return canonicalForm{identity: true}.match(m).text()
}

// canonicalForm writes conditions as JSON that [Parse] accepts. With identity set, it also normalizes
// differences that do not affect the meaning.
type canonicalForm struct {
	identity bool
	// steps maps the names of a sequence's steps to their numbers.
	steps map[string]int
}

func (f canonicalForm) members(of []Condition) []string {
	return f.sorted(canonicalList(of, func(c Condition) string { return c.canonical(f) }))
}

// sorted sorts texts whose order is irrelevant, if f writes an identity.
func (f canonicalForm) sorted(texts []string) []string {
	if f.identity {
		slices.Sort(texts)
	}
	return texts
}

// ref returns a reference; as an identity it names the step by number.
func (f canonicalForm) ref(ref string) string {
	step, path, _ := strings.Cut(ref, ".")
	if n, ok := f.steps[step]; ok && f.identity {
		return fmt.Sprintf("#%d.%s", n, path)
	}
	return ref
}

// value returns a condition that compares the value at a path.
func (f canonicalForm) value(word string, c *Comparison) string {
	out := f.operators(c.Operators, canonicalObject{{word, canonicalText(c.Path)}})
	canonicalSet(&out, "ci", c.IgnoreCase)
	return out.text()
}
