package sim

import (
	"fmt"

	"github.com/usher-audiences/usher/actors/partition"
	"github.com/usher-audiences/usher/e2e/audit"
	"github.com/usher-audiences/usher/rules/membership"
)

// loss describes the stream tail that a run has lost. Each kind leaves weaker guarantees to check.
//
// LoseLogTail: the last messages of one partition's log are gone, and their sequences are reused. Their
// effects may or may not remain. Every key without a lost message must have exactly the transitions of the
// log as it is now, including later messages. The other keys' membership records must keep their invariants.
// If the checkpoint was beyond the remaining log, the owner must report the loss. The server's clock keeps
// advancing in such a run: if it also steps back (docs/reference/guarantees.md) or stands still, new messages can be
// mistaken for the lost ones.
//
// LoseTransitionsTail: the last transitions are gone, and all owners crash. If a partition's checkpoint names
// a lost transition, the owner must report the loss and store every transition that is due after it; lost
// earlier ones may stay missing. Any other partition cannot notice, and only its records' invariants are
// checked.
//
// PurgeTransitions: all transitions are gone while the owners keep running. Every transition that is due
// afterwards must be stored, and after reconciliation each membership record must agree with the log.
type loss struct {
	done     bool
	p        int
	keys     map[membership.UserKey]bool // that had a lost message
	after    uint64                      // log: the last sequence that is left
	at       int64                       // when the loss happened, in Unix milliseconds
	sequence uint64                      // transitions: the last sequence that is left
	must     [partitions]bool            // the loss must be noticed
}

// lossMax bounds the number of lost messages.
const lossMax = 25

// lose removes the stream's tail once, after a third of the traffic.
func (w *world) lose() {
	if w.cfg.Loss == LoseNothing || w.loss.done || w.produced < messagesMin/3 {
		return
	}
	n := 1 + w.source.IntN(lossMax)
	switch w.cfg.Loss {
	case LoseLogTail:
		w.loseLog(w.source.IntN(partitions), n)
	case LoseTransitionsTail:
		w.loseTransitions(n)
	case PurgeTransitions:
		w.fault("transitions purged")
		w.loss = loss{done: true, at: w.milli()}
		w.bus.PurgeTransitions()
	}
}

func (w *world) loseLog(p, n int) {
	log := w.bus.Log(p)
	if len(log) < 2*lossMax {
		return
	}
	keys := make(map[membership.UserKey]bool)
	for _, m := range log[len(log)-n:] {
		if m.Kind == partition.RulesMessage {
			return
		}
		keys[w.keyAt[logPlace{p, m.Seq}]] = true
	}
	w.fault("log tail lost")
	w.delayed = nil
	w.loss = loss{done: true, p: p, keys: keys, after: log[len(log)-n-1].Seq, at: w.milli()}
	if w.chance(50) {
		w.powerFails()
	}
	w.bus.ReadCheckpoint(p, func(in partition.CheckpointRead) {
		w.loss.must[p] = in.Checkpoint != nil && in.Checkpoint.Seq > w.loss.after
	})
	w.bus.LoseLog(p, n)
	w.now += millisecond // a server that loses data was down for a moment
}

func (w *world) loseTransitions(n int) {
	ts := w.bus.Transitions()
	if len(ts) < 2*lossMax {
		return
	}
	w.fault("transitions tail lost")
	w.powerFails()
	w.loss = loss{done: true, sequence: ts[len(ts)-n-1].Sequence, at: w.milli()}
	for p := range partitions {
		w.bus.ReadCheckpoint(p, func(in partition.CheckpointRead) {
			w.loss.must[p] = in.Checkpoint != nil && in.Checkpoint.Transition.Sequence > w.loss.sequence
		})
	}
	w.bus.LoseTransitions(n)
}

// powerFails ends all owners and drops every request in flight.
func (w *world) powerFails() {
	for len(w.owners) > 0 {
		w.owners[0].requests = nil
		w.owners[0].end()
	}
	w.delayed = nil
}

// logPlace identifies one message of a log.
type logPlace struct {
	p   int
	seq uint64
}

