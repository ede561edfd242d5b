package audit

import (
	"fmt"
	"maps"
	"slices"

	"github.com/usher-audiences/usher/rules/audience"
	"github.com/usher-audiences/usher/rules/membership"
)

// The engine retains only the state that its conditions need. If an id stays active after the instant of its
// merge, newer data may have displaced older data that the merge should transfer: the last three of five
// events, a trait that was set again, or the bounds of a session that the link splits. The auditor has the
// whole history, so it records from which position, and in which membership records, the engine may differ.

// sessionsMax is how many sessions a state surely retains in full, the newest. No result of the
// auditor depends on it, only which results of a merge are certain.
const sessionsMax = 8

// The keys of keyAudit.inexact are identities of conditions, or one of these.
const (
	inexactSessions = "visits"
	inexactTraits   = "traits"
	inexactContext  = "context"
	inexactNumber   = "number" // of the session
	inexactLinger   = "linger" // the events that decide whether a merge keeps a linger
	inexactRepeat   = "repeat" // an event that a merge has taken back, which the auditor retains
	inexactStart    = "start"  // of an edited held condition, after an event that the engine need not have retained
	inexactPeriod   = "period" // of an event, after the correction of a zone
	inexactReread   = "reread" // an event that a condition has got twice, with different rows
)

// markCounted marks the activity of the sessions that a state may reduce to a count now. The
// marks stay when later sessions are joined or transferred, because a state cannot undo that.
func (k *keyAudit) markCounted() {
	for _, v := range k.sessions[:max(0, len(k.sessions)-sessionsMax)] {
		for _, e := range v.activity {
			e.countOnly = e.countOnly || v.last <= k.now-joinedIdles*k.idle
		}
	}
}

// onlyCounted reports whether a state may know the session with an index only as a count.
func (h *history) onlyCounted(i int) bool {
	return i < len(h.sessions)-sessionsMax || slices.ContainsFunc(h.sessions[i].activity, func(e *entry) bool { return e.countOnly })
}

// mayOnlyCount reports whether a state may not know the bounds of its latest session before an instant.
func (k *keyAudit) mayOnlyCount(at int64) bool {
	i := len(k.sessions) - 1
	for i > 0 && k.sessions[i].begin >= at {
		i--
	}
	return k.inexact[inexactSessions] || i >= 0 && k.onlyCounted(i)
}

// joinedWith returns a scratch user with both the key's history and a transferred one.
func (k *keyAudit) joinedWith(p *linkedHistory) *keyAudit {
	return k.withHistory(k.list.joined(k.withoutDeclined(p.entries), k.rules.consents, true), nil)
}

// checkSessionNumber marks the session number as inexact if a merge joins sessions that are only counted. It
// runs before the merge.
func (k *keyAudit) checkSessionNumber(p *linkedHistory) {
	theirs := k.withHistory(p.entries, nil)
	for _, pair := range [][2]*keyAudit{{k, theirs}, {theirs, k}} {
		for i, v := range pair[0].sessions {
			if pair[0].onlyCounted(i) && slices.ContainsFunc(pair[1].sessions, func(w session) bool { return w.begin < v.last+k.idle && v.begin < w.last+k.idle }) {
				k.markInexact(map[string]bool{inexactNumber: true})
			}
		}
	}
}

// atLimit reports whether a merge reached one of the specification's limits, or an entry's cause or a held condition's
// start is not modelled. Only the transitions that [Verdict.Certain] returns are then binding.
func (v *Verdict) atLimit() bool {
	for _, registers := range v.uncertainties {
		for _, ds := range registers {
			if slices.ContainsFunc(ds, func(d uncertainty) bool { return d.atLimit }) {
				return true
			}
		}
	}
	return false
}

// Compare compares all transitions, or only the certain ones if they differ at a limit.
func (v *Verdict) Compare(stored []membership.Published) []Difference {
	diffs := Compare(v.Transitions, stored)
	if len(diffs) > 0 && v.atLimit() {
		return Compare(v.Certain(stored))
	}
	return diffs
}

// joinedIdles is for how many idle timeouts a state retains activity that a merge may join into sessions.
const joinedIdles = 48

// expireActivity advances expiredBefore. Conditions on sessions retain only the newest two sessions, and
// activity that is recent enough for a merge to join.
func (k *keyAudit) expireActivity() {
	if n := len(k.sessions); n > 0 {
		k.expiredBefore = max(k.expiredBefore, min(k.now-joinedIdles*k.idle+1, k.sessions[max(n-2, 0)].begin))
	}
}

// reachesBack reports whether a session joined from two keys includes events that one of them had already
// dropped.
func (k *keyAudit) reachesBack(events list, faded int64) bool {
	n := len(k.sessions)
	return n > 0 && slices.ContainsFunc(events, func(e *entry) bool {
		return !e.update && k.sessions[max(n-2, 0)].begin <= e.o && e.o < faded
	})
}

