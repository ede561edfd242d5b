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

// Upgrade says how a run goes over to another evaluation, once.
type Upgrade uint8

// The ways.
const (
	UpgradeNever Upgrade = iota
	UpgradeDrained
	// UpgradeKilled ends all owners as they are. What they decided beyond their
	// checkpoints the next ones decide otherwise, so less can be demanded.
	UpgradeKilled
)

// laterEvaluation is the one after this build's. One true member of an `any` is not
// enough for it, if there are more.
const laterEvaluation = rules.EvaluationVersion + 1

// decide gives what definitions mean to an evaluation.
func decide(evaluation int, defs []audience.Versioned) []audience.Versioned {
	if evaluation != laterEvaluation {
		return defs
	}
	return generate.Stricter(defs)
}

// upgrade ends every owner. Those that begin from now on are of the later evaluation.
func (w *world) upgrade() error {
	w.healing = true
	w.setClocks()
	for w.cfg.Upgrade == UpgradeDrained && !w.saved() { // who finds another ahead gives up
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

// saved reports whether nobody has a partition, and each one's checkpoint is at the end
// of its log.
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

// upgrades is what the auditor is told of it.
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

// upgradePlaces is beyond all sequences: what steps by an upgrade are known by.
const upgradePlaces = 1 << 32
