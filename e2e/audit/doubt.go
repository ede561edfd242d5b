package audit

import (
	"fmt"
	"maps"
	"slices"

	"github.com/usher-audiences/usher/rules/audience"
	"github.com/usher-audiences/usher/rules/membership"
)

// Sessions remember no more than their conditions can ask for. When somebody
// signs in who has gone on meanwhile, what newer things have taken the place of
// cannot be given away any more: the last three of five events, a trait that was
// set again, where a visit was when it is divided. The auditor has the whole list,
// and says from where on the two may differ, and in which registers.

// sessionsMax is how many sessions a state surely remembers in full, the newest. No result of the
// auditor depends on it, only which results of a merge are certain.
const sessionsMax = 8

// What may be lacking is named by the identity of a condition or by one of these.
const (
	inexactSessions = "visits"
	inexactTraits   = "traits"
	inexactContext  = "context"
	inexactNumber   = "number" // of the session
	inexactLinger   = "linger" // the events by which a merge keeps or ends one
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

// joinedWith is somebody who has the key's history and a past.
func (k *keyAudit) joinedWith(p *linkedHistory) *keyAudit {
	all := slices.Clone(k.list)
	for _, e := range p.entries {
		all = all.with(e)
	}
	return k.withHistory(all, nil)
}

// checkSessionNumber notes, before a past is taken in, whether it joins sessions that are only counted.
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

// AtMergeLimit reports whether a merge has reached a limit that the specification names, beyond
// which only what [Verdict.Certain] leaves is binding.
func (v *Verdict) AtMergeLimit() bool {
	for _, registers := range v.uncertainties {
		for _, ds := range registers {
			if slices.ContainsFunc(ds, func(d uncertainty) bool { return d.atLimit }) {
				return true
			}
		}
	}
	return false
}

// joinedIdles is how long, in idle times, a key remembers what it did for visits that
// signing in may join.
const joinedIdles = 48

// expireActivity forgets, for all that looks at visits, what lies before the newest two and longer
// ago than signing in joins visits.
func (k *keyAudit) expireActivity() {
	if n := len(k.sessions); n > 0 {
		k.expiredBefore = max(k.expiredBefore, min(k.now-joinedIdles*k.idle+1, k.sessions[max(n-2, 0)].begin))
	}
}

// reachesBack reports whether a visit that is made of two keys' reaches back to what one
// of them had forgotten.
func (k *keyAudit) reachesBack(events list, faded int64) bool {
	n := len(k.sessions)
	return n > 0 && slices.ContainsFunc(events, func(e *entry) bool {
		return !e.update && k.sessions[max(n-2, 0)].begin <= e.o && e.o < faded
	})
}

// splitState names what is not whole when entries go different ways: which one says part.
func (k *keyAudit) splitState(entries list, part func(*entry) int) map[string]bool {
	out := make(map[string]bool)
	first := make(map[string]int) // the part in which something is found first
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
			// What an id did itself without naming a user can be taken out of a visit that goes.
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

// overruled reports whether something that pages said is not remembered, because of
// what a server said that is gone.
func overruled(left, gone list) bool {
	by := gone.setters()
	for name, e := range left.setters() {
		if e.public && by[name] != nil && !by[name].public {
			return true
		}
	}
	return false
}

// matchesOf lists what a condition looks for.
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

// markDependents notes from which position on registers may be others than expected.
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

// markAllUncertain notes that every register may be another than expected from now on.
func (k *keyAudit) markAllUncertain() {
	for _, key := range k.rules.order {
		k.markUncertain(key)
	}
}

// markUncertain notes that a register may be another than expected from now on. So may that
// of whoever is given what the lifecycle remembers, also by another definition.
func (k *keyAudit) markUncertain(key membership.AudienceKey) {
	k.audiences[key].uncertain = true
	if !k.isUncertain(key) {
		k.uncertainties[key] = append(k.uncertainties[key], uncertainty{from: membership.Position{At: k.position.At, Seq: k.position.Seq}})
	}
	if k.inexact[inexactNumber] || k.inexact[inexactLinger] {
		k.uncertainties[key][len(k.uncertainties[key])-1].atLimit = true
	}
}

// uncertainty is a stretch of a register in which it may be another than expected.
type uncertainty struct {
	from  membership.Position
	until *membership.Position // nil while it goes on
	// atLimit says that it may follow from lacksNumber or lacksLinger.
	atLimit bool
}

func (d *uncertainty) covers(p membership.Position) bool {
	return p.Compare(d.from) >= 0 && (d.until == nil || p.Compare(*d.until) < 0)
}

// isUncertain reports whether a register may be another than expected now.
func (k *keyAudit) isUncertain(key membership.AudienceKey) bool {
	ds := k.uncertainties[key]
	return len(ds) > 0 && ds[len(ds)-1].until == nil
}

// checkRuleChange notes what is not certain of a past on whose way the definitions changed. A
// condition that went and came back meanwhile still finds there what it had counted. And
// if a part of it goes on, and all that this one holds is of conditions that went, the
// memberships may go with the other.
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

// migrateLifecycles has the lifecycles of a past go on by the definitions that are in force now. One
// of an audience that is deleted ends here, and does not go on to where it is defined again. A
// truth that did not have to wait before begins to wait where the past stays.
func (k *keyAudit) migrateLifecycles(p *linkedHistory) {
	if p.rules == nil || p.rules.revision == k.rules.revision {
		return
	}
	p.lifecycles, p.heldSince = maps.Clone(p.lifecycles), maps.Clone(p.heldSince)
	maps.DeleteFunc(p.lifecycles, func(key membership.AudienceKey, _ *lifecycle) bool { _, kept := k.rules.defs[key]; return !kept })
	maps.DeleteFunc(p.heldSince, func(id string, _ int64) bool { _, kept := k.rules.origin[id]; return !kept })
	for key, a := range p.lifecycles {
		if d, was := p.rules.defs[key]; was && d.HoldFor == 0 {
			a.trueSince = membership.Never
		}
	}
}

// inheritedInTransit lists the conditions that take over what a past holds of others that looked
// for the same before an edit. How much of it those remembered is not known here; that
// nothing is lost or counted twice the simulation's ledger demands.
func (k *keyAudit) inheritedInTransit(p *linkedHistory) map[string]bool {
	out := make(map[string]bool)
	if p.rules == nil || p.rules.revision == k.rules.revision {
		return out
	}
	for id := range k.rules.inheritances(p.rules) {
		if _, held := k.rules.distinct[id].(*audience.Held); !held {
			out[id] = true
		}
	}
	return out
}

// expiredAtSender lists the conditions for which something of a past is too old by the log that it
// comes from, where nobody remembers it any more, and not by this one, which is behind.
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

// dependsOnInexact reports whether an audience depends on what may be lacking.
func (k *keyAudit) dependsOnInexact(d *audience.Definition) bool {
	out := k.inexact[inexactSessions] && (d.OnSessionEnd == audience.ExitOnSessionEnd || d.MaxEntries != nil && d.MaxEntries.Per == audience.PerSession)
	out = out || k.inexact[inexactTraits] && d.MaxEntries != nil && d.MaxEntries.Zone.Trait != ""
	walk(d.When, func(c audience.Condition) {
		out = out || k.inexact[k.rules.identity[c]] || k.inexact[inexactTraits] && readsZoneTrait(c)
		switch c := c.(type) {
		case *audience.Trait:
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
		case *audience.AttributeRef:
			out = out || k.valueUncertain(k.rules.values.attributes[c.Path]) || k.inexact[inexactTraits] && namesZoneTrait(&c.Comparison)
		case *audience.Membership:
			out = out || k.isUncertain(c.Audience)
		}
	})
	return out
}

// withHistory is somebody of whom no more is known than what a key is given and passes on.
func (k *keyAudit) withHistory(l list, lacks map[string]bool) *keyAudit {
	who := &keyAudit{
		history: history{idle: k.idle, noActivity: k.noActivity}, rules: k.rules,
		inexact: lacks, selected: make(map[*audience.Match]list),
	}
	who.reset(l)
	return who
}

// surelyRetained reports whether something is surely remembered of a list: a visit, a trait,
// or what a condition looks for. Of what is older than all that it is only a log that
// tells; and of a visit that several have parts of, its beginning and its end are known.
func (k *keyAudit) surelyRetained(l list) bool {
	return slices.ContainsFunc(l, func(e *entry) bool {
		return !k.inexact[inexactTraits] && k.setsTrait(e) || !k.inexact[inexactSessions] && k.isSessionBound(e) || !e.update && k.isLatestMatch(e)
	})
}

// isSessionBound reports whether a session that is surely remembered begins or ends with an entry.
func (k *keyAudit) isSessionBound(e *entry) bool {
	i := slices.IndexFunc(k.sessions, func(v session) bool { return v.begin == e.o || v.last == e.o })
	return k.isActivity(e) && i >= 0 && !k.onlyCounted(i)
}

// setsTrait reports whether some trait is from an entry.
func (k *keyAudit) setsTrait(e *entry) bool {
	for _, setter := range k.list.setters() {
		if setter == e {
			return true
		}
	}
	return false
}

// isLatestMatch reports whether a condition looks for an event whatever its age, and for none
// that came later.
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

// Certain leaves out of what is expected of a partition's registers, and of what
// is stored, what follows a loss that cannot be avoided. Where something is left out of
// what a message led to, the others are counted by register, of whatever key: their order
// counts on through all that follows from it. And how many a register has had is not
// certain any more.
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

// shifts notes the message of a transition that is left out.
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

// byMessage has the orders of a register's transitions at each message.
type byMessage map[string][]int

// place is which of its register's transitions at its message one is, from 0. One that is
// stored again has the same place.
func (b byMessage) place(t *membership.Published) int {
	at := fmt.Sprintf("%s %d %d", recordName(&t.Transition), t.Position.At, t.Position.Seq)
	i := slices.Index(b[at], t.Position.Order)
	if i < 0 {
		i, b[at] = len(b[at]), append(b[at], t.Position.Order)
	}
	return i
}

// markInexact takes over what may be lacking.
func (k *keyAudit) markInexact(what map[string]bool) {
	if len(what) > 0 {
		maps.Copy(k.inexact, what)
		k.inexactAt = k.now
	}
}
