package sim

import (
	"github.com/usher-audiences/usher/actors/partition"
	"github.com/usher-audiences/usher/rules/audience"
)

// injectFault injects one fault in the nodes, the clocks or the rules.
func (w *world) injectFault() {
	w.losePurges()
	w.afterErasure()
	if w.entities != nil {
		w.requestErasure()
	}
	if w.cfg.SmallEdits && w.chance(40) {
		_, defs := w.audiences.AddUnreachable()
		w.define(defs)
	}
	switch w.source.IntN(17) {
	case 0, 1:
		w.crash()
	case 2:
		w.freeze()
	case 3, 4:
		w.addOwner()
	case 5:
		w.resendOld()
		w.changeRules()
		w.scheduleStop()
	case 6:
		if w.cfg.Loss == LoseLogTail {
			return
		}
		w.server = int64(w.source.IntN(20_000)-10_000) * millisecond
		w.fault("the server's clock steps")
	case 7:
		n := w.nodes[w.source.IntN(nodes)]
		n.offset = int64(w.source.IntN(8_000)-4_000) * millisecond
		w.fault("a node's clock steps")
	case 8, 9:
		w.purgeLogs()
	case 10, 11:
		w.requestErasure()
	case 12, 13:
		w.query()
	case 14:
		w.damage()
	case 15:
		w.reconcile()
	default:
		w.drainOne()
	}
}

// crash ends all owners on one node, which lose their memory.
func (w *world) crash() {
	if len(w.owners) == 0 {
		return
	}
	n := w.owners[w.source.IntN(len(w.owners))].node
	w.fault("crash")
	for _, o := range append([]*owner(nil), w.owners...) {
		if o.node != n {
			continue
		}
		if !o.caughtUp {
			w.fault("crash during recovery")
			if o.machine.Status().Upgrade.UnderWay {
				w.fault("crash during an upgrade")
			}
		}
		o.end()
	}
}

// freeze pauses a node for many turns. Requests that it has sent still arrive.
func (w *world) freeze() {
	n := w.unfrozenNode()
	frozen := 0
	for _, other := range w.nodes {
		if w.frozen(other) {
			frozen++
		}
	}
	if frozen == nodes-1 {
		return
	}
	w.fault("pause")
	n.frozen = w.turn + 200 + w.source.IntN(6000)
}

// addOwner starts another owner of a partition that already has one.
func (w *world) addOwner() {
	p := w.source.IntN(partitions)
	if n := len(w.ownersOf(p)); n == 0 || n >= ownersMax {
		return
	}
	w.startOwner(w.unfrozenNode(), p)
	if len(w.ownersOf(p)) == 2 {
		w.fault("two owners")
	} else {
		w.fault("three owners")
	}
}

// reconcile has an owner compare membership records with user states. They may differ only after a loss.
func (w *world) reconcile() {
	if len(w.owners) == 0 {
		return
	}
	if o := w.owners[w.source.IntN(len(w.owners))]; !w.frozen(o.node) {
		w.queryID++
		o.step(partition.Reconcile{ID: w.queryID})
	}
}

// drainOne hands a partition over as planned.
func (w *world) drainOne() {
	if len(w.owners) == 0 {
		return
	}
	if o := w.owners[w.source.IntN(len(w.owners))]; !w.frozen(o.node) {
		w.faults["drain"]++
		o.step(partition.Drain{})
	}
}

// changeRules stores a revision that edits many audiences, small ones that affect few users, or both.
func (w *world) changeRules() {
	w.faults["change of rules"]++
	large, unreachable := w.audiences.Change, w.audiences.AddUnreachable
	grow := func() (uint64, []audience.Versioned) { return w.audiences.Grow(1) }
	plans := [][]func() (uint64, []audience.Versioned){{large}, {unreachable}, {large}, {large, unreachable}, {grow}, {unreachable, large}}
	for _, edit := range plans[w.turn%len(plans)] {
		_, defs := edit()
		w.define(defs)
	}
}
