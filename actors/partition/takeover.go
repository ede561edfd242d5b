package partition

import (
	"github.com/usher-audiences/usher/actors/internal/keyindex"
	"github.com/usher-audiences/usher/rules/membership"
)

// The takeover goes in the order of rule 7: the checkpoint, whether the
// transitions stream still has its tail, the rule set in force there, and then
// the log. The deadlines of all snapshots are read meanwhile: a session fires
// its own before it takes a message, at their exact instants, and the index of
// deadlines only serves to notice those of sessions that take none. A machine
// that ends before it has all of them leaves the snapshots as they are, and
// the next one finds the same deadlines there.

func (m *Machine) onStart(in Start) {
	if m.phase != idle {
		return
	}
	m.now, m.life, m.roundAt = in.Now, in.Now, in.Now
	m.phase = readingCheckpoint
	m.emit(ReadCheckpoint{})
}

func (m *Machine) onCheckpointRead(in CheckpointRead) {
	if m.phase != readingCheckpoint {
		m.checkpointAsked(in.Checkpoint)
		return
	}
	m.checkpoint.Evaluation = m.cfg.Evaluation
	if in.Checkpoint != nil {
		m.checkpoint = *in.Checkpoint
	}
	c := m.checkpoint
	m.read = mark{seq: c.Seq, raw: c.Time, logTime: c.LogTime, revision: c.Revision, taken: c.Taken, evaluation: c.Evaluation}
	m.last, m.losses, m.nobody, m.uncompared = c.Transition, c.Losses, c.Nobody, c.Uncompared
	m.goOnErasing()
	if !m.cfg.ErasureList {
		m.checkTransitions()
		return
	}
	if c.Dropped > 0 {
		m.dropped = dropped{first: c.Dropped, last: c.Seq}
	}
	m.phase = readingErasures // after the checkpoint, so that the list is complete up to it
	m.emit(ReadErasures{})
}

func (m *Machine) checkTransitions() {
	if t := m.checkpoint.Transition; t.Sequence > 0 && m.cfg.Without&RuleTransitionsTail == 0 {
		m.phase = checkingTransitions
		m.emit(CheckTransition{Transition: t})
		return
	}
	m.readRulesInForce()
}

func (m *Machine) onTransitionChecked(in TransitionChecked) {
	if m.phase != checkingTransitions {
		return
	}
	if !in.Intact {
		m.noteLoss()
		if !in.Removed { // else a register that holds less than it should tells of the loss
			m.emit(Alarm{
				Kind: TransitionsLost, Seq: m.last.Sequence,
				Detail: "TRANSITIONS no longer holds the last acknowledged transition; rereading membership records",
			})
		}
		m.last = StoredTransition{}
	}
	m.verified = m.last.Sequence
	m.readRulesInForce()
}

func (m *Machine) readRulesInForce() {
	m.phase = readingRules
	m.readRuleSet(m.checkpoint.Revision)
}

// readRuleSet asks for a revision unless it is there or asked for.
func (m *Machine) readRuleSet(revision uint64) {
	if _, asked := m.waiting[revision]; !asked {
		m.waiting[revision] = nil
		m.emit(ReadRuleSet{Revision: revision, Evaluation: m.cfg.Evaluation})
	}
}

func (m *Machine) onRuleSetRead(in RuleSetRead) {
	if in.Rules.Evaluation() != m.cfg.Evaluation {
		m.formerRead(in.Rules)
		return
	}
	rev := in.Rules.Revision()
	m.ruleSets[rev], m.defined[rev] = in.Rules, in.Defined
	entries := m.waiting[rev]
	delete(m.waiting, rev)
	if m.phase == readingRules && rev == m.checkpoint.Revision {
		m.rules = in.Rules
		m.scanForDeadlines()
	}
	for _, e := range entries {
		if e.phase == loading && e.loaded != nil {
			m.activate(e, e.loaded)
		}
	}
	if m.blocked != nil && m.rulesWanted(m.blocked) == rev {
		m.applyRules(in.Rules)
	}
}

func (m *Machine) scanForDeadlines() {
	if m.cfg.Without&RuleTakeover == 0 {
		m.scans++
		m.deadlines = m.scans
		m.forgotten = make(map[membership.UserKey]struct{})
		m.emit(ScanSnapshots{Scan: m.scans})
	}
	if m.read.evaluation != m.cfg.Evaluation {
		m.beginUpgrade()
	}
	m.openLog()
}

func (m *Machine) onSnapshotsScanned(in SnapshotsScanned) {
	switch {
	case in.Scan == m.deadlines:
		m.noteDeadlines(in)
	case len(m.sweeps) > 0 && in.Scan == m.sweeps[0].scan:
		m.sweepHeads(in)
	case in.Scan == m.stored.rescan:
		m.onRescanned(in)
	}
}

// noteDeadlines takes the deadlines of keys that nothing later is known of.
// One of a key that was stepped and has none any more may come back by it: it
// costs a tick in vain.
func (m *Machine) noteDeadlines(in SnapshotsScanned) {
	for i := range in.Heads {
		h := &in.Heads[i]
		m.stored.add(h.Key)
		_, gone := m.forgotten[h.Key]
		switch {
		case gone || m.keys[h.Key] != nil || m.loadIfErased(h):
		case h.Unusable && m.cfg.Without&RuleRebuild == 0:
			m.entry(h.Key) // rebuilt, it tells its deadline
		case !h.Unusable && h.Evaluation != m.cfg.Evaluation:
			m.decideLater(h.Key)
		case !h.Unusable:
			m.scanned(h)
			m.timers.idleIfUnknown(h.Key, h.Next)
		}
	}
	if in.Done {
		m.stored.all = in.All
		m.stored.scanEnded(m.now)
		m.deadlines, m.forgotten, m.known = 0, nil, keyindex.Map{}
	}
}

func (m *Machine) openLog() {
	m.phase = running
	m.reading++
	m.emit(Read{Reading: m.reading, After: Cursor{Seq: m.read.seq, Time: m.read.raw}})
}
