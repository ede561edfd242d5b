package sim

import (
	"fmt"

	"github.com/usher-audiences/usher/actors/partition"
	"github.com/usher-audiences/usher/e2e/audit"
	"github.com/usher-audiences/usher/e2e/generate"
	"github.com/usher-audiences/usher/rules"
	"github.com/usher-audiences/usher/rules/audience"
	"github.com/usher-audiences/usher/rules/membership"
)

// Upgrade says how a run changes its evaluation version, once.
type Upgrade uint8

// The kinds of upgrade.
const (
	UpgradeNever Upgrade = iota
	UpgradeDrained
	// UpgradeKilled ends all owners without a drain. Their successors evaluate the messages after the
	// checkpoints differently, so the checks are weaker.
	UpgradeKilled
)

// laterEvaluation is the version after this build's. In it, an `any` with several members needs two true
// ones.
const laterEvaluation = rules.EvaluationVersion + 1

// decide returns the definitions as an evaluation version interprets them.
func decide(evaluation int, defs []audience.Versioned) []audience.Versioned {
	if evaluation != laterEvaluation {
		return defs
	}
	return generate.Stricter(defs)
}

// upgrade ends every owner. New owners have the later evaluation version.
func (w *world) upgrade() error {
	w.healing = true
	w.setClocks()
	for w.cfg.Upgrade == UpgradeDrained && !w.saved() { // a superseded owner ends without saving
		if err := w.drainAll(); err != nil {
			return fmt.Errorf("before the upgrade: %w", err)
		}
	}
	for len(w.owners) > 0 {
		w.owners[0].end()
	}
	for len(w.delayed) > 0 { // a process that has ended sends nothing any more
		w.sendDelayed()
	}
	w.dropDetails()
	w.healing = false
	w.evaluation = laterEvaluation
	w.fault("upgrade")
	return nil
}

// drainAll lets every owner finish, and end.
func (w *world) drainAll() error {
	if err := w.settle(); err != nil {
		return err
	}
	for _, o := range append([]*owner(nil), w.owners...) {
		o.step(partition.Drain{})
	}
	for turns := 0; len(w.owners) > 0; turns++ {
		if turns > turnsMax {
			return fmt.Errorf("not drained: %s", w.busy())
		}
		for _, o := range append([]*owner(nil), w.owners...) {
			for kind := range 5 {
				_ = !o.gone && o.move(kind)
			}
		}
		w.advanceToTimer()
	}
	return nil
}

// saved reports whether no partition has an owner, and each one's checkpoint is at the end of its log.
func (w *world) saved() bool {
	for p := range partitions {
		log := w.fullLog(p)
		if w.bus.ReadCheckpoint(p, func(in partition.CheckpointRead) {
			if in.Checkpoint != nil {
				w.upgraded[p] = in.Checkpoint.Seq
			}
		}); len(log) > 0 && w.upgraded[p] < log[len(log)-1].Seq {
			return false
		}
	}
	return len(w.owners) == 0
}

// upgrades describes a partition's upgrade for the auditor.
func (w *world) upgrades(p int) []audit.Upgrade {
	if w.evaluation == 0 {
		return nil
	}
	later := make(map[uint64][]audience.Versioned)
	for revision, defs := range w.bus.Definitions() {
		later[revision] = decide(laterEvaluation, defs)
	}
	after := w.upgraded[p]
	return []audit.Upgrade{{After: after, Revisions: later, Knew: func(key membership.UserKey) bool {
		return w.hadState[stepID{logPlace{p, after + upgradePlaces}, key}]
	}}}
}

// upgradePlaces exceeds all sequences. Adding it gives an upgrade's step an id of its own.
const upgradePlaces = 1 << 32
