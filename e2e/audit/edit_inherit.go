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
	exclusive map[string]bool // the events replace the backfill, which they may already include
	starts    []heldStart
}

// heldStart is the start of an old held condition, which a new one takes unless one of its doubtful conditions is
// backfilled with an event.
type heldStart struct {
	holding
	id       string
	doubtful []string
}

// inheritance names the predecessors of a new condition.
type inheritance struct {
	from  []string // by identity
	total bool     // a key inherits from only one of them
	// counted is set for a total with added names. It selects the names that the backfill skips.
	counted  *audience.Match
	doubtful map[string][]string // of a held condition, by predecessor: see heldEdit
}

// inheritances finds the new conditions that inherit state from an earlier rule set.
func (f *ruleSet) inheritances(before *ruleSet) map[string]inheritance {
	if f.inherited != nil && f.previous == before {
		return f.inherited
	}
	out := make(map[string]inheritance)
	looks := before.bySignature()
	for id, c := range f.distinct {
		if _, kept := before.distinct[id]; kept {
			continue
		}
		if h := f.inheritanceOf(c, before, looks); len(h.from) > 0 {
			out[id] = h
		}
	}
	return out
}

// bySignature lists the identities of the stateful conditions, sorted.
func (f *ruleSet) bySignature() map[string][]string {
	looks := make(map[string][]string)
	for _, id := range slices.Sorted(maps.Keys(f.distinct)) {
		if signature := f.signature(f.distinct[id]); signature != "" {
			looks[signature] = append(looks[signature], id)
		}
	}
	return looks
}

// inheritanceOf finds a condition's predecessors. looks is the result of before.bySignature.
func (f *ruleSet) inheritanceOf(c audience.Condition, before *ruleSet, looks map[string][]string) inheritance {
	h := inheritance{doubtful: make(map[string][]string)}
	for _, other := range looks[f.signature(c)] {
		old := before.distinct[other]
		if held, is := c.(*audience.Held); is {
			if edit := (heldEdit{before: before, after: f}); edit.onlyAddsNames(held.Of, old.(*audience.Held).Of, true) {
				h.from, h.doubtful[other] = append(h.from, other), edit.doubtful
			}
		} else if takes, whole := canInherit(c, old); takes && onlyAddsNames(c, old) {
			h.from, h.total = append(h.from, other), whole
		}
	}
	if h.total {
		h.from = f.widestTotals(before, h.from)
		if old := matchesOf(before.distinct[h.from[0]])[0]; !includesNames(old, matchesOf(c)[0]) {
			h.counted = old
		}
	}
	return h
}

// collectInherited collects the state that the active rule set passes to the next.
func (k *keyAudit) collectInherited(next *ruleSet) inheritedState {
	b := inheritedState{events: make(map[string]list), exclusive: make(map[string]bool)}
	for id, h := range next.inheritances(k.rules) {
		for _, other := range h.from {
			c := k.rules.distinct[other]
			if _, held := c.(*audience.Held); held {
				if old, holds := k.holdings[other]; holds {
					b.starts = append(b.starts, heldStart{holding: holding{since: old.since, marked: old.marked}, id: id, doubtful: h.doubtful[other]})
				}
				if k.dependsOnInexact(&audience.Definition{When: c}) {
					k.inexact[id] = true
				}
				continue
			}
			for _, e := range k.inheritedEvents(c) { // totals of the same names: the most complete has the events of all
				b.events[id] = b.events[id].with(e)
			}
			b.exclusive[id] = h.total && h.counted == nil
			if k.inexact[other] || k.passesPartly(c) || k.inexact[inexactSessions] && readsSessions(c) || k.inexact[inexactTraits] && readsZoneTrait(c) {
				k.inexact[id] = true
			}
		}
		hasAll := func(other string) bool { return len(k.inheritedEvents(k.rules.distinct[other])) == len(b.events[id]) }
		if h.total && !slices.ContainsFunc(h.from, hasAll) {
			k.inexact[id] = true
		}
	}
	return b
}

// inherit adds the inherited state to the backfilled events.
func (k *keyAudit) inherit(b inheritedState) {
	starts := make(map[string]holding)
	for _, s := range b.starts {
		if least, known := starts[s.id]; !k.foundAny(s) && (!known || s.since < least.since) {
			starts[s.id] = s.holding
		}
	}
	maps.Copy(k.holdings, starts)
	for id, events := range b.events {
		if b.exclusive[id] {
			k.backfilled[id] = nil
		}
		for _, e := range events {
			k.addReading(id, e)
		}
	}
	k.markDependents()
}

// foundAny reports whether the backfill has an event of a start's doubtful conditions. The engine need not have
// retained one that arrived late, or that lacks the value which the condition reads.
func (k *keyAudit) foundAny(s heldStart) (found bool) {
	surely := false
	for _, id := range s.doubtful {
		c := k.rules.distinct[id]
		for _, e := range k.backfilled[id] {
			if matchesAny(c, e) {
				found = true
				surely = surely || (e.o == e.at && k.hasValue(c, e))
			}
		}
	}
	if found && !surely {
		k.markInexact(map[string]bool{s.id: true, inexactStart: true})
	}
	return found
}

// hasValue reports whether an event of a condition has what that aggregates and groups by. An event of since needs neither.
func (k *keyAudit) hasValue(c audience.Condition, e *entry) bool {
	resets := func(since *audience.Match) bool { return since != nil && matchesAny(&audience.Count{Match: *since}, e) }
	switch c := c.(type) {
	case *audience.Count:
		return c.Per == nil || resets(c.Since) || len(k.keysOf(c.Per, e)) > 0
	case *audience.Aggregate:
		has := resets(c.Since)
		if c.Per == nil {
			return has || aggregable(c.Kind, e.source(c))
		}
		k.shares(c, e, func(_ string, v any) { has = has || aggregable(c.Kind, v) })
		return has
	}
	return true
}

// signature is stateSignature with what the condition reads through the ids of events.
func (f *ruleSet) signature(c audience.Condition) string {
	signature := stateSignature(c)
	if signature == "" {
		return ""
	}
	return signature + f.models.readsOf(c).suffix()
}

// stateSignature identifies a condition's state, apart from its event names. It is empty for a stateless
// condition.
func stateSignature(c audience.Condition) string {
	switch c := anyNames(c).(type) {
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
		return "held"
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
