package memory

import (
	"maps"
	"slices"

	"github.com/usher-audiences/usher/actors/partition"
)

// Mark saves the stored state. The returned function rolls the bus back to it, like a power loss; readers
// keep running and detect the loss.
func (b *Bus) Mark() (restore func()) {
	kept := b.stored.copy()
	return func() {
		b.stored = kept
		kept = b.stored.copy()
		for _, r := range slices.Clone(b.readers) {
			r.reset()
		}
	}
}

func (s *store) copy() store {
	out := *s
	out.logs = slices.Clone(s.logs)
	for i := range out.logs {
		out.logs[i].messages = slices.Clone(out.logs[i].messages)
	}
	out.transitions = slices.Clone(s.transitions)
	out.backfills = maps.Clone(s.backfills)
	out.registers = maps.Clone(s.registers)
	out.checkpoints, out.prepared = slices.Clone(s.checkpoints), slices.Clone(s.prepared)
	out.definitions, out.defined = slices.Clone(s.definitions), slices.Clone(s.defined)
	out.successors, out.interim = maps.Clone(s.successors), maps.Clone(s.interim)
	out.rejected, out.snapshots = slices.Clone(s.rejected), slices.Clone(s.snapshots)
	for p := range out.rejected {
		out.rejected[p] = maps.Clone(s.rejected[p])
		out.snapshots[p] = maps.Clone(s.snapshots[p])
	}
	return out
}

// LoseLog removes the last n messages of p's log. Their sequences are reused.
func (b *Bus) LoseLog(p, n int) {
	l := &b.stored.logs[p]
	l.messages = slices.Clone(l.messages[:max(0, len(l.messages)-n)])
	l.last = 0
	if k := len(l.messages); k > 0 {
		l.last = l.messages[k-1].Seq
	}
	for _, r := range slices.Clone(b.readers) {
		if r.p == p {
			r.reset()
		}
	}
}

// LoseTransitions removes the last n transitions. Their sequences are reused.
func (b *Bus) LoseTransitions(n int) {
	kept := max(0, len(b.stored.transitions)-n)
	b.stored.transitions = slices.Clone(b.stored.transitions[:kept])
	b.stored.sequence = 0
	if kept > 0 {
		b.stored.sequence = b.stored.transitions[kept-1].Sequence
	}
	b.index()
}

// PurgeTransitions removes all transitions, as an operator might. Their sequences are not reused.
func (b *Bus) PurgeTransitions() {
	b.stored.transitions = nil
	b.index()
}

// reset simulates a consumer whose stream has changed: it reopens the log unless its last delivered message
// is still there.
func (r *reader) reset() {
	if r.at != (partition.Cursor{}) && !r.bus.stored.logs[r.p].holds(r.at) {
		r.open()
	}
	r.deliverAll()
}
