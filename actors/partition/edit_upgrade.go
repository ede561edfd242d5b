package partition

import (
	"github.com/usher-audiences/usher/actors/internal/keyindex"
	"github.com/usher-audiences/usher/rules"
	"github.com/usher-audiences/usher/rules/membership"
)

// upgrader moves the partition to this build's evaluation version. If the checkpoint names another
// version, every user's memberships are re-evaluated at one position, right after the checkpoint's
// message. Later messages are evaluated by the new version only.
//
// Reading, deadlines and queries do not wait: a user is re-evaluated when one loads them, and the others are
// loaded a few at a time, as in a sweep.
//
// The upgrade holds a flight at its position, so checkpoints name the new version only once all users
// are done. An owner that takes over midway starts again, and skips the users whose snapshots are current.
//
// If the earlier owners crashed, they also evaluated messages after their checkpoint, and membership
// records may disagree with the new state. So a reconciliation follows the catch-up (rule 25).
type upgrader struct {
	m *Machine

	current *upgrade // nil if none is running
}

// upgrade is the progress of the re-evaluation.
type upgrade struct {
	f       *flight
	keys    keyindex.List // found by the takeover scan and not yet loaded
	found   int
	scanned bool
}

// upgradeOrder is the order of a re-evaluation's first transition. It sorts after all transitions of the
// message at the same position.
const upgradeOrder = 1 << 20

func (up *upgrader) start() {
	up.current = &upgrade{f: up.m.log.setEvaluation()}
	up.m.reconciler.markUncompared()
	for _, x := range up.m.eraser.sorted() { // the scan skips their keys, which may have later snapshots
		up.onLoading(up.m.cache.entries[x.key])
	}
}

// answersQueries reports whether a loaded user's state is current: the partition has caught up, apart from an
// upgrade.
func (m *Machine) answersQueries() bool {
	if m.phase != running {
		return false
	}
	if m.log.caughtUp {
		return true
	}
	upgrading := m.upgrader.current != nil
	return upgrading && m.log.opened && m.log.doneUpTo(m.log.goal)
}

// holds reports whether a flight is the upgrade's own.
func (up *upgrader) holds(f *flight) bool { return up.current != nil && up.current.f == f }

// enqueue schedules a user's re-evaluation. This can be needed without an upgrade, if an owner of another
// version saved users but no checkpoint.
func (up *upgrader) enqueue(key membership.UserKey) {
	if up.current == nil {
		up.m.cache.entry(key)
		return
	}
	up.current.keys.Push(string(key))
	up.current.found++
}

// pump loads some keys at a time, as few as a sweep does.
func (up *upgrader) pump() {
	u := up.current
	if u == nil {
		return
	}
	for u.keys.Len() > 0 && up.m.cache.hasSpareCapacity() {
		up.m.cache.entry(membership.UserKey(u.keys.Pop()))
	}
	if up.m.scanner.takeoverScan == 0 && u.keys.Len() == 0 && !u.scanned {
		u.scanned = true
		up.m.log.release(u.f)
	}
	if !u.f.inFlight {
		up.current = nil
	}
}

// onLoading makes the upgrade wait for a user until onActive, by when the re-evaluation has been sent.
func (up *upgrader) onLoading(e *entry) {
	if up.current != nil && up.current.f.inFlight && !e.inUpgrade {
		e.inUpgrade = true
		up.current.f.hold()
	}
}

func (up *upgrader) onActive(e *entry) {
	if e.inUpgrade {
		e.inUpgrade = false
		up.m.log.release(up.current.f)
	}
}

// reevaluate sends this version's rule set to a user whose snapshot is of another evaluation version, or
// has missed a change. next is the snapshot's deadline.
func (up *upgrader) reevaluate(e *entry, next int64) {
	if e.upgradeTo == nil {
		return
	}
	in := rules.Input{Kind: rules.RulesInput, Rules: e.upgradeTo, Follows: true, Order: upgradeOrder, QuietBefore: next}
	e.upgradeTo = nil
	var f *flight
	if up.current != nil {
		f = up.current.f
		in.At, in.Seq = f.at.logTime, f.at.seq
		f.hold()
	}
	up.m.cache.send(e, in, f)
}
