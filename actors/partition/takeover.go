package partition

import "github.com/usher-audiences/usher/rules"

// The takeover follows rule 7. It reads the checkpoint, then the erasure list, checks the tail of the
// transitions stream, loads the checkpoint's rule set, and starts reading the log.
//
// The scan for deadlines runs beside the reading. That is safe because a user's state fires its own due
// deadlines, at their exact times, before it takes a message; the timer index matters only for users without
// messages. If the machine stops before the scan ends, the next owner finds the same deadlines in the
// snapshots.

func (m *Machine) onStart(in Start) {
	if m.phase != notStarted {
		return
	}
	m.now, m.life = in.Now, in.Now
	m.phase = readingCheckpoint
	m.checkpoints.start()
}

func (m *Machine) onCheckpointRead(in CheckpointRead) {
	if m.phase != readingCheckpoint {
		m.checkpoints.onRead(in.Checkpoint)
		return
	}
	c := Checkpoint{Evaluation: m.cfg.Evaluation}
	if in.Checkpoint != nil {
		c = *in.Checkpoint
	}
	m.checkpoints.restore(c)
	m.log.restore(&c)
	m.publisher.restore(&c)
	if c.Uncompared {
		m.reconciler.markUncompared()
	}
	m.eraser.restore(&c)
	if !m.cfg.ErasureList {
		m.checkTransitions()
		return
	}
	m.phase = readingErasures // after the checkpoint, so that the list is complete up to it
	m.emit(ReadErasures{})
}

func (m *Machine) onErasuresRead(in ErasuresRead) {
	if m.phase == readingErasures {
		m.eraser.restoreList(in)
		m.checkTransitions()
	}
}

func (m *Machine) checkTransitions() {
	if t := m.checkpoints.stored.Transition; t.Sequence > 0 && !m.without(RuleTransitionsTail) {
		m.phase = checkingTransitions
		m.emit(CheckTransition{Transition: t})
		return
	}
	m.readActiveRules()
}

func (m *Machine) onTransitionChecked(in TransitionChecked) {
	if m.phase != checkingTransitions {
		return
	}
	m.publisher.onTailChecked(in)
	m.readActiveRules()
}

func (m *Machine) readActiveRules() {
	m.phase = readingRules
	m.ruleSets.need(m.checkpoints.stored.Revision)
}

// run ends the takeover: it starts the snapshot scan, an upgrade if one is needed, and reading.
func (m *Machine) run(set *rules.RuleSet) {
	m.editor.restore(set)
	m.sweeper.restore(set.Revision())
	m.scanner.start()
	if m.log.read.evaluation != m.cfg.Evaluation {
		m.upgrader.start()
	}
	m.phase = running
	m.log.open()
}
