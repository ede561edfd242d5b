package sim

import (
	"cmp"
	"fmt"
	"hash/fnv"
	"slices"
	"testing"

	"github.com/usher-audiences/usher/e2e/audit"
	"github.com/usher-audiences/usher/e2e/generate"
	"github.com/usher-audiences/usher/rules/audience"
	"github.com/usher-audiences/usher/rules/membership"
)

// rewritten returns a condition with f applied to every node, bottom up.
func rewritten(c audience.Condition, f func(audience.Condition) audience.Condition) audience.Condition {
	members := func(of []audience.Condition) []audience.Condition {
		out := make([]audience.Condition, len(of))
		for i := range of {
			out[i] = rewritten(of[i], f)
		}
		return out
	}
	switch n := c.(type) {
	case *audience.Group:
		c = &audience.Group{Kind: n.Kind, Of: members(n.Of)}
	case *audience.AtLeast:
		c = &audience.AtLeast{N: n.N, Of: members(n.Of)}
	case *audience.Not:
		c = &audience.Not{Of: rewritten(n.Of, f)}
	case *audience.Held:
		c = &audience.Held{Of: rewritten(n.Of, f), For: n.For}
	}
	return f(c)
}

// rewrite returns the case with f applied to a copy of every definition.
func (c *differentialCase) rewrite(f func(d *audience.Definition)) *differentialCase {
	other := *c
	other.revisions = make(map[uint64][]audience.Versioned)
	for revision, defs := range c.revisions {
		var out []audience.Versioned
		for _, v := range defs {
			d := *v.Definition
			f(&d)
			out = append(out, audience.Versioned{Definition: &d, Version: v.Version})
		}
		other.revisions[revision] = out
	}
	return &other
}

// outcome returns a transition without its reasons and its order within a position.
func outcome(tr membership.Transition) membership.Transition {
	tr.Because, tr.Position.Order = nil, 0
	return tr
}

// outcomes returns the transitions' outcomes, sorted by membership record and position.
func outcomes(ts []membership.Transition) []membership.Transition {
	var out []membership.Transition
	for _, tr := range ts {
		out = append(out, outcome(tr))
	}
	slices.SortStableFunc(out, func(a, b membership.Transition) int {
		return cmp.Or(cmp.Compare(a.Key, b.Key), cmp.Compare(a.Audience, b.Audience), a.Position.Compare(b.Position))
	})
	return out
}

// TestEquivalentConditions rewrites all conditions into equivalent ones. A hash of the condition selects the
// rewrite, so that equal conditions stay equal.
func TestEquivalentConditions(t *testing.T) {
	for name, f := range equivalences() {
		t.Run(name, func(t *testing.T) {
			transitions, changed := 0, 0
			for seed := range uint64(2 * metamorphicCases) {
				if seed >= metamorphicCases && changed >= metamorphicCases/2 {
					break // only a rewrite that seldom applies needs more cases
				}
				c := drawDifferential(seed, generate.Whole)
				want := outcomes(allOf(c.deliveries(t)))
				other := c.rewrite(func(d *audience.Definition) {
					d.Everyone = true
					d.When = rewritten(d.When, func(c audience.Condition) audience.Condition {
						to := f(c)
						if to != c {
							changed++
						}
						return to
					})
				})
				checkSame(t, seed, name, withoutExpiry(outcomes(allOf(other.deliveries(t)))), withoutExpiry(want))
				transitions += len(want)
			}
			enough(t, transitions)
			if changed < metamorphicCases/2 {
				t.Errorf("only %d conditions were written otherwise", changed)
			}
		})
	}
}

// withoutExpiry clears expiresAt, which is a lower bound and may differ between equivalent conditions.
func withoutExpiry(ts []membership.Transition) []membership.Transition {
	for i := range ts {
		ts[i].ExpiresAt = 0
	}
	return ts
}

func not(c audience.Condition) audience.Condition { return &audience.Not{Of: c} }

func nots(cs []audience.Condition) []audience.Condition {
	out := make([]audience.Condition, len(cs))
	for i := range cs {
		out[i] = not(cs[i])
	}
	return out
}

