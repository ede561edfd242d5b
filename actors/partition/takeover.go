package partition

import "github.com/usher-audiences/usher/rules"

// A new owner takes a partition over in five steps (rule 7):
//
//  1. It reads the checkpoint.
//  2. It reads the erasure list.
//  3. It checks that the transitions stream has not lost its tail.
//  4. It loads the checkpoint's rule set.
//  5. It reads the log from the checkpoint on.
//
// There is no separate recovery: the messages after the checkpoint take the ordinary path again. A user's state
// skips those that its snapshot covers. A transition that the old owner stored is derived again, and its
// compare-and-set is refused. [publisher.onRegisterRead] then finds it in the membership record, and it is skipped.
//
// The scan for deadlines runs beside the reading. That is safe because a user's state fires its own due
// deadlines, at their exact times, before it takes a message; the timer index matters only for users without
// messages. If the machine stops before the scan ends, the next owner finds the same deadlines in the
// snapshots.

// onStart begins step 1.
func (m *Machine) onStart(in Start) {
	if m.phase != notStarted {
		return
	}
	m.now = in.Now
	m.life = in.Now
	m.phase = readingCheckpoint
	m.checkpoints.start()
}

// onCheckpointRead ends step 1. Any later read of the checkpoint is another job's.
func (m *Machine) onCheckpointRead(in CheckpointRead) {
	if m.phase != readingCheckpoint {
		m.checkpoints.onRead(in.Checkpoint)
		return
	}
	c := Checkpoint{Evaluation: m.cfg.Evaluation} // without one, the log is read from its start
	if in.Checkpoint != nil {
		c = *in.Checkpoint
	}
	m.restore(&c)
	m.readErasures()
}

// restore gives each job its part of the checkpoint.
func (m *Machine) restore(c *Checkpoint) {
	m.checkpoints.restore(*c)
	m.log.restore(c)
	m.publisher.restore(c)
	if c.Uncompared {
		m.reconciler.markUncompared()
	}
	m.eraser.restore(c)
}

// readErasures begins step 2. It follows the checkpoint, so that the list is complete up to that.
func (m *Machine) readErasures() {
	if !m.cfg.ErasureList {
		m.checkTransitions()
		return
	}
	m.phase = readingErasures
	m.emit(ReadErasures{})
}

// onErasuresRead ends step 2.
func (m *Machine) onErasuresRead(in ErasuresRead) {
	if m.phase != readingErasures {
		return
	}
	m.eraser.restoreList(in)
	m.checkTransitions()
}

// checkTransitions begins step 3, if the checkpoint names a transition to look for.
func (m *Machine) checkTransitions() {
	last := m.checkpoints.stored.Transition
	if last.Sequence == 0 || m.without(RuleTransitionsTail) {
		m.readActiveRules()
		return
	}
	m.phase = checkingTransitions
	m.emit(CheckTransition{Transition: last})
}

// onTransitionChecked ends step 3.
func (m *Machine) onTransitionChecked(in TransitionChecked) {
	if m.phase != checkingTransitions {
		return
	}
	m.publisher.onTailChecked(in)
	m.readActiveRules()
}

// readActiveRules begins step 4. [Machine.onRuleSetRead] ends it, and calls run.
func (m *Machine) readActiveRules() {
	m.phase = readingRules
	m.ruleSets.need(m.checkpoints.stored.Revision)
}

// run is step 5: it starts the snapshot scan, an upgrade if one is needed, and reading.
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
