package partition

import (
	"github.com/usher-audiences/usher/actors/internal/keyindex"
	"github.com/usher-audiences/usher/rules"
	"github.com/usher-audiences/usher/rules/membership"
)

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

// anewOrder is the order of the first transition by which a key is decided anew. It
// is after all those of the message at the place.
const anewOrder = 1 << 20

// formerSet names a rule set that was compiled for another evaluation.
type formerSet struct {
	revision   uint64
	evaluation int
}

// ruleSetOf is one of those, nil before it is read, with the keys that wait for it.
type ruleSetOf struct {
	set     *rules.RuleSet
	waiting []*entry
}

func (m *Machine) beginUpgrade() {
	f := &flight{before: m.read, pending: 1}
	m.read.evaluation = m.cfg.Evaluation
	f.at = m.read
	m.undone.push(f)
	m.upgrade, m.uncompared = &upgrade{f: f}, true
}

// decideLater has a key decided anew. Owners that never came to a checkpoint may have
// left some, too.
func (m *Machine) decideLater(key membership.UserKey) {
	if m.upgrade == nil {
		m.entry(key)
		return
	}
	m.upgrade.keys.Push(string(key))
	m.upgrade.found++
}

// pumpUpgrade loads some keys at a time, as few as a sweep does.
func (m *Machine) pumpUpgrade() {
	u := m.upgrade
	if u == nil {
		return
	}
	for u.keys.Len() > 0 && m.spares() {
		m.entry(membership.UserKey(u.keys.Pop()))
	}
	if m.deadlines == 0 && u.keys.Len() == 0 && !u.scanned {
		u.scanned = true
		m.release(u.f)
	}
	if !u.f.listed {
		m.upgrade = nil
	}
}

// awaitAnew has an upgrade wait for a key that begins to load, and endAnew no longer:
// its session has been given what it has to decide anew.
func (m *Machine) awaitAnew(e *entry) {
	if m.upgrade != nil && m.upgrade.f.listed && !e.upgrades {
		e.upgrades = true
		m.upgrade.f.hold()
	}
}

func (m *Machine) endAnew(e *entry) {
	if e.upgrades {
		e.upgrades = false
		m.release(m.upgrade.f)
	}
}

// formerSet returns the rule set under which a snapshot of another evaluation was
// taken. The entry waits for it if it is not there.
func (m *Machine) formerSet(e *entry, s *Snapshot) *rules.RuleSet {
	id := formerSet{s.Revision, s.Evaluation}
	of := m.former[id]
	if of == nil {
		of = &ruleSetOf{}
		m.former[id] = of
		m.emit(ReadRuleSet{Revision: id.revision, Evaluation: id.evaluation})
	}
	if of.set == nil {
		e.loaded = s
		of.waiting = append(of.waiting, e)
	}
	return of.set
}

func (m *Machine) formerRead(set *rules.RuleSet) {
	of := m.former[formerSet{set.Revision(), set.Evaluation()}]
	if of == nil {
		return
	}
	waiting := of.waiting
	of.set, of.waiting = set, nil
	for _, e := range waiting {
		if e.phase == loading && e.loaded != nil {
			m.activate(e, e.loaded)
		}
	}
}

// decideAnew has a session that was decided by another evaluation decide by this one.
func (m *Machine) decideAnew(e *entry) {
	if e.anew == nil {
		return
	}
	in := rules.Input{Kind: rules.RulesInput, Rules: e.anew, Follows: true, Order: anewOrder}
	e.anew = nil
	var f *flight
	if m.upgrade != nil {
		f = m.upgrade.f
		in.At, in.Seq = f.at.logTime, f.at.seq
		f.hold()
	}
	m.send(e, in, f)
}
