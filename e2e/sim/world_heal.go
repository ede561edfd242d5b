package sim

import (
	"fmt"

	"github.com/usher-audiences/usher/actors/partition"
	"github.com/usher-audiences/usher/rules/membership"
)

// heal ends all faults and lets the world settle: every delayed write arrives, every partition has an owner,
// and hours pass until no work is left. The error describes the work that did not end.
func (w *world) heal() error {
	w.healing = true
	w.trace.line(w.turn, "healing")
	for _, m := range w.retries {
		seq := w.bus.Append(partitionOf(m.Key), m.Kind, m.Encoding, m.Payload)
		w.keyAt[logPlace{partitionOf(m.Key), seq}] = membership.UserKey(m.Key)
		w.noteMarker(partitionOf(m.Key), &m)
		w.trace.line(w.turn, "p%d %d retried %q", partitionOf(m.Key), seq, m.Payload)
	}
	w.setClocks()
	if err := w.eraseAtRest(); err != nil {
		return err
	}
	for range 3 {
		if err := w.settle(); err != nil {
			return err
		}
		for _, o := range w.owners {
			if w.cfg.Loss != LoseNothing {
				w.queryID++
				o.step(partition.Reconcile{ID: w.queryID})
			}
			o.step(partition.CheckpointDue{})
		}
		w.now += 2 * 3_600_000 * millisecond
	}
	w.server = 0
	w.now += 60_000 * millisecond
	w.setClocks()
	return w.settle()
}

// setClocks sets the nodes' clocks to the server's. Log time would otherwise stay ahead of a slow node
// forever.
func (w *world) setClocks() {
	for _, n := range w.nodes {
		n.offset = w.server
	}
	for _, o := range w.owners {
		o.step(partition.Clock{Now: w.clock(o.node)})
	}
}

// changesMax bounds the attempts to append a rule change while the world settles. Each reads the whole log,
// so an owner that retries forever would take hours to reach turnsMax.
const changesMax = 400

// settle runs until no work is left but distant timers.
func (w *world) settle() error {
	for changes := w.changes; ; {
		for p := range partitions {
			if len(w.ownersOf(p)) == 0 {
				w.startOwner(w.nodes[p%nodes], p)
			}
		}
		busy := len(w.delayed) > 0
		w.sendDelayed()
		for _, o := range append([]*owner(nil), w.owners...) {
			for kind := range 5 {
				busy = !o.gone && o.move(kind) || busy
			}
			busy = busy || len(o.requests)+len(o.responses)+len(o.inbox)+len(o.mailed) > 0
		}
		w.turn++
		if !busy && w.advanceToTimer() {
			return nil
		}
		if w.turn > 2*turnsMax || w.transfers > transfersMax || w.changes-changes > changesMax {
			return fmt.Errorf("not at rest after %d turns, %d transfers and %d rule changes: %s", w.turn, w.transfers, w.changes, w.busy())
		}
	}
}

// advanceToTimer advances time to an owner's timer that is due within 20 s. It reports whether there was
// none.
func (w *world) advanceToTimer() bool {
	for _, o := range w.owners {
		if wait := o.armed - w.clock(o.node); wait < 20_000 {
			w.now += max(wait, 1) * millisecond
			return false
		}
	}
	return true
}

// busy describes the work that keeps the world from settling.
func (w *world) busy() string {
	out := fmt.Sprintf("%d zombies", len(w.delayed))
	for _, o := range w.owners {
		out += fmt.Sprintf("; %s: %d requests %d answers %d messages %d sessions armed %d at %d",
			o, len(o.requests), len(o.responses), len(o.inbox), len(o.mailed), o.armed, w.clock(o.node))
	}
	return out
}
