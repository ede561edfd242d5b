package partition

import "slices"

// start requests the checkpoint that the takeover begins with.
func (cp *checkpointer) start() {
	cp.roundAt = cp.m.now
	cp.m.emit(ReadCheckpoint{})
}

// restore continues from the checkpoint that the takeover has read.
func (cp *checkpointer) restore(c Checkpoint) {
	cp.stored = c
	cp.sessions = c.Sessions.at(c.LogTime)
	if c.Evaluation != cp.m.cfg.Evaluation {
		cp.sessions.Upgraded = c.LogTime
	}
}

// readPurpose identifies the job that waits for a read of the stored checkpoint.
type readPurpose uint8

const (
	forBackfill readPurpose = iota
	forLoss
	forRebuild
	forSave
)

// read queues a read of the stored checkpoint. Reads run one at a time, so each caller's result was read
// after its call.
func (cp *checkpointer) read(purpose readPurpose) {
	cp.readers = append(cp.readers, purpose)
	if len(cp.readers) == 1 {
		cp.m.emit(ReadCheckpoint{})
	}
}

// readQueued reports whether a read for a purpose is queued and not yet sent.
func (cp *checkpointer) readQueued(purpose readPurpose) bool {
	return len(cp.readers) > 1 && slices.Contains(cp.readers[1:], purpose)
}

// onRead passes the stored checkpoint to the first waiting job, and starts the next read.
func (cp *checkpointer) onRead(stored *Checkpoint) {
	if len(cp.readers) == 0 {
		return
	}
	purpose := cp.readers[0]
	cp.readers = cp.readers[1:]
	if len(cp.readers) > 0 {
		cp.m.emit(ReadCheckpoint{})
	}
	switch {
	case purpose == forRebuild:
		cp.m.rebuilder.onCheckpointRead(stored)
	case purpose == forSave:
		cp.m.cache.onCheckpointRead(stored)
	case cp.m.phase != running: // the other jobs end with the reading
	case purpose == forBackfill:
		cp.m.backfiller.onCheckpointRead(stored)
	case purpose == forLoss:
		cp.m.log.confirmLoss(stored)
	}
}

// overtakenBy reports whether the checkpoint that was read, which may be nil, shows that another owner is ahead.
func (cp *checkpointer) overtakenBy(c *Checkpoint) bool {
	return c != nil && c.coversMore(&cp.stored) && !c.same(cp.written)
}
