package audit

import (
	"github.com/usher-audiences/usher/rules/audience"
	"github.com/usher-audiences/usher/rules/membership"
)

const dayMillis = 24 * 60 * 60 * 1000

// lifecycle is one audience's lifecycle for the key, followed from evaluation
// to evaluation.
type lifecycle struct {
	truth      bool
	trueSince  int64
	falseSince int64
	member     bool
	shadow     bool // the register that the membership stands in
	lastExit   int64
	exited     bool    // lastExit is set
	entries    []int64 // when, the newest that max_entries may need
	uncertain  bool    // it rests on something that may be lacking
	offered    bool    // a merged id was a member; cleared by the next evaluation
	lingers    bool    // while offered: that id's linger goes on from falseSince
	// waitCause began the wait for the next entry; empty for the user or time.
	waitCause membership.Cause

	enrollment *enrollment // nil unless the key is enrolled
	withheld   bool        // the member is held out
}

func (a *lifecycle) isMember() bool { return a != nil && a.member && !a.withheld }

// carried reports whether the membership of a merged id goes on.
func (a *lifecycle) carried() bool { return a.offered && (a.truth || a.lingers) }

// flip notes the raw truth found at now, and reports whether it changed.
func (a *lifecycle) flip(truth bool, now int64) (changed bool) {
	if a.trueSince == membership.Never { // nothing counted from it until now
		a.trueSince = now
	}
	if truth == a.truth {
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

// decide passes the raw truth through the lifecycle: should the key be a
// member now?
func (a *lifecycle) decide(d *audience.Definition, k *keyAudit, ended bool) bool {
	mustLeave := d.OnSessionEnd == audience.ExitOnSessionEnd
	if a.member || a.carried() {
		if mustLeave && ended {
			return false
		}
		return a.truth || k.now < a.falseSince+int64(d.Linger)
	}
	switch {
	case !a.truth,
		k.now < a.trueSince+int64(d.HoldFor),
		a.exited && k.now < a.lastExit+int64(d.Cooldown),
		mustLeave && k.openSession(k.now) == nil:
		return false
	}
	return d.MaxEntries == nil || a.entriesSince(k.periodBegin(d.MaxEntries)) < d.MaxEntries.Count
}

// periodBegin is since when entries count for max_entries.
func (k *keyAudit) periodBegin(limit *audience.MaxEntries) int64 {
	switch {
	case limit.Per == audience.PerSession && len(k.sessions) > 0:
		return k.sessions[len(k.sessions)-1].begin
	case limit.Per == audience.PerDay:
		return periodOf(audience.PeriodDay, k.now, k.location(limit.Zone))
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

// enter begins a membership.
func (a *lifecycle) enter(d *audience.Definition, now int64) {
	a.member = true
	if d.MaxEntries != nil {
		a.entries = append(a.entries, now)
		a.entries = a.entries[max(0, len(a.entries)-d.MaxEntries.Count):]
	}
}

// leave remembers the exit for the cooldown, if there is one: the log of whoever is given
// it may be behind.
func (a *lifecycle) leave(d *audience.Definition, now int64) {
	if a.member, a.withheld = false, false; d.Cooldown > 0 {
		a.exited, a.lastExit = true, now
	}
}

// carry says what the lifecycle keeps when the definition changes at now. A
// limit that was not there before counts from now; an exit whose cooldown is
// over is forgotten.
func (a *lifecycle) carry(before, after *audience.Definition, now int64) {
	if before == nil {
		return
	}
	if before.HoldFor == 0 {
		a.trueSince = membership.Never // until the next evaluation
	}
	if now >= a.lastExit+int64(before.Cooldown) {
		a.exited = false
	}
	if before.MaxEntries == nil || after.MaxEntries == nil || before.MaxEntries.Per != after.MaxEntries.Per {
		a.entries = nil
	}
}
