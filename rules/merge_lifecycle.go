package rules

import (
	"slices"

	"github.com/usher-audiences/usher/rules/membership"
)

// joinLifecycles merges the progress of another id's audiences and held conditions.
func (e *Evaluator) joinLifecycles(history *State) {
	limits := &State{lifecycles: slices.Clone(history.lifecycles)}
	for _, theirs := range history.members {
		st := e.state
		i, ok := searchMember(st.members, theirs.decision)
		if !ok {
			st.members = slices.Insert(st.members, i, membershipState{decision: theirs.decision, since: e.now, wake: membership.Never})
		}
		own := &st.members[i]
		if e.set.decisions[theirs.decision].audience.Definition == nil {
			if theirs.raw && (!own.raw || theirs.since < own.since) {
				own.raw, own.since = true, theirs.since
			}
			own.joinScheduled(&theirs)
			continue
		}
		turned := membership.Never
		if j, ok := searchLifecycle(history.lifecycles, theirs.decision); ok {
			turned = history.lifecycles[j].flippedAt
		}
		ended := e.lacksSession(&e.set.decisions[own.decision])
		if (theirs.member || theirs.grant) && !own.member && !own.grant && !ended && e.moveEntry(&theirs, limits) {
			own.grant, own.since = true, theirs.since
		}
		e.joinMembership(own, &theirs, turned)
		own.joinScheduled(&theirs)
	}
	for i := range limits.lifecycles {
		e.joinLimits(&limits.lifecycles[i])
	}
}

// moveEntry reports whether the key's own cooldown, max_entries and caps allow another id's membership. It takes the
// entry that began it out of that id's limits, and counts it for the key if they do. Otherwise the key's own entry
// will count, unless it would repeat an announcement. An entry that used no slot of a cap needs none.
func (e *Evaluator) moveEntry(theirs *membershipState, limits *State) bool {
	dec, life := &e.set.decisions[theirs.decision], e.lifecycle(theirs.decision, false)
	allowed := !life.exited || later(life.exitAt, dec.audience.Cooldown) <= e.now
	var counted []decisionIndex
	for _, of := range append(slices.Clip(dec.caps), theirs.decision) {
		at := -1
		i, ok := searchLifecycle(limits.lifecycles, of)
		if ok && e.set.decisions[of].limit != nil {
			at = slices.Index(limits.lifecycles[i].entries, theirs.since)
		}
		if at >= 0 {
			limits.lifecycles[i].entries = slices.Delete(slices.Clone(limits.lifecycles[i].entries), at, at+1)
			counted = append(counted, of)
		}
		if at >= 0 || of == theirs.decision {
			allowed = allowed && e.limitEnd(&e.set.decisions[of], e.lifecycle(of, false).entries) <= e.now
		}
	}
	for _, of := range counted {
		if allowed || dec.announces {
			e.joinLimits(&lifecycleRecord{decision: of, entries: []int64{theirs.since}})
		}
	}
	return allowed
}

// joinLimits adds another id's last exit and entries, for cooldown, max_entries and caps.
func (e *Evaluator) joinLimits(theirs *lifecycleRecord) {
	own := e.state.lifecycleOf(theirs.decision)
	if theirs.exited && (!own.exited || theirs.exitAt > own.exitAt) {
		own.exited, own.exitAt = true, theirs.exitAt
	}
	own.entries = slices.Sorted(slices.Values(slices.Concat(own.entries, theirs.entries)))
	if limit := e.set.decisions[theirs.decision].limit; limit != nil {
		own.entries = own.entries[max(0, len(own.entries)-limit.Count):]
	}
}

// joinMembership merges another id's state of one audience, whose result last changed at turned. It never
// starts or extends a linger: a rule that was true of the id alone may never have been true of the user.
// [Evaluator.joinLingers] takes over a running one.
func (e *Evaluator) joinMembership(own, theirs *membershipState, turned int64) {
	own.interrupted = own.interrupted || theirs.interrupted
	own.awaitsSlot = own.awaitsSlot || theirs.awaitsSlot
	if lingers := own.member && !own.raw; lingers || !theirs.raw {
		return
	}
	if turned != membership.Never {
		turned = min(turned, e.now) // the other partition's clock may be ahead
	}
	life := e.state.lifecycleOf(own.decision)
	own.raw, life.flippedAt = true, min(life.flippedAt, turned)
}

// lifecycleOf returns the lifecycle record of a decision, which it adds if there is none.
func (s *State) lifecycleOf(d decisionIndex) *lifecycleRecord {
	i, ok := searchLifecycle(s.lifecycles, d)
	if !ok {
		s.lifecycles = slices.Insert(s.lifecycles, i, lifecycleRecord{decision: d, flippedAt: membership.Never})
	}
	return &s.lifecycles[i]
}
