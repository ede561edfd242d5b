package rules

import (
	"cmp"
	"fmt"

	"github.com/usher-audiences/usher/rules/audience"
	"github.com/usher-audiences/usher/rules/membership"
)

// Explain explains a key's membership of an audience as of now, which must not precede the last applied
// input, and must precede the state's next deadline. It does not change the state. It returns false if the
// rule set does not have the audience in the key's scope: see [RuleSet.CheckScope].
func Explain(st *State, key membership.UserKey, rs *RuleSet, idle audience.Millis, now int64, name membership.AudienceKey, by *Evaluator) (membership.Explanation, bool) {
	v, ok := rs.defs[name]
	if !ok || v.Scope != rs.ScopeOf(key) {
		return membership.Explanation{}, false
	}
	e := &explainer{Evaluator: NewEvaluator(), side: positive, shown: map[membership.AudienceKey]bool{name: true}}
	e.explaining = true
	e.Begin(st, key, rs, idle)
	e.At(now)
	if by != nil {
		e.uncomparable = by.uncomparable
	}
	d := rs.decisionByName[string(name)]
	rec := e.record(d)
	out := membership.Explanation{
		Key: key, Audience: name, Version: v.Version, Revision: rs.revision, Status: statusWord(v.Status), At: now,
		Member: rec.visible(), Changes: explainedAt(e.membershipChanges(d)), When: e.explain(v.When),
	}
	if rec.visible() {
		out.Since = explainedAt(rec.since)
	}
	if e.holdoutGates(&rs.decisions[d]) != nil {
		out.Changes = nil
	}
	if v := e.openSession(); v != nil {
		out.Session, out.Ends = explainedAt(v.begin), explainedAt(e.sessionEnd())
	}
	out.Gates = e.gates(&rs.decisions[d], d, rec)
	if !st.known && !rs.decisions[d].paused() && showsTrue(&out.When) {
		out.Gates = append(out.Gates, membership.Gate{Rule: "history", Text: "the first event is missing: an id enters no audience before an event or a trait update"})
	}
	return out, true
}

// showsTrue reports whether a condition, or one inside it, is true.
func showsTrue(x *membership.Explained) bool {
	for i := range x.Of {
		if showsTrue(&x.Of[i]) {
			return true
		}
	}
	return x.True
}

func statusWord(s audience.Status) string { return [...]string{"active", "paused", "shadow"}[s] }

func explainedAt(at int64) *int64 {
	if at == membership.Never {
		return nil
	}
	return &at
}

// explainer explains the conditions of one audience.
type explainer struct {
	*Evaluator
	// side is the polarity of the current condition.
	side  polarity
	shown map[membership.AudienceKey]bool // audiences that are explained already
}

// polarity is the result by which a condition helps its audience to be true.
type polarity int

const (
	positive polarity = 1  // by being true
	negated  polarity = -1 // by being false: it is inside an odd number of none and not
)

// explain explains one condition.
func (e *explainer) explain(c audience.Condition) membership.Explained {
	switch c := c.(type) {
	case *audience.Group:
		switch c.Kind {
		case audience.All:
			return e.explainGroup("all", c.Of, len(c.Of))
		case audience.Any:
			return e.explainGroup("any", c.Of, 1)
		}
		return e.explainNegation("none", "none", c.Of)
	case *audience.AtLeast:
		return e.explainGroup("at_least", c.Of, c.N)
	case *audience.Not:
		return e.explainNegation("not", "false", []audience.Condition{c.Of})
	case *audience.Membership:
		if c.NotMember {
			member := *c
			member.NotMember = false
			return e.explainNegation("not", "false", []audience.Condition{&member})
		}
		return e.explainMembership(c)
	case *audience.Held:
		x := e.explainLeaf(c)
		x.Group, x.Of = "held", []membership.Explained{e.explain(c.Of)}
		if x.Missing != "" && !x.Of[0].True {
			x.Missing = "its condition must be true first"
		}
		return x
	}
	return e.explainLeaf(c)
}