// equivalences returns the rewrites that preserve a condition's meaning.
func equivalences() map[string]func(audience.Condition) audience.Condition {
	return map[string]func(audience.Condition) audience.Condition{
		"not not": func(c audience.Condition) audience.Condition { return not(not(c)) },
		"all of one": func(c audience.Condition) audience.Condition {
			return &audience.Group{Kind: audience.All, Of: []audience.Condition{c}}
		},
		"any of one": func(c audience.Condition) audience.Condition {
			return &audience.Group{Kind: audience.Any, Of: []audience.Condition{c}}
		},
		"none of not": func(c audience.Condition) audience.Condition {
			return &audience.Group{Kind: audience.None, Of: []audience.Condition{not(c)}}
		},
		"at least 1 of": func(c audience.Condition) audience.Condition {
			return &audience.AtLeast{N: 1, Of: []audience.Condition{c}}
		},
		"twice": func(c audience.Condition) audience.Condition {
			return &audience.Group{Kind: audience.Any, Of: []audience.Condition{c, c}}
		},
		"De Morgan":      deMorgan,
		"counted groups": countedGroup,
		"one value":      oneValue,
		"opposite":       opposite,
		"mixed":          mixed,
	}
}

func deMorgan(c audience.Condition) audience.Condition {
	g, is := c.(*audience.Group)
	if !is {
		return c
	}
	switch g.Kind {
	case audience.All:
		return not(&audience.Group{Kind: audience.Any, Of: nots(g.Of)})
	case audience.Any:
		return not(&audience.Group{Kind: audience.All, Of: nots(g.Of)})
	}
	return &audience.Group{Kind: audience.All, Of: nots(g.Of)}
}

func countedGroup(c audience.Condition) audience.Condition {
	g, is := c.(*audience.Group)
	if !is {
		return c
	}
	switch g.Kind {
	case audience.All:
		return &audience.AtLeast{N: len(g.Of), Of: g.Of}
	case audience.Any:
		return &audience.AtLeast{N: 1, Of: g.Of}
	}
	return not(&audience.AtLeast{N: 1, Of: g.Of})
}

// oneValue writes in for eq, and not_in for neq, of traits.
func oneValue(c audience.Condition) audience.Condition {
	trait, is := c.(*audience.Trait)
	if !is {
		return c
	}
	to := &audience.Trait{Comparison: trait.Comparison}
	to.Operators = slices.Clone(trait.Operators)
	changed := false
	for i, op := range to.Operators {
		switch op.Op {
		case audience.OpEq:
			to.Operators[i] = audience.Operator{Op: audience.OpIn, Operand: []any{op.Operand, op.Operand}, Version: op.Version}
		case audience.OpNeq:
			to.Operators[i] = audience.Operator{Op: audience.OpNotIn, Operand: []any{op.Operand}, Version: op.Version}
		default:
			continue
		}
		changed = true
	}
	if !changed {
		return c
	}
	return to
}

// opposite rewrites a negative operator on a trait, a count or an aggregate as not of the positive one.
func opposite(from audience.Condition) audience.Condition {
	c := from
	var ops *[]audience.Operator
	switch to := from.(type) {
	case *audience.Trait:
		other := *to
		c, ops = &other, &other.Operators
	case *audience.Count:
		other := *to
		c, ops = &other, &other.Count
	case *audience.Aggregate:
		other := *to
		c, ops = &other, &other.Operators
	default:
		return c
	}
	positive := map[audience.Op]audience.Op{
		audience.OpNeq: audience.OpEq, audience.OpNotIn: audience.OpIn, audience.OpNotContains: audience.OpContains,
	}[(*ops)[0].Op]
	if len(*ops) > 1 || positive == "" || audience.PerOf(c) != nil { // groups can differ
		return from
	}
	*ops = []audience.Operator{{Op: positive, Operand: (*ops)[0].Operand, Version: (*ops)[0].Version}}
	return not(c)
}

func mixed(c audience.Condition) audience.Condition {
	h := fnv.New32a()
	_, _ = h.Write([]byte(audience.CanonicalCondition(c)))
	ways := []func(audience.Condition) audience.Condition{not2, deMorgan, countedGroup, oneValue, opposite, unchanged}
	return ways[h.Sum32()%uint32(len(ways))](c)
}

func not2(c audience.Condition) audience.Condition      { return not(not(c)) }
func unchanged(c audience.Condition) audience.Condition { return c }

// TestOrderOfFiles gives the definitions in another order: nothing changes.
func TestOrderOfFiles(t *testing.T) {
	transitions := 0
	for seed := range uint64(metamorphicCases) {
		c, source := drawDifferential(seed, generate.Whole), generate.New(seed, 9)
		want := allOf(c.deliveries(t))
		other := c.rewrite(func(*audience.Definition) {})
		for _, defs := range other.revisions {
			source.Shuffle(len(defs), func(i, j int) { defs[i], defs[j] = defs[j], defs[i] })
		}
		checkSame(t, seed, "shuffled", allOf(other.deliveries(t)), want)
		transitions += len(want)
	}
	enough(t, transitions)
}

