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

// remoteBackfill is what a change of rules found of somebody who has signed in since.
type remoteBackfill struct {
	session.Recalled
	revision uint64
	by       uint64 // the message of its log by which it is the user's
	late     bool   // the change came so late that it is reckoned from there, not from where the log was read ahead
}

// preparation is a partition's, for a change of rules.
type preparation struct {
	p        int
	revision uint64
}

// senderOf is who gives a past.
func senderOf(payload []byte) membership.UserKey {
	t, err := rules.DecodeHead(payload)
	if err != nil {
		panic(fmt.Sprintf("sim: %v", err))
	}
	return t.From
}

// notePrepared notes how far a log had been read ahead of a change of rules, for all keys,
// when its owner said that it is ready.
func (w *world) notePrepared(o *owner, e partition.AppendRules) {
	s := o.machine.Status()
	changed := func(m partition.Message) bool {
		revision, _ := partition.DecodeRules(m.Payload)
		return m.Kind == partition.RulesMessage && revision >= e.Revision
	}
	if !s.Replay.Ahead || o.narrowed || s.Replay.Revision != e.Revision || slices.ContainsFunc(w.bus.Log(o.p), changed) {
		return
	}
	of := preparation{o.p, e.Revision}
	w.prepared[of] = max(w.prepared[of], s.Seq)
	w.skippedKeys[of] = append(w.skippedKeys[of], o.toErase...)
}

// changing reports whether some owner has not come to the newest definitions yet.
func (w *world) changing() bool {
	newest := uint64(len(w.bus.Definitions()))
	return slices.ContainsFunc(w.owners, func(o *owner) bool { return o.machine.Status().Revision < newest })
}

// checkRemoteBackfills demands that what a change of rules finds of somebody who has signed in
// since is recorded in the user's log, and before the change if it was there to be found
// when the owners said that they were ready. A change that comes much later than the
// definitions has the log read anew, and finds something else there (rule 21). Of a key that
// is to be erased nothing is read, though its owner may crash before it has begun to.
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
			if !found || !before && !g.late && g.by <= w.prepared[of] && !slices.Contains(w.skippedKeys[of], senderOf(g.Payload)) {
				out = append(out, audit.Difference{Kind: audit.Lost, Register: "recalled " + string(g.To), Detail: fmt.Sprintf(
					"from message %d of partition %d for revision %d: recorded %t, before the change %t", g.by, t.p, g.revision, found, before)})
			}
		}
	}
	return out
}