// explainNegation explains a condition that is true while none of its members is.
func (e *explainer) explainNegation(kind, needs string, of []audience.Condition) membership.Explained {
	e.side = -e.side
	x := e.explainGroup(kind, of, 1)
	e.side = -e.side
	x.True, x.Needs = !x.True, needs
	return x
}

// explainGroup explains a group that requires need true members. Time alone changes it once enough members
// have changed.
func (e *explainer) explainGroup(kind string, of []audience.Condition, need int) membership.Explained {
	x := membership.Explained{Condition: kind, Group: kind, Needs: fmt.Sprintf("%d of %d", need, len(of))}
	var whenTrue, whenFalse []int64
	for _, c := range of {
		kid := e.explain(c)
		at := membership.Never
		if kid.Changes != nil {
			at = *kid.Changes
		}
		if kid.True {
			whenTrue = append(whenTrue, at)
		} else {
			whenFalse = append(whenFalse, at)
		}
		x.Of = append(x.Of, kid)
	}
	k := len(whenTrue)
	x.Observed, x.True = k, k >= need
	if x.True {
		x.Changes = explainedAt(nth(whenTrue, k-need+1))
	} else {
		x.Changes = explainedAt(nth(whenFalse, need-k))
	}
	return x
}

// explainMembership also explains the referenced audience, at its first occurrence.
func (e *explainer) explainMembership(c *audience.Membership) membership.Explained {
	x := e.explainLeaf(c)
	v, ok := e.set.defs[c.Audience]
	if !ok || e.shown[c.Audience] {
		return x
	}
	e.shown[c.Audience] = true
	x.Group, x.Of = "audience", []membership.Explained{e.explain(v.When)}
	d := e.set.decisionByName[string(c.Audience)]
	x.Gates = e.gates(&e.set.decisions[d], d, e.record(d))
	return x
}

func (e *explainer) explainLeaf(c audience.Condition) membership.Explained {
	i := e.index(c)
	r := e.reason(i)
	l := e.set.conds[i].leaf
	_, next := e.turns(i)
	x := membership.Explained{
		Condition: r.Condition, Observed: r.Observed, Needs: r.Needs, True: r.True, Inexact: r.Inexact,
		Changes: explainedAt(next), Unread: e.uncomparable.describe(e.set, e.key, &e.set.conds[i]),
	}
	if l, ok := l.(interface{ comparison() comparison }); ok {
		if v := valueOf(r.Observed); l.comparison().uncomparable(&v) {
			x.Unread = "it is not a number or date"
			if l.comparison().versioned() {
				x.Unread = "it is not a version"
			}
		}
	}
	if x.Unread == "" {
		x.Unread = e.unknownZone(l)
	}
	if l, ok := l.(*attributeLeaf); ok && x.Unread == "" {
		x.Unread = e.unreadIDs(l.attribute.value)
	}
	x.Unread = cmp.Or(e.set.unlistedColumn(c), x.Unread)
	if l := e.set.conds[i].stateful; l != nil {
		l.explain(e.Evaluator, i, c, &x)
	}
	switch {
	case x.True:
		x.Unwanted = e.side == negated
	case e.side == negated:
		x.Missing = ""
		if l, ok := l.(*attributeLeaf); ok && l.isFormula() {
			x.Unread = cmp.Or(e.failure(l.attribute.value), x.Unread)
		}
	case x.Missing == "":
		x.Missing = l.shortfall(e.Evaluator, c, x.Observed)
	}
	return x
}

// index finds a leaf condition of a definition in the rule set.
func (e *Evaluator) index(c audience.Condition) condIndex {
	i, ok := e.set.condition(textID(e.set.identity(e.scope, c)))
	if !ok {
		panic("rules: a condition of the definition is not in the rule set: " + audience.CanonicalCondition(c))
	}
	return i
}

func explainedEvent(o *occurrence) membership.ExplainedEvent {
	if o.part == importPartition {
		return membership.ExplainedEvent{Partition: -1, At: o.at, Occurred: o.at, Name: ImportName}
	}
	return membership.ExplainedEvent{Partition: int(o.part), Sequence: o.seq, At: o.at + int64(o.late), Occurred: o.at}
}
