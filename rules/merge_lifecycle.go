package rules

import (
	"slices"

	"github.com/usher-audiences/usher/rules/membership"
)

// grant is a membership that a merged id hands to its user. The user's next decision of
// that audience consumes it, and skips hold_for, cooldown and max_entries if it applies.
type grant uint8

const (
	noGrant grant = iota
	// grantIfTrue applies only if the rule is true of the joined history.
	grantIfTrue
	// grantLingering also applies for the rest of the id's linger, which began at the
	// lifeRecord's turned.
	grantLingering
)

// granted reports whether a grant applies, given the truth of the joined history.
func (r *memberRecord) granted() bool {
	return r.grant == grantLingering || r.grant == grantIfTrue && r.raw
}

// lingers reports whether a membership, own or granted, rests on linger alone.
func (r *memberRecord) lingers() bool { return r.member && !r.raw || r.grant == grantLingering }

// plausibleLingers returns the decisions in which a past lingers and that the key's own
// history does not rule out. It must be called before the past is joined.
func (e *Evaluator) plausibleLingers(past *State) (plausible []decisionIndex) {
	for i := range past.members {
		if rec := &past.members[i]; rec.lingers() && e.set.decisions[rec.decision].root.couldBe(e, true) {
			plausible = append(plausible, rec.decision)
		}
	}
	return plausible
}

// couldBe reports whether the tree could have had a truth for this key with another id's
// history added. Only buckets, and conditions that differ from those of an unknown key,
// are taken as settled.
func (n *node) couldBe(e *Evaluator, want bool) bool {
	switch n.kind {
	case leafNode:
		return e.holds(n.cond) == want || !e.settles(n.cond)
	case notNode:
		return n.kids[0].couldBe(e, !want)
	}
	could := 0
	for i := range n.kids {
		if n.kids[i].couldBe(e, want) {
			could++
		}
	}
	if want {
		return could >= n.need
	}
	return could > len(n.kids)-n.need
}

// settles reports whether the key's own id or history determines a condition.
func (e *Evaluator) settles(c condIndex) bool {
	switch e.set.conds[c].leaf.(type) {
	case *bucketLeaf:
		return true
	case *heldLeaf:
		return false
	}
	own, holds := e.state, e.holds(c)
	defer func() { e.state = own }()
	e.state = &State{}
	return e.holds(c) != holds
}

// joinLifecycles takes over the progress of a past's audiences and held conditions.
// plausible is the result of plausibleLingers.
func (e *Evaluator) joinLifecycles(past *State, plausible []decisionIndex) {
	for i := range past.lives {
		e.joinLimits(&past.lives[i])
	}
	for _, theirs := range past.members {
		st := e.state
		i, ok := searchMember(st.members, theirs.decision)
		if !ok {
			st.members = slices.Insert(st.members, i, memberRecord{decision: theirs.decision, since: e.now, wake: membership.Never})
		}
		own := &st.members[i]
		if e.set.decisions[theirs.decision].audience.Definition == nil {
			if theirs.raw && (!own.raw || theirs.since < own.since) {
				own.raw, own.since = true, theirs.since
			}
			continue
		}
		turned := membership.Never
		if j, ok := searchLife(past.lives, theirs.decision); ok {
			turned = past.lives[j].turned
		}
		e.joinMembership(own, &theirs, turned, slices.Contains(plausible, theirs.decision))
	}
}

// joinLimits adds another id's last exit and entries, for cooldown and max_entries.
func (e *Evaluator) joinLimits(theirs *lifeRecord) {
	own := e.state.lifeOf(theirs.decision)
	if theirs.exited && (!own.exited || theirs.exitAt > own.exitAt) {
		own.exited, own.exitAt = true, theirs.exitAt
	}
	own.entries = slices.Sorted(slices.Values(slices.Concat(own.entries, theirs.entries)))
	if a := e.set.decisions[theirs.decision].audience.Definition; a != nil && a.MaxEntries != nil {
		own.entries = own.entries[max(0, len(own.entries)-a.MaxEntries.Count):]
	}
}

// joinMembership joins another id's state of one audience, whose truth last changed at
// turned. A truth found of that id alone never starts or restarts the user's linger.
func (e *Evaluator) joinMembership(own, theirs *memberRecord, turned int64, lingers bool) {
	ended := e.set.decisions[own.decision].exitsWithSession() && e.openVisit() == nil
	if (theirs.member || theirs.grant != noGrant) && !own.member && own.grant == noGrant && !ended {
		own.grant, own.since = grantIfTrue, theirs.since
	}
	if turned != membership.Never {
		turned = min(turned, e.now) // the other partition's clock may be ahead
	}
	switch {
	case own.lingers():
		if life := e.state.lifeOf(own.decision); lingers {
			life.turned = max(life.turned, turned)
		}
	case lingers && own.grant != noGrant:
		own.grant, own.raw = grantLingering, false
		e.state.lifeOf(own.decision).turned = turned
	case theirs.raw:
		life := e.state.lifeOf(own.decision)
		own.raw, life.turned = true, min(life.turned, turned)
	}
}

// lifeOf returns the lifecycle record of a decision, which it adds if there is none.
func (s *State) lifeOf(d decisionIndex) *lifeRecord {
	i, ok := searchLife(s.lives, d)
	if !ok {
		s.lives = slices.Insert(s.lives, i, lifeRecord{decision: d, turned: membership.Never})
	}
	return &s.lives[i]
}
