package audit

import (
	"slices"

	"github.com/usher-audiences/usher/rules/audience"
	"github.com/usher-audiences/usher/rules/membership"
)

// ruledOut lists the audiences whose rule the key's own history contradicts, whatever
// another id did. It must be called before that id's history is joined.
func (k *keyAudit) ruledOut() map[membership.AudienceKey]bool {
	stranger := newKeyAudit(k.key, &Config{Idle: audience.Millis(k.idle)}, k.force)
	stranger.now = k.now
	out := make(map[membership.AudienceKey]bool)
	for key, d := range k.force.defs {
		possible, _ := k.outcomes(d.When, stranger)
		out[key] = !possible
	}
	return out
}

// outcomes reports whether a condition can be true and whether it can be false, if only
// that is certain in which the key differs from a stranger.
func (k *keyAudit) outcomes(c audience.Condition, stranger *keyAudit) (canHold, canFail bool) {
	need, negated := 1, false
	switch c := c.(type) {
	case *audience.Held:
		return true, true
	case *audience.Not:
		negated = true
	case *audience.AtLeast:
		need = c.N
	case *audience.Group:
		if negated = c.Kind == audience.None; c.Kind == audience.All {
			need = len(c.Of)
		}
	default:
		_, bucket := c.(*audience.Bucket)
		truth := k.truth(c)
		open := !bucket && truth == stranger.truth(c)
		return truth || open, !truth || open
	}
	most, least := 0, 0 // members that are true
	for _, member := range membersOf(c) {
		holds, fails := k.outcomes(member, stranger)
		if holds {
			most++
		}
		if !fails {
			least++
		}
	}
	if negated {
		return least < need, most >= need
	}
	return most >= need, least < need
}

// merge takes over another id's lifecycles and evaluates every audience once on the joined list.
func (k *keyAudit) merge(from membership.UserKey, others map[membership.AudienceKey]*lifecycle, ruledOut map[membership.AudienceKey]bool) {
	for _, key := range k.force.order {
		a, d, other := k.audiences[key], k.force.defs[key], others[key]
		if other == nil {
			continue
		}
		a.addLimits(other, d.Definition)
		if other.doubtful {
			k.doubtOf(key)
		}
		if !k.force.active(key) {
			continue
		}
		if !a.member && (d.OnSessionEnd != audience.ExitOnSessionEnd || k.open(k.now) != nil) {
			a.offered = a.offered || other.member || other.offered
		}
		a.unite(other, k.now, ruledOut[key])
	}
	k.evaluate(cause{word: membership.CauseMerge, with: from})
}

// addLimits counts another id's exits and entries with the key's own.
func (a *lifecycle) addLimits(b *lifecycle, d *audience.Definition) {
	if b.exited {
		a.lastExit = max(b.lastExit, a.lastExit)
		a.exited = true
	}
	if d.MaxEntries != nil {
		a.entries = slices.Sorted(slices.Values(append(slices.Clone(a.entries), b.entries...)))
		a.entries = a.entries[max(0, len(a.entries)-d.MaxEntries.Count):]
	}
}

// unite joins the clocks of hold_for and linger. Only a linger that is already running
// carries over, and only if the rule may have been true of the person.
func (a *lifecycle) unite(b *lifecycle, now int64, ruledOut bool) {
	carries := b.lingers() && !ruledOut
	since := b.trueSince
	if since != membership.Never {
		since = min(since, now)
	}
	switch {
	case a.lingers():
		if carries {
			a.falseSince = max(a.falseSince, min(b.falseSince, now))
		}
	case carries && a.offered:
		a.inherits, a.truth, a.falseSince = true, false, min(b.falseSince, now)
	case b.truth && a.truth:
		a.trueSince = min(a.trueSince, since)
	case b.truth:
		a.truth, a.trueSince = true, since
	}
}
