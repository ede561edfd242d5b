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
// Reading does not wait: a user with a message is re-evaluated before it, and the others are loaded a
// few at a time, as in a sweep.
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

// upgrade brings the partition to this build's evaluation. The checkpoint says by
// which the owners before decided; if that is another, the session of every key
// decides all of its memberships anew, at one place: right after the message at the
// checkpoint. What waits in the log is decided by the new evaluation alone.
//
// Nobody waits for all keys: a key that has a message is decided anew before it, and
// the others one after the other meanwhile, as a sweep brings a change of rules.
//
// Its flight stands at that place, so that the checkpoint says the new evaluation
// only when every key has been decided by it. Whoever takes over in the midst of it
// begins again, and finds the keys that are done by their snapshots.
//
// If the owners before did not end in peace they have decided what lies after their
// checkpoint, too, and the registers may say what no session does. So these are
// compared when the log has been caught up with (rule 25).
type upgrade struct {
	f       *flight
	keys    keyindex.List // found, and not yet asked for
	found   int
	scanned bool
}

// upgradeOrder is the order of the first transition by which a key is decided anew. It
// is after all those of the message at the place.
const upgradeOrder = 1 << 20

func (up *upgrader) start() {
	up.current = &upgrade{f: up.m.log.setEvaluation()}
	up.m.reconciler.markUncompared()
}

// enqueue has a key decided anew. Owners that never came to a checkpoint may have
// left some, too.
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

// onLoading has an upgrade wait for a key that begins to load, and endAnew no longer:
// its session has been given what it has to decide anew.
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

// reevaluate has a session that was decided by another evaluation decide by this one.
func (up *upgrader) reevaluate(e *entry) {
	if e.upgradeTo == nil {
		return
	}
	in := rules.Input{Kind: rules.RulesInput, Rules: e.upgradeTo, Follows: true, Order: upgradeOrder}
	e.upgradeTo = nil
	var f *flight
	if up.current != nil {
		f = up.current.f
		in.At, in.Seq = f.at.logTime, f.at.seq
		f.hold()
	}
	up.m.cache.send(e, in, f)
}
