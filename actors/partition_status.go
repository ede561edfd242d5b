package actors

import (
	"time"

	"github.com/asynkron/protoactor-go/actor"

	"github.com/usher-audiences/usher/actors/partition"
	"github.com/usher-audiences/usher/internal/wire/address"
	"github.com/usher-audiences/usher/rules/membership"
)

// publishStatus publishes the machine's status for readers on other goroutines.
func (a *partitionActor) publishStatus() {
	s := a.machine.Status()
	if s.Replay.Revision == 0 {
		a.backfill = nil // it may have been cancelled
	}
	if s.Caught || s.Upgrade.UnderWay { // an upgrade needs its scan to catch up
		a.endHold()
	}
	if s.Sweeps == 0 {
		a.endTurn()
	}
	a.stats.setMachineStatus(s, len(a.users)-a.addressKeys)
	a.stats.onlyUpgrading.Store(s.Upgrade.UnderWay && a.machine.HasRead(s.Goal))
	a.stats.members.setRules(s.Counted, a.machine.Rules())
}

// feedBackground feeds the machine a batch of background work, and records its cost for pacing.
func (a *partitionActor) feedBackground(ctx actor.Context, in partition.Input) {
	began := time.Now()
	published := a.published
	a.feed(ctx, in)
	a.batchCost = batchCostOf(time.Since(began), a.published-published)
}

// countActivation adds an activated key to the partition's metrics.
func (a *partitionActor) countActivation(key membership.UserKey) {
	a.stats.activations.Add(1)
	if address.IsKey(key) {
		a.addressKeys++
	}
}

// uncountAddress keeps addressKeys right when a key is passivated.
func (a *partitionActor) uncountAddress(key membership.UserKey) {
	if address.IsKey(key) {
		a.addressKeys--
	}
}

// handedOver records and reports a completed handover.
func (a *partitionActor) handedOver() {
	now := time.Now()
	took := now.Sub(a.drainStart)
	paused := time.Duration(0) // stays 0 if reading had never started
	if !a.pausedAt.IsZero() {
		paused = now.Sub(a.pausedAt)
	}
	a.node.lastHandOver.Store(&HandOver{
		Partition: a.number,
		At:        now.UnixMilli(),
		Took:      took.Milliseconds(),
		Stood:     paused.Milliseconds(),
	})
	a.node.log.Info("partition saved and released",
		"partition", a.number, "took", took.String(), "stood", paused.String())
	if o := a.node.config.Observer; o != nil {
		o.HandedOver(a.number, took, paused)
	}
}
