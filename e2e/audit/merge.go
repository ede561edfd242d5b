package audit

import (
	"cmp"
	"slices"

	"github.com/usher-audiences/usher/rules/audience"
	"github.com/usher-audiences/usher/rules/membership"
)

// merge takes over another id's lifecycles and evaluates every audience once on the joined list.
func (k *keyAudit) merge(from membership.UserKey, at int64, others map[membership.AudienceKey]*lifecycle) {
	for _, key := range k.rules.order {
		a, d, other := k.audiences[key], k.rules.defs[key], others[key]
		if other == nil {
			continue
		}
		a.addLimits(other, d.Definition)
		a.addEnrollment(other.enrollment, d.Definition)
		if other.uncertain {
			k.markUncertain(key)
		}
		if !k.rules.active(key) {
			continue
		}
		if !a.member && (d.OnSessionEnd != audience.ExitOnSessionEnd || k.openSession(k.now) != nil) {
			a.offered = a.offered || other.member || other.offered
		}
		a.mergeHoldFor(other, k.now)
		a.waitCause = cmp.Or(a.waitCause, other.waitCause)
	}
	k.evaluate(cause{word: membership.CauseMerge, with: from, old: k.now-at > importedAfter})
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

// mergeHoldFor joins the clocks of hold_for. The key's own linger runs on unchanged.
func (a *lifecycle) mergeHoldFor(b *lifecycle, now int64) {
	since := b.trueSince
	if since != membership.Never {
		since = min(since, now)
	}
	switch {
	case b.truth && a.truth:
		a.trueSince = min(a.trueSince, since)
	case b.truth && !a.member:
		a.truth, a.trueSince = true, since
	}
}