// TestNamesOfAudiences gives the audiences other names, so that they are
// evaluated in another order: nothing changes but the names, and the order
// within a position.
func TestNamesOfAudiences(t *testing.T) {
	transitions := 0
	for seed := range uint64(metamorphicCases) {
		c, source := drawDifferential(seed, generate.Whole), generate.New(seed, 9)
		names := make(map[membership.AudienceKey]membership.AudienceKey)
		order := source.Perm(100)
		named := func(key membership.AudienceKey) membership.AudienceKey {
			if names[key] == "" {
				names[key] = membership.AudienceKey(fmt.Sprintf("b%02d", order[len(names)]))
			}
			return names[key]
		}
		var want []membership.Transition
		for _, tr := range allOf(c.deliveries(t)) {
			tr.Audience = named(tr.Audience)
			want = append(want, tr)
		}
		other := c.rewrite(func(d *audience.Definition) {
			d.Audience = named(d.Audience)
			d.When = rewritten(d.When, func(c audience.Condition) audience.Condition {
				if m, is := c.(*audience.Membership); is {
					return &audience.Membership{Audience: named(m.Audience), NotMember: m.NotMember}
				}
				return c
			})
		})
		checkSame(t, seed, "renamed", outcomes(allOf(other.deliveries(t))), outcomes(want))
		transitions += len(want)
	}
	enough(t, transitions)
}

// TestUnrelatedAudience adds an audience that no other refers to, which must not affect the others. The case
// has no rule changes, in which other audiences could inherit its state.
func TestUnrelatedAudience(t *testing.T) {
	transitions := 0
	for seed := range uint64(metamorphicCases) {
		c := drawDifferential(seed, generate.Whole).unchanged()
		want := outcomes(allOf(c.deliveries(t)))
		_, more := generate.New(seed, 10).Audiences(generate.Whole, start).Grow(1)
		added := *more[0].Definition
		added.Audience, added.Everyone = "unrelated", true
		other := c.rewrite(func(*audience.Definition) {})
		other.revisions[1] = append(other.revisions[1], audience.Versioned{Definition: &added, Version: 1})
		var got []membership.Transition
		for _, tr := range allOf(other.deliveries(t)) {
			if tr.Audience != "unrelated" {
				got = append(got, tr)
			}
		}
		checkSame(t, seed, "with another", outcomes(got), want)
		transitions += len(want)
	}
	enough(t, transitions)
}

// unchanged returns the case with only its first rule change.
func (c *differentialCase) unchanged() *differentialCase {
	other := *c
	other.log = slices.Clone(c.log)
	other.log = slices.DeleteFunc(other.log, func(m audit.Message) bool { return c.applied[m.Seq] > 1 })
	other.revisions = map[uint64][]audience.Versioned{1: c.revisions[1]}
	return &other
}

// TestAnotherTime moves a whole case by many days: every instant moves with
// it. Audiences that look at the clock or the calendar are left out, and those
// that look at a session's id, which may be an instant.
func TestAnotherTime(t *testing.T) {
	transitions, cases := 0, 0
	for seed := uint64(0); cases < metamorphicCases; seed++ {
		c := drawDifferential(seed, generate.Whole)
		if c.uses("time", "calendar", "max_entries day", "session: id", "context starts_with", "context contains") {
			continue
		}
		cases++
		const later = 1234 * 24 * 60 * 60 * 1000
		want := outcomes(allOf(c.deliveries(t)))
		for i := range want {
			want[i].Position.At += later
			if want[i].ExpiresAt != membership.Never {
				want[i].ExpiresAt += later
			}
		}
		checkSame(t, seed, "later", withoutSession(outcomes(allOf(drawDifferentialLater(seed, generate.Whole, later).deliveries(t)))), withoutSession(want))
		transitions += len(want)
	}
	enough(t, transitions)
}

func withoutSession(ts []membership.Transition) []membership.Transition {
	for i := range ts {
		ts[i].SessionID = ""
	}
	return ts
}

// uses reports whether any definition has something of a kind.
func (c *differentialCase) uses(kinds ...string) bool {
	for _, defs := range c.revisions {
		for _, v := range defs {
			for _, kind := range generate.Kinds(v.Definition) {
				if slices.Contains(kinds, kind) {
					return true
				}
			}
		}
	}
	return false
}