// splitState returns the state that becomes inexact when entries go to different keys. part returns an
// entry's destination.
func (k *keyAudit) splitState(entries list, part func(*entry) int) map[string]bool {
	out := make(map[string]bool)
	first := make(map[string]int) // the first part that has each piece of state
	in := func(what string, e *entry) bool {
		if _, found := first[what]; !found {
			first[what] = part(e)
		}
		return first[what] != part(e)
	}
	var visit *entry
	for _, e := range entries {
		for name := range (list{e}).traits() {
			out[inexactTraits] = in("trait "+name, e) || out[inexactTraits]
		}
		if e.update {
			continue
		}
		out[inexactContext] = in("event", e) || out[inexactContext]
		active := k.isActivity(e)
		if visit != nil && e.o < visit.o+k.idle && part(e) != part(visit) {
			// The id's own anonymous events that are no activity can be separated from a transferred session.
			out[inexactSessions] = out[inexactSessions] || active || e.userID != "" || e.key != k.key
		}
		if active {
			visit = e
		}
		for _, d := range k.rules.defs {
			walk(d.When, func(c audience.Condition) {
				if slices.ContainsFunc(matchesOf(c), func(m *audience.Match) bool { return matches(e, m) }) {
					id := k.rules.identity[c]
					out[id] = in("condition "+id, e) || out[id]
				}
			})
		}
	}
	maps.DeleteFunc(out, func(_ string, is bool) bool { return !is })
	return out
}

// overruled reports whether a remaining trait was overridden by a transferred one of a higher standing, so that
// the engine has not retained it.
func overruled(left, gone list) bool {
	by := gone.setters()
	for name, e := range left.setters() {
		if by[name] != nil && by[name].standing() > e.standing() {
			return true
		}
	}
	return false
}

// matchesOf lists a condition's event matches.
func matchesOf(c audience.Condition) []*audience.Match {
	var out []*audience.Match
	switch c := c.(type) {
	case *audience.Count:
		out = append(out, &c.Match, c.Since)
	case *audience.Aggregate:
		out = append(out, &c.Match, c.Since)
	case *audience.Sequence:
		for i := range c.Steps {
			out = append(out, &c.Steps[i].Match)
		}
	}
	return slices.DeleteFunc(out, func(m *audience.Match) bool { return m == nil })
}

// markDependents marks the records of the audiences that depend on inexact state as uncertain.
func (k *keyAudit) markDependents() {
	if len(k.inexact) == 0 {
		return
	}
	for _, key := range k.rules.order {
		if k.dependsOnInexact(k.rules.defs[key].Definition) {
			k.markUncertain(key)
		}
	}
}

// markAllUncertain marks every membership record of the key as uncertain from now on.
func (k *keyAudit) markAllUncertain() {
	for _, key := range k.rules.order {
		k.markUncertain(key)
	}
}

// markUncertain marks a membership record as uncertain from now on. The lifecycle carries the mark to any key
// that it is merged into, even under another definition.
func (k *keyAudit) markUncertain(key membership.AudienceKey) {
	k.audiences[key].uncertain = true
	if !k.isUncertain(key) {
		k.uncertainties[key] = append(k.uncertainties[key], uncertainty{from: membership.Position{At: k.position.At, Seq: k.position.Seq}})
	}
	limits := []string{inexactNumber, inexactLinger, inexactRepeat, inexactStart, inexactPeriod, inexactReread}
	if slices.ContainsFunc(limits, func(limit string) bool { return k.inexact[limit] }) {
		k.uncertainties[key][len(k.uncertainties[key])-1].atLimit = true
	}
}

// uncertainty is a range of positions in which a membership record may differ from the expected one.
type uncertainty struct {
	from  membership.Position
	until *membership.Position // nil while it is open
	// atLimit says that it may follow from one of the limits that markUncertain lists.
	atLimit bool
}

func (d *uncertainty) covers(p membership.Position) bool {
	return p.Compare(d.from) >= 0 && (d.until == nil || p.Compare(*d.until) < 0)
}

// isUncertain reports whether a membership record is uncertain now.
func (k *keyAudit) isUncertain(key membership.AudienceKey) bool {
	ds := k.uncertainties[key]
	return len(ds) > 0 && ds[len(ds)-1].until == nil
}

