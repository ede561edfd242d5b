package partition

import (
	"fmt"

	"github.com/usher-audiences/usher/rules/membership"
)

// suspectedLoss is that the log has lost something (rule 9). It is an alarm only
// once the stored checkpoint was read after it: if another owner has come
// further, what is missing may have been purged or erased since, and this one
// must begin anew from there in any case. Reading waits meanwhile.
type suspectedLoss struct {
	alarm Alarm
	// unprocessed tells that messages from before had been read and not taken: of a log
	// that has lost its tail, nobody knows which of them it still has.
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
	a, untaken := lr.suspected.alarm, lr.suspected.unprocessed
	lr.suspected = nil
	if stored != nil && stored.Later(lr.m.checkpoints.recordAt(lr.read)) {
		lr.m.giveUp()
		return
	}
	lr.m.emit(a)
	if a.Kind == LogTailLost && untaken { // what came since may have their sequences
		lr.m.emit(LossNoticed{}) // who begins anew need not see that there was one
		lr.m.giveUp()
		return
	}
	lr.started = true
	if a.Kind == LogTailLost {
		lr.m.reconciler.request(false)
		lr.opened = true
		lr.read.seq = 0
		lr.goal = 0
		lr.m.editor.onTailLost()
		lr.m.backfiller.cancel()
		lr.rewound = true
	}
	lr.readBacklog()
}

// onOpened compares where reading begins with the cursor. After a lost tail
// whatever sequence comes next is taken.
func (lr *logReader) onOpened(in LogOpened) {
	if in.Reading != lr.reading {
		return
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

// gap reports whether messages between the last one read and the first one
// that came are missing, which is looked into before it is read.
func (lr *logReader) gap(msg Message) bool {
	if lr.rewound || lr.started || msg.Seq <= max(lr.read.seq, lr.m.eraser.edited)+1 || lr.m.without(RuleCursor) {
		lr.rewound, lr.started = false, true
		return false
	}
	lr.backlog.add(msg)
	lr.suspect(Alarm{
		Kind: LogGap, Seq: msg.Seq,
		Detail: fmt.Sprintf("messages %d to %d are missing from the log", lr.read.seq+1, msg.Seq-1),
	})
	return true
}
