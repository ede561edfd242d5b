package partition

import "fmt"

// applyRare routes the inputs of the takeover, rule changes and requests.
func (m *Machine) applyRare(in Input) {
	switch in := in.(type) {
	case Start:
		m.onStart(in)
	case CheckpointRead:
		m.onCheckpointRead(in)
	case TransitionChecked:
		m.onTransitionChecked(in)
	case RuleSetRead:
		m.onRuleSetRead(in)
	case SnapshotsScanned:
		m.onSnapshotsScanned(in)
	case LogOpened:
		m.log.onOpened(in)
	case RangeRead:
		if !m.rebuilder.onRangeRead(in) {
			m.backfiller.onRangeRead(in)
		}
	case Replayed:
		if !m.rebuilder.onReplayed(in) {
			m.backfiller.onReplayed(in)
		}
	case ReplayPacked:
		m.backfiller.onPacked(in)
	case BackfillResponse:
		m.backfiller.onResponse(in)
	case Recalled:
		m.backfiller.onRecalled(in)
	case Rested:
		m.backfiller.onRested()
		m.sweeper.onRested()
	case RevisionAvailable:
		m.appender.onRevisionAvailable(in)
	case RulesAppended:
		m.appender.onAppended(in)
	case Query:
		m.cache.onQuery(in)
	case Forget:
		m.eraser.onForget(in)
	case Erased:
		m.eraser.onErased(in)
	case LogErased:
		m.eraser.onLogErased(in)
	case ErasuresRead:
		m.onErasuresRead(in)
	case TombstonesStored:
		m.eraser.onTombstonesStored(in)
	case DroppedDeleted:
		m.eraser.dropped.deleted(in.Below)
	case Reconcile:
		m.reconciler.onReconcile(in)
	case RegistersCompared:
		m.reconciler.onRegistersCompared(in)
	case Drain:
		m.drainer.onDrain()
	case Resize:
		m.cfg.SessionsMax = max(1, in.SessionsMax)
	default:
		panic(fmt.Sprintf("partition: unknown input %T", in))
	}
}

// onRuleSetRead passes a revision of the definitions to the jobs that wait for it.
func (m *Machine) onRuleSetRead(in RuleSetRead) {
	if in.Successor > 0 {
		m.appender.onSuccessor(in.Successor)
		return
	}
	entries := m.ruleSets.add(in)
	if in.Rules.Evaluation() != m.cfg.Evaluation {
		m.cache.resumeLoads(entries)
		return
	}
	if m.phase == readingRules && in.Rules.Revision() == m.checkpoints.stored.Revision {
		m.run(in.Rules)
	}
	m.cache.resumeLoads(entries)
	m.editor.onRuleSetRead(in.Rules)
}

// onSnapshotsScanned passes a batch of stored users to the job that started the scan.
func (m *Machine) onSnapshotsScanned(in SnapshotsScanned) {
	switch {
	case in.Scan == m.scanner.takeoverScan:
		m.scanner.onScanned(in)
	case m.sweeper.scanning(in.Scan):
		m.sweeper.onScanned(in)
	case in.Scan == m.scanner.saved.rescan:
		m.scanner.onRescanned(in)
	}
}

// onClock sets the wall clock. If it went back, pending waits keep their remaining duration;
// otherwise they would stall until the clock reached its old value.
func (m *Machine) onClock(now int64) {
	if back := m.now - now; back > 0 {
		m.timers.rewindClock(back)
		m.eraser.rewindClock(back)
		m.appender.rewindClock(back)
		m.checkpoints.rewindClock(back)
	}
	m.now = now
	m.timers.onClock()
}

// rewind moves wall-clock instants back by some milliseconds. Zero means unset and stays zero.
func rewind(back int64, instants ...*int64) {
	for _, at := range instants {
		*at = max(*at-back, 0)
	}
}

// giveUp stops a machine that cannot continue, because another owner is ahead or the log has lost messages
// that it waits for.
func (m *Machine) giveUp() {
	m.eraser.abandon(every)
	m.reconciler.abandon()
	drainRequested := m.drainer.savingAhead() || m.phase == draining
	m.phase = drained
	if drainRequested {
		m.emit(Drained{})
		return
	}
	m.emit(Superseded{})
}
