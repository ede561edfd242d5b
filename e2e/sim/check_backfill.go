package sim

import (
	"fmt"
	"slices"

	"github.com/usher-audiences/usher/actors/partition"
	"github.com/usher-audiences/usher/actors/session"
	"github.com/usher-audiences/usher/e2e/audit"
	"github.com/usher-audiences/usher/rules"
	"github.com/usher-audiences/usher/rules/membership"
)

// remoteBackfill is anonymous history that a backfill found for a user in another key's log.
type remoteBackfill struct {
	session.Recalled
	revision uint64
	by       uint64 // sequence of the message that links it to the user
	late     bool   // the rule change was logged so late that its spans end there, not at the time of its preparation
}

// preparation identifies a partition's preparation for a rule change.
type preparation struct {
	p        int
	revision uint64
}

// replayedMessage identifies a message in a backfill.
type replayedMessage struct {
	preparation
	seq uint64
}

// backfillSave says how far an owner had read its log when it saved the backfill of a revision.
type backfillSave struct {
	revision, seq uint64
	pending       int // the request's ID, until it is answered
}

// headOf decodes the header of a transfer.
func headOf(payload []byte) *rules.Transfer {
	t, err := rules.DecodeHead(payload)
	if err != nil {
		panic(fmt.Sprintf("sim: %v", err))
	}
	return t
}

// notePrepared records how far an owner had read its log for all keys when it became ready for a rule change.
func (w *world) notePrepared(o *owner, e partition.AppendRules) {
	s := o.machine.Status()
	of := preparation{o.p, e.Revision}
	if _, known := w.ready[of]; !known {
		w.ready[of] = s.Seq
		if o.saves[0].revision == e.Revision && (o.saves[1].seq == s.Seq || o.saves[1].pending != 0) { // what arrived during a save is not history
			w.ready[of] = o.saves[0].seq
		}
	}
	changed := func(m partition.Message) bool {
		revision, _ := partition.DecodeRules(m.Payload)
		return m.Kind == partition.RulesMessage && revision >= e.Revision
	}
	if !s.Replay.Ahead || o.dropped || s.Replay.Revision != e.Revision || slices.ContainsFunc(w.bus.Log(o.p), changed) {
		return
	}
	w.prepared[of] = max(w.prepared[of], s.Seq)
	w.skippedKeys[of] = append(w.skippedKeys[of], o.toErase...)
}

// checkLiveWait checks that live messages never wait for history (rule 20). While a rules message blocks reading,
// its backfill may read only a few messages from before the partition was ready for it, however long the log is.
// That does not hold for an owner whom the checkpoint has passed, since another serves the partition, nor after
// a loss or an upgrade. A disabled rule must show in the results.
func (w *world) checkLiveWait(o *owner, e partition.ReadRange) {
	s := o.machine.Status().Replay
	rebuild := e.Since == 0
	if s.Revision == 0 || s.Ahead || rebuild || w.cfg.Loss == LoseLogTail || w.cfg.Upgrade != 0 || w.cfg.Without != 0 {
		return
	}
	var passed bool
	w.bus.ReadCheckpoint(o.p, func(in partition.CheckpointRead) {
		passed = in.Checkpoint != nil && in.Checkpoint.Revision >= s.Revision
	})
	ready, isReady := w.ready[preparation{o.p, s.Revision}]
	history := 0
	for _, m := range w.bus.Log(o.p) {
		if m.Seq > e.After && (m.Seq <= ready || !isReady) && m.Time/millisecond > e.Since && m.Kind != partition.RulesMessage {
			history++
		}
	}
	if history > replaysMax && !passed {
		w.alarms = append(w.alarms, audit.Difference{Kind: audit.Unexpected, Detail: fmt.Sprintf(
			"%s: live messages wait for %d messages of the backfill of revision %d, want at most %d", o, history, s.Revision, replaysMax)})
	}
	if e.After > 0 && !o.ahead {
		w.faults["stored backfill continued at its change"]++
	}
}

