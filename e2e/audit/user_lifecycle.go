package audit

import (
	"slices"

	"github.com/usher-audiences/usher/rules/audience"
	"github.com/usher-audiences/usher/rules/membership"
)

const dayMillis = 24 * 60 * 60 * 1000

// lifecycle is the key's state in one audience between evaluations.
type lifecycle struct {
	truth      bool
	trueSince  int64
	falseSince int64
	member     bool
	shadow     bool // the membership is in the shadow record
	lastExit   int64
	exited     bool    // lastExit is set
	entries    []int64 // times of the latest entries, for max_entries
	uncertain  bool    // it depends on inexact state
	queued     bool    // a cap has blocked the next entry
	offered    bool    // a merged id was a member; cleared by the next evaluation
	lingers    bool    // while offered: that id's linger goes on from falseSince
	marked     bool    // a schedule causes the next transition
	// waitCause began the wait for the next entry; empty for the user or time.
	waitCause membership.Cause
	// interrupted is keyAudit.applied when an edit made the rule false for a member, -1 if that was a merged id, or 0.
	interrupted int
	enteredAt   int64

	enrollment *enrollment // nil unless the key is enrolled
	withheld   bool        // the member is held out
}

func (a *lifecycle) isMember() bool { return a != nil && a.member && !a.withheld }

// carried reports whether the membership of a merged id goes on.
func (a *lifecycle) carried() bool { return a.offered && (a.truth || a.lingers) }

// flip notes the raw truth found at now, and reports whether it changed.
func (a *lifecycle) flip(truth bool, now int64) (changed bool) {
	if a.trueSince == membership.Never { // hold_for starts counting now
		a.trueSince = now
	}
	if a.queued = a.queued && truth && !a.member; truth == a.truth {
		return false
	}
	a.truth = truth
	if truth {
		a.trueSince = now
	} else {
		a.falseSince = now
	}
	return true
}

// decide applies the lifecycle settings to the raw truth, and reports whether the key should be a member now.
func (a *lifecycle) decide(d *audience.Definition, k *keyAudit, ended bool) bool {
	if k.outsideSchedule(d.Audience) {
		return false
	}
	if a.member || a.carried() {
		if ended && d.OnSessionEnd == audience.ExitOnSessionEnd {
			return false
		}
		return a.truth || k.now < a.falseSince+int64(d.Linger)
	}
	switch {
	case !a.truth,
		k.now < a.trueSince+int64(d.HoldFor),
		a.exited && k.now < a.lastExit+int64(d.Cooldown),
		k.lacksSession(d),
		k.outsideHours(d):
		return false
	}
	return d.MaxEntries == nil || a.entriesSince(k.periodBegin(d.MaxEntries)) < d.MaxEntries.Count
}

// lacksSession reports whether on_session_end blocks an entry now.
func (k *keyAudit) lacksSession(d *audience.Definition) bool {
	return d.OnSessionEnd == audience.ExitOnSessionEnd && k.openSession(k.now) == nil
}

// periodBegin is since when entries count for max_entries.
func (k *keyAudit) periodBegin(limit *audience.MaxEntries) int64 {
	switch {
	case limit.Per == audience.PerSession && len(k.sessions) > 0:
		return k.sessions[len(k.sessions)-1].begin
	case limit.Per == audience.PerDay:
		return periodOf(audience.PeriodDay, k.now, k.location(limit.Zone))
	case limit.Within > 0:
		return k.now - int64(limit.Within) + 1
	}
	return 0
}

func (a *lifecycle) entriesSince(begin int64) int {
	n := 0
	for _, at := range a.entries {
		if at >= begin {
			n++
		}
	}
	return n
}

// enter begins a membership. Sent says that a trigger sends the entry, if the audience is active.
func (a *lifecycle) enter(d *audience.Definition, now int64, sent bool) {
	a.member, a.enteredAt = true, now
	if d.MaxEntries != nil && d.MaxEntries.NewEntriesOnly && (!sent || d.Status != audience.Active) {
		return
	}
	a.count(d.MaxEntries, now)
}

// count records entries for a limit, which may be nil.
func (a *lifecycle) count(limit *audience.MaxEntries, entries ...int64) {
	if limit != nil {
		a.entries = slices.Sorted(slices.Values(slices.Concat(a.entries, entries)))
		a.entries = a.entries[max(0, len(a.entries)-limit.Count):]
	}
}

// leave ends a membership. It records the exit only for a cooldown, because the recipient of a merge may have
// an earlier log time.
func (a *lifecycle) leave(d *audience.Definition, now int64) {
	if a.member, a.withheld = false, false; d.Cooldown > 0 {
		a.exited, a.lastExit = true, now
	}
}

// carry adapts the lifecycle to a definition that changes at now. A new limit counts from now, and an exit
// whose edited cooldown is over is dropped.
func (a *lifecycle) carry(before, after *audience.Definition, now int64) {
	if before == nil || after.Cap != nil {
		return
	}
	if before.HoldFor == 0 {
		a.trueSince = membership.Never // until the next evaluation
	}
	if before.Cooldown != after.Cooldown && now >= a.lastExit+int64(before.Cooldown) {
		a.exited = false
	}
	if before.MaxEntries == nil || after.MaxEntries == nil {
		a.entries = nil
	}
}
