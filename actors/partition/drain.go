package partition

// drainer hands the partition over in a rebalance or shutdown. Users wait from the moment that reading
// stops until the next owner resumes, so it first runs checkpoint rounds while still serving. Then it
// stops reading, finishes the messages in flight and stores a final checkpoint.
type drainer struct {
	m *Machine

	roundsLeft int  // before reading stops; 0 before a drain is requested and after reading has stopped
	abandoned  int  // rules messages left in flight for the next owner
	saved      bool // the final checkpoint is stored, or another owner's is later
}

// drainRoundsMax bounds the checkpoint rounds that a drain makes before it
// stops reading: each leaves less to be saved after it, but events may come as
// fast as sessions are saved.
const drainRoundsMax = 4

// onDrain begins to hand the partition over. Users wait from when reading
// stops until the next owner reads on, so what can be saved before is. While
// the log is still being caught up with nobody is served, and it is not.
func (dr *drainer) onDrain() {
	switch {
	case dr.roundsLeft > 0 || dr.m.phase == draining:
	case dr.m.phase != running || dr.m.upgrader.current != nil: // the next owner goes on with what is not saved
		dr.m.phase = drained
		dr.m.emit(Drained{})
	case dr.m.log.caughtUp:
		dr.roundsLeft = drainRoundsMax
	default:
		dr.stopReading()
	}
}

// saveAhead makes rounds until little enough is dirty to be saved at once.
func (dr *drainer) saveAhead() {
	if dr.roundsLeft == 0 || dr.m.checkpoints.round != nil || dr.m.phase != running {
		return
	}
	dr.roundsLeft--
	if dr.roundsLeft == 0 || len(dr.m.checkpoints.dirty) <= dr.m.cfg.LeaveMax {
		dr.stopReading()
		return
	}
	dr.m.checkpoints.startRound()
	dr.m.checkpoints.pump()
}

// stopReading begins the drain proper: what was read is finished, everything
// is saved. Only rule changes that have not been brought to every key are left
// to the next owner, who reads their messages again: bringing them takes as
// long as there are keys.
func (dr *drainer) stopReading() {
	dr.m.phase, dr.roundsLeft = draining, 0
	dr.abandoned = dr.m.editor.abandon()
	dr.m.reconciler.abandon()
	dr.m.log.stop()
	dr.m.eraser.abandon(unplaced)
	if dr.abandoned == 0 {
		return
	}
	for _, x := range dr.m.eraser.byKey { // the order does not matter
		if x.phase == unnamed { // and may never be named: as if this owner had died
			dr.m.giveUp()
			return
		}
	}
}

// finish goes on with a drain: everything done, saved, the checkpoint saved.
// Sessions end with the machine's driver: all of them are as their snapshots.
func (dr *drainer) finish() {
	switch {
	case dr.m.phase != draining || dr.m.log.inFlight.len > dr.abandoned || dr.m.cache.held > 0 || dr.m.unacknowledged() > 0 || dr.m.checkpoints.round != nil:
		return
	case !dr.saved && (len(dr.m.checkpoints.dirty) > 0 || dr.m.checkpoints.wanted(dr.m.log.floor())):
		dr.m.checkpoints.startFinalRound()
		return
	}
	dr.saved = true
	if len(dr.m.eraser.byKey) == 0 {
		dr.m.phase = drained
		dr.m.emit(Drained{})
	}
}

func (dr *drainer) onRoundEnded(final bool) { dr.saved = final }
