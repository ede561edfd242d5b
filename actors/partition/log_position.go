package partition

import "slices"

// logPos is a position in the log, with the fields that a checkpoint there needs.
type logPos struct {
	seq       uint64
	timestamp int64        // the message's raw timestamp, Unix nanoseconds
	logTime   int64        // ingestion time, Unix milliseconds
	revision  uint64       // of the rule set that is active here
	accepted  acceptedList // transfers accepted up to here
	// evaluation is the version that has evaluated every key at this position.
	evaluation int
}

// restore positions the reader at the checkpoint.
func (lr *logReader) restore(c *Checkpoint) {
	lr.read = logPos{
		seq: c.Seq, timestamp: c.Time, logTime: c.LogTime,
		revision: c.Revision, accepted: slices.Clip(c.Taken), evaluation: c.Evaluation,
	}
	if c.Evaluation == lr.m.cfg.Evaluation {
		lr.beyond = c.Beyond
	}
}

// open starts to read the log after the read position.
func (lr *logReader) open() {
	lr.reading++
	lr.m.emit(Read{Reading: lr.reading, After: Cursor{Seq: lr.read.seq, Time: lr.read.timestamp}})
}

// stop ends reading for a drain. The next owner reads the backlog again.
func (lr *logReader) stop() {
	lr.backlog = backlog{}
	lr.suspected = nil
	lr.m.emit(Pause{})
}

// blocked reports whether messages must wait in the backlog: a rule change is being activated, a loss is
// being confirmed, or a key being erased holds an input that may cause a transfer. In the last case, later
// messages could not send their transfers (rule 15), so their users could not be saved (rule 16), and the
// erasure's checkpoint would deadlock.
func (lr *logReader) blocked() bool {
	return lr.m.editor.blocked != nil || lr.suspected != nil || lr.m.eraser.blocking > 0
}

// readBacklog handles the messages that arrived while reading was blocked.
func (lr *logReader) readBacklog() {
	messages := lr.backlog.messages
	lr.backlog = backlog{}
	for i, msg := range messages {
		if lr.blocked() {
			lr.backlog.add(messages[i:]...)
			return
		}
		lr.onMessage(msg)
	}
}

// noteCaughtUp emits [Caught] once the messages that the log held at the takeover are done.
func (lr *logReader) noteCaughtUp() {
	if lr.caughtUp || !lr.opened {
		return
	}
	upgrading := lr.m.upgrader.current != nil
	if upgrading || !lr.doneUpTo(lr.goal) {
		return
	}
	lr.caughtUp = true
	lr.caughtUpAt = lr.read.logTime
	if lr.m.cfg.Reconcile || lr.m.reconciler.uncompared {
		lr.m.reconciler.request(false)
	}
	lr.m.emit(Caught{})
}

// setRevision records that a revision is active from the rules message f on.
func (lr *logReader) setRevision(f *flight, revision uint64) {
	lr.read.revision = revision
	f.at.revision = revision
}

// setAccepted records that the transfer in f was accepted (rule 14).
func (lr *logReader) setAccepted(f *flight, t *Transfer) {
	lr.read.accepted = lr.read.accepted.with(t)
	f.at.accepted = lr.read.accepted
}

// setEvaluation records that this build's evaluation version applies from the current position
// on. Checkpoints name the old version until the returned flight is released.
func (lr *logReader) setEvaluation() *flight {
	f := &flight{before: lr.read, pending: 1}
	lr.read.evaluation = lr.m.cfg.Evaluation
	f.at = lr.read
	lr.inFlight.push(f)
	return f
}