// noteBackfill records the messages that are missing from the log when an owner begins a rule change's backfill.
func (w *world) noteBackfill(o *owner) {
	if revision := o.replay.Revision(); revision == o.machine.Status().Replay.Revision { // not a rebuild
		w.unread[preparation{o.p, revision}] = slices.Clone(w.erased[o.p])
	}
}

// redated returns a live input with the times that it has once some messages have left the log. They differ only if
// the server's clock stepped back after such a message, whose timestamp then held ingestion time (rule 21).
func redated(in rules.Input, log, missing []partition.Message) rules.Input {
	if !slices.ContainsFunc(missing, func(m partition.Message) bool { return m.Seq < in.Seq && m.Time/millisecond == in.At }) {
		return in
	}
	live := in.At
	in.At = 0
	var own *partition.Message
	for i := 0; i < len(log) && log[i].Seq <= in.Seq; i++ {
		if own = &log[i]; !slices.ContainsFunc(missing, func(m partition.Message) bool { return m.Seq == own.Seq }) {
			in.At = partition.LogTime(in.At, own)
		}
	}
	shift := partition.Occurred(0, in.At, own) - partition.Occurred(0, live, own)
	if in.Event != nil && in.Event.Timestamp != membership.Never {
		in.Event = new(*in.Event)
		in.Event.Timestamp += shift
	}
	if in.Traits != nil && in.Traits.Timestamp != membership.Never {
		in.Traits = new(*in.Traits)
		in.Traits.Timestamp += shift
	}
	return in
}

// asReplayed returns a live input with the times that a backfill gave it, if the erasures explain those. A message
// that is erased during a backfill may or may not have been read.
func (w *world) asReplayed(of preparation, in rules.Input, log []partition.Message) (then rules.Input, explained bool) {
	for gone := range len(w.erased[of.p]) + 1 {
		if then = redated(in, log, w.erased[of.p][:gone]); then.At == w.replayedAt[replayedMessage{of, in.Seq}] {
			return then, true
		}
	}
	return in, false
}

// excludeRedated excludes the keys with a [redated] message from the audit, which has one time for each message.
func (w *world) excludeRedated(p int, log []partition.Message) {
	live, logTime := make(map[uint64]int64), int64(0)
	for i := range log {
		logTime = partition.LogTime(logTime, &log[i])
		live[log[i].Seq] = logTime
	}
	for m, at := range w.replayedAt { // into a set; the order does not matter
		if m.p != p || at == live[m.seq] {
			continue
		}
		if _, explained := w.asReplayed(m.preparation, rules.Input{At: live[m.seq], Seq: m.seq}, log); explained {
			w.faults["message redated by a backfill"]++
			w.unverifiable[w.keyAt[logPlace{p, m.seq}]] = true
		}
	}
}

// changing reports whether some owner has not reached the newest definitions yet.
func (w *world) changing() bool {
	newest := uint64(len(w.bus.Definitions()))
	return slices.ContainsFunc(w.owners, func(o *owner) bool { return o.machine.Status().Revision < newest })
}

// checkRemoteBackfills checks that the anonymous history that a backfill finds is recorded in its user's log.
// It must precede the rule change if it was already linked when the owners became ready. A change that is
// logged long after its definitions reads the log again, with other results (rule 21). A key that is to be
// erased is not read, although its owner may crash before the erasure starts.
func (w *world) checkRemoteBackfills(threads []*reference) []audit.Difference {
	var out []audit.Difference
	for _, t := range threads {
		for _, g := range t.remote {
			if w.unverifiable[g.To] || slices.Contains(w.listed, g.To) {
				continue
			}
			before, found := threads[partitionOf(string(g.To))].found[string(g.Payload)]
			if before {
				w.faults["recalled ahead of a change"]++
			}
			of := preparation{t.p, g.revision}
			if !found || !before && !g.late && g.by <= w.prepared[of] && !slices.Contains(w.skippedKeys[of], headOf(g.Payload).From) {
				out = append(out, audit.Difference{Kind: audit.Lost, Register: "recalled " + string(g.To), Detail: fmt.Sprintf(
					"from message %d of partition %d for revision %d: recorded %t, before the change %t", g.by, t.p, g.revision, found, before)})
			}
		}
	}
	return out
}
