package audience

import "slices"

// literal is a condition that must be true, or false if negated, for an all group to be true.
type literal struct {
	of      Condition
	text    string
	negated bool
	// Precomputed by [linter.prepare], since each literal is compared with every other.
	value   *variable // the compared value, if there is exactly one
	test    valueTest // of the value
	samples []any     // likewise
	match   string    // a count's canonical event filter
}

// prepare precomputes each literal's value, test, samples and match.
func (l *linter) prepare(literals []literal) {
	for i := range literals {
		lit := &literals[i]
		if c, ok := lit.of.(*Count); ok {
			lit.match = CanonicalMatch(&c.Match)
		}
		if one, ok := lit.of.(comparingLeaf); ok {
			v := one.compared()
			lit.value = &v
			lit.test, lit.samples = l.test(lit.value.compare), samplesOf(lit.value.domain, lit.value.compare)
		}
	}
}

// literals flattens a condition into literals, and appends them to out.
func literals(c Condition, out []literal) []literal {
	switch c := c.(type) {
	case *Group:
		for _, of := range c.Of {
			switch c.Kind {
			case All:
				out = literals(of, out)
			case None:
				out = append(out, literal{of: of, text: CanonicalCondition(of), negated: true})
			}
		}
		if c.Kind != Any {
			return out
		}
	case *Not:
		return append(out, literal{of: c.Of, text: CanonicalCondition(c.Of), negated: true})
	case *Membership:
		member := *c
		member.NotMember = false
		return append(out, literal{of: c, text: CanonicalCondition(&member), negated: c.NotMember})
	case *User:
		return append(out, literal{of: c, text: CanonicalCondition(&User{Known: true}), negated: !c.Known})
	}
	return append(out, literal{of: c, text: CanonicalCondition(c)})
}

// negatedLiterals returns the literals that must all hold for none of the conditions to be true.
func negatedLiterals(of []Condition) []literal {
	var out []literal
	for _, c := range of {
		if g, group := c.(*Group); group && g.Kind != Any && len(g.Of) > 1 {
			continue // not(all) does not imply that every member is false
		}
		for _, a := range literals(c, nil) {
			a.negated = !a.negated
			out = append(out, a)
		}
	}
	return out
}

// compatibility says whether two literals can be true together.
type compatibility uint8

const (
	compatible  compatibility = iota
	onlyInLists               // only for a list with a matching member for each
	contradictory
)

// findConflict returns two contradictory literals, or else two that only a list can satisfy together.
func (l *linter) findConflict(literals []literal) (a, b literal, how compatibility) {
	if len(literals) < 2 {
		return a, b, how
	}
	l.prepare(literals)
	for i := range literals {
		for k := range i {
			if found := l.compatibility(&literals[i], &literals[k]); found > how {
				a, b = literals[i], literals[k]
				how = found
			}
			if how == contradictory {
				return a, b, how
			}
		}
	}
	return a, b, how
}

func (l *linter) compatibility(a, b *literal) compatibility {
	switch {
	case a.text == b.text && a.negated != b.negated, l.nestedCountsConflict(a, b), l.nestedCountsConflict(b, a):
		return contradictory
	case a.value == nil || b.value == nil || a.value.name != b.value.name:
		return compatible
	case a.value.mayBeAbsent && a.negated && b.negated:
		return compatible // both conditions are false without a session or event
	}
	mayBe := func(value any) bool { return a.wanted(a.test.of(value)) && b.wanted(b.test.of(value)) }
	if slices.ContainsFunc(a.samples, mayBe) || slices.ContainsFunc(b.samples, mayBe) {
		return compatible
	}
	samples := samplesOf(a.value.domain, a.value.compare, b.value.compare)
	if slices.ContainsFunc(samples, mayBe) { // a value between their operands satisfies both
		return compatible
	}
	if a.value.domain != anyDomain {
		return contradictory
	}
	// Each literal needs only one matching member, and negations are easier to satisfy with fewer members. So
	// lists of two are sufficient.
	for i, one := range samples {
		for _, other := range samples[:i] {
			if mayBe([]any{one, other}) {
				return onlyInLists
			}
		}
	}
	return contradictory
}

// wanted reports whether the outcomes include the result that the literal requires.
func (a *literal) wanted(t outcomes) bool {
	if a.negated {
		return t.fails
	}
	return t.holds
}