// allowForLoss removes from a partition's comparison the results that a loss leaves open, and checks the
// weaker guarantees.
func (w *world) allowForLoss(p int, verdict *audit.Verdict, stored []membership.Published, rejected []audit.Rejected) ([]membership.Published, []audit.Rejected, []audit.Difference) {
	if !w.loss.done {
		return stored, rejected, nil
	}
	diffs := audit.CheckRegisters(stored)
	if w.loss.must[p] && !w.noticed[p] && w.cfg.Without == 0 {
		diffs = append(diffs, audit.Difference{Kind: audit.Lost, Detail: fmt.Sprintf("partition %d did not report the lost tail", p)})
	}
	switch w.cfg.Loss {
	case LoseLogTail:
		if p == w.loss.p {
			touched := func(t *membership.Transition) bool { return w.loss.keys[t.Key] }
			verdict.Transitions, stored = leaveOut(verdict.Transitions, stored, touched)
			verdict.Rejected, rejected = upTo(verdict.Rejected, w.loss.after), upTo(rejected, w.loss.after)
		}
	case LoseTransitionsTail, PurgeTransitions:
		if w.cfg.Loss == PurgeTransitions {
			diffs = append(diffs, checkLast(verdict.Transitions, stored)...)
		}
		before := func(t *membership.Transition) bool {
			unnoticed := w.cfg.Loss == LoseTransitionsTail && !w.loss.must[p]
			return unnoticed || t.Position.At <= w.loss.at+skewMax || t.Cause == membership.CauseReconciled
		}
		verdict.Transitions, stored = leaveOut(verdict.Transitions, stored, before)
		for i := range verdict.Transitions {
			verdict.Transitions[i].N = 0 // lost ones are not counted again
		}
		for i := range stored {
			stored[i].N = 0
		}
	}
	return stored, rejected, diffs
}

// checkLast checks that each membership record's last transition gives the right membership.
func checkLast(expected []audit.Expected, stored []membership.Published) (diffs []audit.Difference) {
	type register struct {
		audience membership.AudienceKey
		key      membership.UserKey
		shadow   bool
	}
	last := make(map[register]membership.TransitionKind)
	for i := range stored {
		t := &stored[i]
		last[register{t.Audience, t.Key, t.Shadow}] = t.Kind
	}
	want := make(map[register]membership.TransitionKind)
	for i := range expected {
		t := &expected[i]
		want[register{t.Audience, t.Key, t.Shadow}] = t.Kind
	}
	for i := range expected {
		t := &expected[i]
		r := register{t.Audience, t.Key, t.Shadow}
		if kind, ok := want[r]; ok && (kind == membership.Entered) != (last[r] == membership.Entered) {
			diffs = append(diffs, audit.Difference{Kind: audit.Wrong, Detail: fmt.Sprintf("register %+v says %v after the purge, want %v", r, last[r], kind)})
		}
		delete(want, r) // report it once
	}
	return diffs
}

// skewMax is how far log time may be from true time, in milliseconds.
const skewMax = 15_000

func leaveOut(expected []audit.Expected, stored []membership.Published, out func(*membership.Transition) bool) ([]audit.Expected, []membership.Published) {
	var wanted []audit.Expected
	for _, t := range expected {
		if !out(&t.Transition) {
			wanted = append(wanted, t)
		}
	}
	var kept []membership.Published
	for _, t := range stored {
		if !out(&t.Transition) {
			kept = append(kept, t)
		}
	}
	return wanted, kept
}

func upTo(rejected []audit.Rejected, last uint64) []audit.Rejected {
	var out []audit.Rejected
	for _, r := range rejected {
		if r.Seq <= last {
			out = append(out, r)
		}
	}
	return out
}

// readBackfill reads a record of a stored backfill, which is sometimes lost first. Live messages may then have to wait.
func (w *world) readBackfill(p int, e partition.ReadBackfill, done func(partition.Input)) {
	if !w.healing && w.turn%97 == 0 {
		w.faults["record of a backfill lost"]++
		w.ready[preparation{p, e.Revision}] = 0
		w.bus.SaveBackfill(p, partition.SaveBackfill{Revision: e.Revision, Records: []partition.BackfillRecord{{Name: e.Name}}}, func(partition.BackfillResponse) {})
	}
	w.bus.ReadBackfill(p, e, func(in partition.BackfillResponse) { done(in) })
}
