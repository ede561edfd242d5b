package audit

import (
	"slices"

	"github.com/usher-audiences/usher/rules/audience"
	"github.com/usher-audiences/usher/rules/membership"
)

// The results of a condition in which unfinished waits are unknown.
const (
	no = iota
	unknown
	yes
)

// oldEvent is the cause of a wait that an old event or merge began. No transition reports it.
const oldEvent membership.Cause = "old"

// attribution is an input that is not the user's own, until its evaluation has ended.
type attribution struct {
	cause  membership.Cause
	before map[membership.AudienceKey]int
	// expected has the audiences whose waits keep their cause. It is nil unless the input is an import, or a new
	// level corrects results.
	expected map[membership.AudienceKey]bool
}

// noteInput notes how close each entry is before an input is applied.
func (k *keyAudit) noteInput(cause membership.Cause) {
	k.input = attribution{cause: cause, before: make(map[membership.AudienceKey]int)}
	for _, key := range k.rules.order {
		k.input.before[key] = k.closeness(key)
	}
	if cause == membership.CauseImport && k.level().SparesWaitsForHours() {
		k.noteAwaitedHours()
	}
}

// trackWaits ends an evaluation: a wait that is over loses its cause, and one that the input
// began gets the input's.
func (k *keyAudit) trackWaits() {
	for _, key := range k.rules.order {
		a := k.audiences[key]
		if a.waitCause == "" && k.input.cause == "" {
			continue
		}
		switch now := k.closeness(key); {
		case now == no:
			a.waitCause = ""
		case k.input.cause != membership.CauseRuleChanged && k.isAnnounced(key):
		case k.input.cause != "" && now > k.input.before[key] && !k.input.expected[key]:
			a.waitCause = k.input.cause
		}
	}
	k.beginClockWaits()
	k.input = attribution{}
	clear(k.endedWaits)
	clear(k.scheduled)
	clear(k.announced)
}

// noteEntry ends the wait for an audience that depends on the time of day, even one that the
// input at hand would begin.
func (k *keyAudit) noteEntry(key membership.AudienceKey, a *lifecycle) {
	if a.waitCause == "" && k.input.cause == "" || !k.dependsOnTime(key) {
		return
	}
	a.waitCause = ""
	if k.input.cause != "" {
		k.input.before[key] = yes
	}
}

func (k *keyAudit) dependsOnTime(key membership.AudienceKey) (found bool) {
	d, defined := k.rules.defs[key]
	if !defined {
		return false
	}
	audience.Walk(d.When, func(c audience.Condition) {
		switch c := c.(type) {
		case *audience.TimeOfDay:
			found = true
		case *audience.Membership:
			found = found || k.dependsOnTime(c.Audience)
		}
	})
	return found
}

// closeness says whether waiting alone leads to an entry.
func (k *keyAudit) closeness(key membership.AudienceKey) int {
	result := k.prospect(key, false)
	if result == yes && k.audiences[key].member {
		return no
	}
	return result
}

// prospect is the result of an audience's condition, unless something other than a wait keeps the key out.
func (k *keyAudit) prospect(key membership.AudienceKey, negated bool) int {
	a := k.audiences[key]
	if a == nil || len(k.list) == 0 || !k.rules.active(key) {
		return no
	}
	d := k.rules.defs[key]
	spent := d.MaxEntries != nil && d.MaxEntries.Per == audience.PerLifetime && len(a.entries) >= d.MaxEntries.Count
	closed := k.afterEnd(key) || (announces(d.Definition) && k.beforeStart(key))
	if !a.member && (spent || closed || k.lacksSession(d.Definition)) {
		return no
	}
	if k.unscheduled && announces(d.Definition) {
		k.unscheduled = false
		defer func() { k.unscheduled = true }()
	}
	return k.threeValued(d.When, negated)
}

// threeValued is the result of a condition; negated says that the entry needs it to be false.
func (k *keyAudit) threeValued(c audience.Condition, negated bool) int {
	if k.near && hasZone(c) {
		return k.nearResult(c)
	}
	switch c := c.(type) {
	case *audience.Group:
		switch c.Kind {
		case audience.All:
			return k.nthBest(c.Of, len(c.Of), negated)
		case audience.Any:
			return k.nthBest(c.Of, 1, negated)
		default:
			return yes - k.nthBest(c.Of, 1, !negated)
		}
	case *audience.AtLeast:
		return k.nthBest(c.Of, c.N, negated)
	case *audience.Not:
		return yes - k.threeValued(c.Of, !negated)
	case *audience.Held:
		if k.unscheduled && k.readsScheduled(c) {
			return definite(!k.holdings[k.rules.identity[c]].met)
		}
		if h, began := k.holdings[k.rules.identity[c]]; !began || k.now-h.since < int64(c.For) {
			return min(k.threeValued(c.Of, negated), unknown)
		}
		return k.threeValued(c.Of, negated)
	case *audience.Membership:
		if k.unscheduled && k.readsScheduled(c) {
			return definite(!k.truth(c))
		}
		a := k.audiences[c.Audience]
		member := a != nil && a.member
		early := !member && k.beforeStart(c.Audience)
		if !early && k.prospect(c.Audience, negated != c.NotMember) != definite(member) {
			return unknown
		}
	case *audience.TimeOfDay:
		if k.truth(c) == negated {
			return unknown
		}
	}
	return definite(k.truth(c))
}

func definite(truth bool) int {
	if truth {
		return yes
	}
	return no
}

func (k *keyAudit) nthBest(cs []audience.Condition, n int, negated bool) int {
	if n > len(cs) {
		return no
	}
	results := make([]int, len(cs))
	for i, c := range cs {
		results[i] = k.threeValued(c, negated)
	}
	slices.Sort(results)
	return results[len(cs)-n]
}

// entryCause returns the cause of an entry that is being decided, and that of its wait.
func (k *keyAudit) entryCause(a *lifecycle, d *audience.Definition, why cause) (_ cause, wait membership.Cause) {
	if k.isAnnounced(d.Audience) && !k.revising && !why.triggers() {
		k.announced[d.Audience] = true
		why.word, why.old, why.or = "", false, nil
	}
	if k.input.expected[d.Audience] {
		why.word = "" // as if the time had passed
	}
	wait = a.waitCause
	if wait == "" {
		wait = k.restoredCause(d.Audience)
	}
	unclaimed := k.input.cause == "" || k.input.expected[d.Audience]
	if wait == "" && unclaimed && a.marked && !announces(d) {
		wait = membership.CauseRuleChanged
	}
	return why.delayed(wait), wait
}

// delayed returns the cause of a transition that ends a wait.
func (c cause) delayed(wait membership.Cause) cause {
	switch {
	case wait == oldEvent:
		c.old = true
	case wait != "" && c.word != membership.CauseRuleChanged && c.word != membership.CauseImport:
		c.word = wait
	}
	others := c.or
	c.or = nil
	for _, other := range others {
		c.or = append(c.or, other.delayed(wait))
	}
	return c
}

// restoredCause returns the cause of an entry whose previous membership an edit may have ended. Whether a later input
// has postponed the entry is not modelled.
func (k *keyAudit) restoredCause(key membership.AudienceKey) membership.Cause {
	switch a := k.audiences[key]; {
	case a.interrupted == 0, announces(k.rules.defs[key].Definition), k.input.cause != "" && !k.input.expected[key]:
		return ""
	case a.interrupted != k.applied:
		k.markInexact(map[string]bool{inexactLinger: true})
		k.markUncertain(key)
		k.markDependents()
		k.spreadThroughCaps()
	}
	return membership.CauseRuleChanged
}
