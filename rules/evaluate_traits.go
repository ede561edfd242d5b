package rules

import "github.com/usher-audiences/usher/rules/membership"

// Update applies a trait update with event time at; seq and partition are as for [Evaluator.Count]. For each
// name the latest value wins, but a public value never overrides one that a server set.
func (e *Evaluator) Update(u *TraitUpdate, at int64, seq uint64, partition int) *membership.Rejection {
	by := setBy{public: u.Public, untrusted: u.Public}
	if u.Oversize != nil {
		by.untrusted = u.Public && !u.Oversize.verified
		u = e.withoutKnownAddresses(u)
	}
	return e.updateTraits(u, by, at, seq, partition)
}

// Identify is [Evaluator.Update] for the traits of an identify call, which may be verified.
func (e *Evaluator) Identify(ev *Event, at int64, seq uint64, partition int) *membership.Rejection {
	u := &TraitUpdate{Traits: ev.Traits, context: ev.context, ofEvent: true}
	by := setBy{public: ev.Public, untrusted: !ev.trusted()}
	return e.updateTraits(u, by, at, seq, partition)
}

// updateTraits updates the trait cache, and touches the conditions that read a changed trait.
func (e *Evaluator) updateTraits(u *TraitUpdate, by setBy, at int64, seq uint64, partition int) *membership.Rejection {
	if len(u.Traits) == 0 {
		return nil
	}
	before := e.state.Traits
	evicted, rejection := e.storeTraits(u, e.positionOf(at, seq, partition), by)
	if rejection != nil {
		return rejection
	}
	applied := appliedUpdate{TraitUpdate: u, before: before, evicted: evicted, by: by, at: at}
	for name, sent := range u.Traits { // marks only; their order does not matter
		if !e.isCopiedZone(u, name) {
			e.noteIgnored(name, sent, by.public)
		}
		e.set.traits.changed(e, name, before, e.state.Traits)
		e.recordChanges(name, &applied)
	}
	for _, name := range evicted {
		e.set.traits.changed(e, name, before, e.state.Traits)
		e.recordChanges(name, &applied)
	}
	return nil
}

// timezoneTrait is the trait into which a gateway can copy a call's context.timezone.
const timezoneTrait = "timezone"

// isCopiedZone reports whether a trait of an update may be that copy, which its sender has not asked to store.
func (e *Evaluator) isCopiedZone(u *TraitUpdate, name string) bool {
	if name != timezoneTrait || !e.set.level.IgnoresLoneTimezone() {
		return false
	}
	zone := textAt(memberAt(u.context, "timezone"))
	return zone != "" && u.Traits[name] == any(zone)
}

// storeTraits applies [Traits.mergeInto] to the current state.
func (e *Evaluator) storeTraits(u *TraitUpdate, p position, by setBy) ([]string, *membership.Rejection) {
	st := e.state
	long := len(st.Traits)/8 > e.unindexedMax
	buffer := e.traitBuffers.get(len(st.Traits)+len(u.Traits), long)
	merged, evicted, rejection := st.Traits.mergeInto(buffer, u, p, by, e.traitRules())
	if rejection != nil {
		return nil, rejection
	}
	e.markDeclined(merged)
	if long {
		e.traitBuffers.replace(st.Traits, merged)
		st.dropTimelines()
	}
	st.Traits = merged
	return evicted, nil
}

// markDeclined marks the withdrawals that [Evaluator.Decline] has listed, in traits that are not yet the state's.
func (e *Evaluator) markDeclined(merged Traits) {
	for _, name := range e.declined {
		if i, found := merged.search(name); found {
			t := &merged[i]
			t.declined = t.neverGranted && !e.state.Traits.withdrawsForUser(e.consents().find(name))
		}
	}
}

// traitBuffers reuses the memory of long lists of traits. A user may have thousands, and a new
// list for each update would keep the garbage collector busy.
type traitBuffers struct {
	replaced Traits // by the current step, which may still be undone
	free     Traits
}

// begin frees the list that the last step replaced.
func (b *traitBuffers) begin() {
	if b.replaced != nil {
		b.free, b.replaced = b.replaced, nil
	}
}

// get returns an empty list with room for n traits. Only the memory of long lists is reused.
func (b *traitBuffers) get(n int, long bool) Traits {
	if !long {
		return make(Traits, 0, n)
	}
	if cap(b.free) < n || cap(b.free) > 2*n {
		b.free = make(Traits, 0, n+n/8)
	}
	return b.free[:0]
}

// replace records that merged, a long list from get, takes the place of old.
func (b *traitBuffers) replace(old, merged Traits) {
	clear(merged[len(merged):cap(merged)]) // it may have been another user's
	b.free = nil
	b.replaced = old
}
