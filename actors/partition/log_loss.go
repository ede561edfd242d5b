package partition

import (
	"fmt"

	"github.com/usher-audiences/usher/rules/membership"
)

// suspectedLoss is an apparent loss of log messages (rule 9). Reading is blocked until the stored checkpoint
// has been read. If that shows another owner ahead, the messages may just have been purged or erased, and
// this owner restarts from there without an alarm.
type suspectedLoss struct {
	alarm Alarm
	// unprocessed reports that earlier messages were still waiting. After a lost tail, it is unknown which of
	// them the log still holds.
	unprocessed bool
}

func (lr *logReader) suspect(a Alarm) {
	if lr.suspected == nil {
		lr.m.checkpoints.read(forLoss)
	}
	lr.suspected = &suspectedLoss{alarm: a, unprocessed: lr.m.editor.blocked != nil || len(lr.backlog.messages) > 0}
}

// confirmLoss reports the loss, unless another owner is ahead.
func (lr *logReader) confirmLoss(stored *Checkpoint) {
	if lr.suspected == nil {
		return
	}
	a, unprocessed := lr.suspected.alarm, lr.suspected.unprocessed
	lr.suspected = nil
	if stored != nil && stored.Later(lr.m.checkpoints.recordAt(lr.read)) {
		lr.m.giveUp()
		return
	}
	lr.m.emit(a)
	if a.Kind == LogTailLost && unprocessed { // newer messages may have reused their sequences
		lr.m.emit(LossNoticed{}) // the next owner may not detect the loss
		lr.m.giveUp()
		return
	}
	lr.started = true
	if a.Kind == LogTailLost {
		lr.m.reconciler.request(false)
		lr.opened = true
		lr.read.seq = 0
		lr.goal = 0
		lr.m.appender.onTailLost()
		lr.m.backfiller.cancel()
		lr.m.editor.mustReplayAfter(lr.read)
		lr.beyond = Served{}
	}
	lr.readBacklog()
}

// onOpened checks that the cursor's message is intact. After a lost tail, the next message is accepted
// whatever its sequence.
func (lr *logReader) onOpened(in LogOpened) {
	if in.Reading != lr.reading {
		return
	}
	if !in.Intact {
		lr.restartIndex()
	}
	if in.Intact || lr.read.seq <= lr.m.eraser.edited || lr.m.without(RuleCursor) {
		if !lr.opened {
			lr.goal = in.Last
			if lr.read.seq == 0 && in.Last > 0 { // without a checkpoint, another evaluation version may have read it
				lr.m.reconciler.markUncompared()
			}
		}
		lr.opened = true
		return
	}
	lr.suspect(Alarm{
		Kind: LogTailLost, Seq: lr.read.seq,
		Detail: fmt.Sprintf("the message at sequence %d is missing or different; resuming by time after %s",
			lr.read.seq, membership.FormatTime(lr.read.timestamp/1e6)),
	})
}

// gap reports whether messages are missing between the checkpoint and the first message delivered. If so, it
// puts msg in the backlog until the loss is confirmed.
func (lr *logReader) gap(msg Message) bool {
	if lr.started || msg.Seq <= max(lr.read.seq, lr.m.eraser.edited)+1 || lr.m.without(RuleCursor) {
		lr.started = true
		return false
	}
	lr.backlog.add(msg)
	lr.suspect(Alarm{
		Kind: LogGap, Seq: msg.Seq,
		Detail: fmt.Sprintf("messages %d to %d are missing from the log", lr.read.seq+1, msg.Seq-1),
	})
	return true
}
