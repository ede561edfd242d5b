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

// savingAhead reports whether a drain was requested and reading has not stopped yet.
func (dr *drainer) savingAhead() bool { return dr.roundsLeft > 0 }

// drainRoundsMax bounds the checkpoint rounds before reading stops. Each should leave fewer dirty users, but
// events may arrive as fast as users are saved.
const drainRoundsMax = 4

// onDrain starts the handover. A partition that is still catching up serves no users, so it stops reading at
// once.
func (dr *drainer) onDrain() {
	dr.m.publisher.expediteAll()
	switch {
	case dr.roundsLeft > 0 || dr.m.phase == draining:
	case dr.m.phase != running || dr.m.upgrader.current != nil: // the next owner repeats the unsaved work
		dr.m.phase = drained
		dr.m.emit(Drained{})
	case dr.m.log.caughtUp:
		dr.roundsLeft = drainRoundsMax
	default:
		dr.stopReading()
	}
}

// saveAhead runs rounds until the remaining dirty users can be saved at once.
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

// stopReading starts the drain's last stage. Unfinished rule changes take time in proportion to the number of
// users, so they are left to the next owner, which reads their messages again.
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
		if x.phase == unnamed { // no checkpoint can pass an abandoned message to name it, so act as if crashed
			dr.m.giveUp()
			return
		}
	}
}

// finish waits for the messages in flight, runs the final round and emits [Drained]. The actors then equal
// their snapshots, and stop with the driver.
func (dr *drainer) finish() {
	switch {
	case dr.m.phase != draining || dr.m.log.inFlight.len > dr.abandoned || dr.m.cache.held > 0 ||
		dr.m.unacknowledged() > 0 || dr.m.checkpoints.round != nil:
		return
	case !dr.saved && (len(dr.m.checkpoints.dirty) > 0 || dr.m.checkpoints.wanted(dr.m.log.floor())):
		dr.m.checkpoints.startFinalRound()
		if dr.m.checkpoints.round != nil { // it has ended already if it had nothing to write
			return
		}
	}
	dr.saved = true
	if len(dr.m.eraser.byKey) == 0 {
		dr.m.eraser.abandon(every) // the searches of the log
		dr.m.phase = drained
		dr.m.emit(Drained{})
	}
}

func (dr *drainer) onRoundEnded(final bool) { dr.saved = final }