// checkRuleChange marks the state that is inexact because the definitions changed while a history was in
// transit. A condition that was deleted and restored meanwhile still finds its old state in the transfer. And
// if the history is divided, and the part that stays has only state of deleted conditions, the memberships
// may go with the other part.
func (k *keyAudit) checkRuleChange(p *linkedHistory, entries list, divided bool) {
	if p.rules == nil || p.rules.revision == k.rules.revision {
		return
	}
	for id, since := range p.rules.origin {
		if now, there := k.rules.origin[id]; there && now != since {
			k.markInexact(map[string]bool{id: true})
		}
	}
	k.markInexact(k.inheritedInTransit(p))
	if !divided || k.withHistory(entries, p.inexact).surelyRetained(entries) {
		return
	}
	k.markAllUncertain()
}

// migrateLifecycles adapts a transferred history's lifecycles to the active definitions. The lifecycle of a
// deleted audience ends here, even if a later recipient has the audience again. A new hold_for starts
// counting at the history's final recipient.
func (k *keyAudit) migrateLifecycles(p *linkedHistory) {
	if p.rules == nil || p.rules.revision == k.rules.revision {
		return
	}
	p.lifecycles, p.holdings = maps.Clone(p.lifecycles), maps.Clone(p.holdings)
	maps.DeleteFunc(p.lifecycles, func(key membership.AudienceKey, _ *lifecycle) bool { _, kept := k.rules.defs[key]; return !kept })
	maps.DeleteFunc(p.holdings, func(id string, _ holding) bool { _, kept := k.rules.origin[id]; return !kept })
	for key, a := range p.lifecycles {
		if d, was := p.rules.defs[key]; was && d.HoldFor == 0 {
			a.trueSince = membership.Never
		}
	}
}

// inheritedInTransit lists the conditions that inherit a transferred history's state, because of an edit
// while it was in transit. The auditor cannot know how much their predecessors retained. The simulation's
// ledger checks that no event is lost or counted twice.
func (k *keyAudit) inheritedInTransit(p *linkedHistory) map[string]bool {
	out := make(map[string]bool)
	if p.rules == nil || p.rules.revision == k.rules.revision {
		return out
	}
	looks := p.rules.bySignature()
	for id, c := range k.rules.distinct {
		if _, held := c.(*audience.Held); held {
			continue
		}
		_, kept := p.rules.distinct[id] // it inherits only from narrower conditions, and if it has no state of its own
		for _, other := range looks[k.rules.signature(c)] {
			old := p.rules.distinct[other]
			if takes, _ := canInherit(c, old); takes && onlyAddsNames(c, old) && (!kept || !onlyAddsNames(old, c)) {
				out[id] = true
			}
		}
	}
	return out
}

// expiredAtSender lists the conditions for which a transferred event had left the window by the sender's log
// time, and was dropped, but not by this log's, which is behind.
func (k *keyAudit) expiredAtSender(p *linkedHistory) map[string]bool {
	out := make(map[string]bool)
	for id, c := range k.rules.distinct {
		window := int64(windowOf(c).Last)
		if k.periodPassed(c, p) || window > 0 && slices.ContainsFunc(p.entries, func(e *entry) bool {
			return k.now < e.o+window && e.o+window <= p.at && matchesAny(c, e)
		}) {
			out[id] = true
		}
	}
	return out
}

// dependsOnInexact reports whether an audience depends on inexact state.
func (k *keyAudit) dependsOnInexact(d *audience.Definition) bool {
	out := k.inexact[inexactSessions] && (d.OnSessionEnd == audience.ExitOnSessionEnd || d.MaxEntries != nil && d.MaxEntries.Per == audience.PerSession)
	out = out || k.inexact[inexactTraits] && d.MaxEntries != nil && d.MaxEntries.Zone.Trait != ""
	out = out || (k.inexact[inexactTraits] && d.EnterDuring != nil && readsZoneTrait(d.EnterDuring))
	walk(d.When, func(c audience.Condition) {
		out = out || k.inexact[k.rules.identity[c]] || k.inexact[inexactTraits] && readsZoneTrait(c)
		switch c := c.(type) {
		case *audience.Trait, *audience.Changed:
			out = out || k.inexact[inexactTraits]
		case *audience.ContextProperty:
			out = out || k.inexact[inexactContext]
		case *audience.SessionProperty:
			out = out || k.inexact[inexactSessions] || c.Path == "number" && k.inexact[inexactNumber]
		case *audience.Count:
			out = out || c.Within.Session && k.inexact[inexactSessions]
		case *audience.Aggregate:
			out = out || c.Within.Session && k.inexact[inexactSessions]
		case *audience.Sequence:
			out = out || (c.Lasts == 0 || c.Within.Session) && k.inexact[inexactSessions]
		case *audience.ModelRows:
			out = out || k.valueUncertain(k.rules.values.idOf(c))
		case *audience.Formula:
			out = out || k.valueUncertain(&c.Value)
		case *audience.AttributeRef:
			out = out || k.valueUncertain(k.rules.values.attributes[c.Path]) || k.inexact[inexactTraits] && namesZoneTrait(&c.Comparison)
		case *audience.Membership:
			out = out || k.isUncertain(c.Audience)
		}
	})
	return out
}

