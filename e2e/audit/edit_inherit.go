package audit

import (
	"maps"
	"math"
	"slices"

	"github.com/usher-audiences/usher/rules/audience"
)

// inheritedState is the initial state of new conditions, by identity. It comes from the previous rule set's
// conditions with the same signature, whether or not they remain active.
type inheritedState struct {
	events    map[string]list
	exclusive map[string]bool // see inheritance
	heldSince map[string]int64
}

// inheritance names the predecessors of a new condition.
type inheritance struct {
	from      []string // by identity
	exclusive bool     // the state is a total that replaces the backfill, whose events it may already include
}

// inheritances finds the new conditions that inherit state from an earlier rule set.
func (f *ruleSet) inheritances(before *ruleSet) map[string]inheritance {
	if f.inherited != nil && f.previous == before {
		return f.inherited
	}
	looks := make(map[string][]string)
	for id, c := range before.distinct {
		looks[stateSignature(c)] = append(looks[stateSignature(c)], id)
	}
	out := make(map[string]inheritance)
	for id, c := range f.distinct {
		if _, kept := before.distinct[id]; kept || stateSignature(c) == "" {
			continue
		}
		var h inheritance
		for _, other := range looks[stateSignature(c)] {
			if takes, whole := canInherit(c, before.distinct[other]); takes {
				h.from, h.exclusive = append(h.from, other), whole
			}
		}
		if len(h.from) > 0 {
			out[id] = h
		}
	}
	return out
}

// collectInherited collects the state that the active rule set passes to the next.
func (k *keyAudit) collectInherited(next *ruleSet) inheritedState {
	b := inheritedState{events: make(map[string]list), exclusive: make(map[string]bool), heldSince: make(map[string]int64)}
	for id, h := range next.inheritances(k.rules) {
		if h.exclusive && len(h.from) > 1 {
			continue // it is unknown which total is the most complete
		}
		for _, other := range h.from {
			c := k.rules.distinct[other]
			if _, held := c.(*audience.Held); held {
				k.collectHeld(&b, id, other)
				continue
			}
			for _, e := range k.inheritedEvents(c) {
				b.events[id] = b.events[id].with(e)
			}
			b.exclusive[id] = h.exclusive
			if k.inexact[other] || k.passesPartly(c) || k.inexact[inexactSessions] && readsSessions(c) || k.inexact[inexactTraits] && readsZoneTrait(c) {
				k.inexact[id] = true
			}
		}
	}
	return b
}

func (k *keyAudit) collectHeld(b *inheritedState, id, other string) {
	since, holds := k.heldSince[other]
	if least, known := b.heldSince[id]; holds && (!known || since < least) {
		b.heldSince[id] = since
	}
}

// inherit adds the inherited state to the backfilled events.
func (k *keyAudit) inherit(b inheritedState) {
	for id, events := range b.events {
		if b.exclusive[id] {
			k.backfilled[id] = nil
		}
		for _, e := range events {
			k.backfilled[id] = k.backfilled[id].with(e)
		}
	}
	maps.Copy(k.heldSince, b.heldSince)
}

// stateSignature identifies a condition's state, which one with the same signature can inherit. It is empty
// for a stateless condition.
func stateSignature(c audience.Condition) string {
	switch c := c.(type) {
	case *audience.Count:
		return text("count", canonicalMatch(&c.Match, nil), optional(c.Since), canonicalPer(c.Per))
	case *audience.Aggregate:
		return text("aggregate", c.Kind, c.Property, c.Formula, canonicalMatch(&c.Match, nil), optional(c.Since), canonicalPer(c.Per))
	case *audience.Sequence:
		same := audience.Sequence{Within: c.Within, Steps: slices.Clone(c.Steps)}
		if c.Within.Last == 0 {
			same.Steps[len(same.Steps)-1].For = 0
		}
		return canonical(&same)
	case *audience.Held:
		return text("held", canonical(c.Of))
	}
	return ""
}

// canInherit reports whether a condition inherits the state of one with the same signature, and whether that
// state replaces its backfill.
func canInherit(c, old audience.Condition) (takes, whole bool) {
	a, is := c.(*audience.Aggregate)
	if !is || a.Per != nil {
		return true, false
	}
	other := old.(*audience.Aggregate)
	switch a.Kind {
	case audience.Distinct, recentKind:
		return saturation(a.Operators) <= saturation(other.Operators), false
	case audience.Sum, audience.Avg, audience.First:
		total := a.Within.Lifetime && a.Since == nil
		return a.Within.Lifetime == other.Within.Lifetime || a.Since != nil, total
	}
	return true, false
}

// readsSessions reports whether the events that a condition counts depend on sessions.
func readsSessions(c audience.Condition) bool {
	if s, is := c.(*audience.Sequence); is {
		return s.Within.Session || s.Lasts == 0
	}
	return windowOf(c).Session
}

func windowOf(c audience.Condition) audience.Window {
	switch c := c.(type) {
	case *audience.Count:
		return c.Within
	case *audience.Aggregate:
		return c.Within
	}
	return audience.Window{}
}

// inheritedEvents returns the events that a condition passes on in an edit, with the latest since event. A
// count passes on as many as its comparison can distinguish, plus one.
func (k *keyAudit) inheritedEvents(c audience.Condition) list {
	var out, begins list
	switch c := c.(type) {
	case *audience.Count:
		out = k.counted(c, &c.Match, c.Within, c.Since)
		out = out[max(0, len(out)-saturation(c.Count)-1):]
		if k.rules.values.sources[c] != nil { // a value with per keeps all
			out = k.counted(c, &c.Match, c.Within, c.Since)
		} else if c.Per != nil {
			out, _ = k.newestOfGroups(c)
		}
		if c.Since != nil {
			begins = k.counted(c, c.Since, c.Within, nil)
		}
	case *audience.Aggregate:
		out = k.counted(c, &c.Match, c.Within, c.Since)
		if c.Since != nil {
			begins = k.counted(c, c.Since, c.Within, nil)
		}
	case *audience.Sequence:
		for _, m := range matchesOf(c) {
			for _, e := range k.matching(c, m).from(k.sequenceStart(c)) {
				out = out.with(e)
			}
		}
	}
	out = slices.Clone(out)
	if n := len(begins); n > 0 {
		out = out.with(begins[n-1])
	}
	return out
}

// saturation returns the number from which on a comparison gives the same result for all numbers.
func saturation(ops []audience.Operator) int {
	most := 0.0
	for _, op := range ops {
		for _, operand := range members(op.Operand) {
			bound, _ := number(operand)
			bound = min(max(bound, 0), audience.CountMax+1)
			if op.Op == audience.OpGte || op.Op == audience.OpLt {
				most = max(most, math.Ceil(bound))
			} else {
				most = max(most, math.Floor(bound)+1)
			}
		}
	}
	return int(most)
}