// withHistory returns a scratch user that has only the given entries.
func (k *keyAudit) withHistory(l list, lacks map[string]bool) *keyAudit {
	who := &keyAudit{
		history: history{idle: k.idle, noActivity: k.noActivity, keepsPageZone: k.keepsPageZone}, rules: k.rules,
		inexact: lacks, selected: make(map[*audience.Match]list),
	}
	who.reset(l)
	return who
}

// surelyRetained reports whether the engine surely retains something of a list: a session bound, a trait, or
// an event that a condition matches. Anything older is only in the log, and of a session that is split among
// keys only the start and end are known.
func (k *keyAudit) surelyRetained(l list) bool {
	return slices.ContainsFunc(l, func(e *entry) bool {
		return !k.inexact[inexactTraits] && k.setsTrait(e) || !k.inexact[inexactSessions] && k.isSessionBound(e) || !e.update && k.isLatestMatch(e)
	})
}

// isSessionBound reports whether an entry starts or ends a session that is surely retained.
func (k *keyAudit) isSessionBound(e *entry) bool {
	i := slices.IndexFunc(k.sessions, func(v session) bool { return v.begin == e.o || v.last == e.o })
	return k.isActivity(e) && i >= 0 && !k.onlyCounted(i)
}

// setsTrait reports whether an entry set the current value of a trait.
func (k *keyAudit) setsTrait(e *entry) bool {
	for _, setter := range k.list.setters() {
		if setter == e {
			return true
		}
	}
	return false
}

// isLatestMatch reports whether an event is the latest match of a lifetime count, which retains it at any
// age.
func (k *keyAudit) isLatestMatch(e *entry) bool {
	found := false
	for _, d := range k.rules.defs {
		walk(d.When, func(c audience.Condition) {
			count, is := c.(*audience.Count)
			if !is || !count.Within.Lifetime || count.Since != nil || count.Per != nil || k.inexact[k.rules.identity[c]] {
				return
			}
			events := k.matching(c, &count.Match)
			found = found || len(events) > 0 && events[len(events)-1] == e
		})
	}
	return found
}

// Certain removes the transitions in uncertain ranges from both the expected and the stored ones.
//
// A position's order counts all transitions that a message causes, for any key. So where one is removed, the
// message's other transitions are renumbered per membership record. After an uncertain range, a record's n is
// unknown and set to 0.
func (v *Verdict) Certain(stored []membership.Published) (expected []Expected, kept []membership.Published) {
	shifted := make(map[membership.Position]bool) // messages
	for i := range v.Transitions {
		v.shifts(&v.Transitions[i].Published, shifted)
	}
	for i := range stored {
		v.shifts(&stored[i], shifted)
	}
	wanted, found := make(byMessage), make(byMessage)
	for _, t := range v.Transitions {
		if v.certain(&t.Published, shifted, wanted) {
			expected = append(expected, t)
		}
	}
	for _, t := range stored {
		if v.certain(&t, shifted, found) {
			kept = append(kept, t)
		}
	}
	return expected, kept
}

func messageOf(t *membership.Published) membership.Position {
	return membership.Position{At: t.Position.At, Seq: t.Position.Seq}
}

// shifts records the message of a transition that is removed.
func (v *Verdict) shifts(t *membership.Published, shifted map[membership.Position]bool) {
	for _, d := range v.uncertainties[t.Key][t.Audience] {
		if d.covers(t.Position) {
			shifted[messageOf(t)] = true
		}
	}
}

func (v *Verdict) certain(t *membership.Published, shifted map[membership.Position]bool, counted byMessage) bool {
	for _, d := range v.uncertainties[t.Key][t.Audience] {
		if d.covers(t.Position) {
			return false
		}
		if t.Position.Compare(d.from) >= 0 {
			t.N = 0
		}
	}
	if shifted[messageOf(t)] {
		t.Position.Order = counted.place(t)
	}
	return true
}

// byMessage holds the orders of each membership record's transitions at each message.
type byMessage map[string][]int

// place returns a transition's index among those of its record and message. A duplicate gets the same index.
func (b byMessage) place(t *membership.Published) int {
	at := fmt.Sprintf("%s %d %d", recordName(&t.Transition), t.Position.At, t.Position.Seq)
	i := slices.Index(b[at], t.Position.Order)
	if i < 0 {
		i, b[at] = len(b[at]), append(b[at], t.Position.Order)
	}
	return i
}

// markInexact adds to the inexact state.
func (k *keyAudit) markInexact(what map[string]bool) {
	if len(what) > 0 {
		maps.Copy(k.inexact, what)
		k.inexactAt = k.now
	}
}
