package actors

import (
	"fmt"
	"time"

	"github.com/asynkron/protoactor-go/actor"
	"golang.org/x/time/rate"

	"github.com/usher-audiences/usher/actors/partition"
	"github.com/usher-audiences/usher/rules/membership"
)

// busCallbacks holds the callbacks for frequent requests. They are created once, so that those allocate no closure.
type busCallbacks struct {
	snapshot      func(partition.SnapshotRead)
	snapshotSaved func(partition.SnapshotSaved)
	published     func(partition.Published)
	register      func(partition.RegisterRead)
	rejected      func(partition.RejectStored)
	tick          func(partition.TickAppended)
	transfer      func(partition.TransferStored)
}

func (a *partitionActor) newCallbacks() busCallbacks {
	return busCallbacks{
		snapshot:      func(in partition.SnapshotRead) { a.post(in) },
		snapshotSaved: func(in partition.SnapshotSaved) { a.post(in) },
		published:     func(in partition.Published) { a.post(in) },
		register:      func(in partition.RegisterRead) { a.post(in) },
		rejected:      func(in partition.RejectStored) { a.post(in) },
		tick:          func(in partition.TickAppended) { a.post(in) },
		transfer:      func(in partition.TransferStored) { a.post(in) },
	}
}

// execute executes the machine's effects in order. Storage effects complete asynchronously; a user actor
// responds before the next effect.
func (a *partitionActor) execute(ctx actor.Context, effects []partition.Effect) {
	for _, e := range effects {
		if !a.onUser(ctx, e) && !a.onStorage(e) && !a.onSelf(ctx, e) && !a.onBackfill(ctx, e) && !a.onErasureList(e) {
			panic(fmt.Sprintf("unknown effect %T", e))
		}
	}
}

func (a *partitionActor) onUser(ctx actor.Context, effect partition.Effect) bool {
	switch e := effect.(type) {
	case *partition.Deliver:
		switch trace := a.traced.take(e.Input); {
		case trace != nil:
			a.stepTraced(ctx, e, trace)
		case e.Transient:
			a.sendInPlace(ctx, e.Key, e)
		default:
			a.sendToUser(ctx, e.Key, e)
		}
	case partition.Activate:
		a.activate(ctx, e)
	case partition.Capture:
		a.sendInPlace(ctx, e.Key, effect) // e would be allocated again
	case partition.Passivate:
		a.passivate(ctx, e.Key)
	case partition.Inspect:
		a.inspect(ctx, e)
	default:
		return false
	}
	return true
}

func (a *partitionActor) onStorage(e partition.Effect) bool {
	bus, p := a.node.config.Bus, a.number
	switch e := e.(type) {
	case partition.Publish:
		a.published++
		a.stats.members.publish(e)
		bus.Publish(e, a.callbacks.published)
	case partition.ReadSnapshot:
		a.stats.loads.Add(1)
		bus.ReadSnapshot(p, e, a.callbacks.snapshot)
	case partition.SaveSnapshot:
		bus.SaveSnapshot(p, e, a.callbacks.snapshotSaved)
	case partition.ReadRegister:
		bus.ReadRegister(e, a.callbacks.register)
	case partition.Expedite:
		bus.(partition.DeferringBus).Expedite(e)
	case partition.Reject:
		a.node.rejects.add(e.Reason)
		bus.Reject(p, e, a.callbacks.rejected)
	case partition.AppendTick:
		bus.AppendTick(p, e, a.callbacks.tick)
	case partition.AppendTransfer:
		bus.AppendTransfer(e, a.callbacks.transfer)
	case partition.SaveCheckpoint:
		bus.SaveCheckpoint(p, e, func(in partition.CheckpointSaved) { a.post(in) })
	case partition.AppendRules:
		bus.AppendRules(p, e, func(in partition.RulesAppended) { a.post(in) })
	case partition.ReadCheckpoint:
		bus.ReadCheckpoint(p, func(in partition.CheckpointRead) { a.post(in) })
	case partition.CheckTransition:
		bus.CheckTransition(e, func(in partition.TransitionChecked) { a.post(in) })
	case partition.ReadRuleSet:
		bus.ReadRuleSet(e, func(in partition.RuleSetRead) { a.post(in) })
	case partition.ScanSnapshots:
		a.scan(e)
	case partition.CompareRegisters:
		bus.CompareRegisters(p, e, func(in partition.RegistersCompared) { a.post(in) })
	case partition.Erase:
		a.shared.addresses.remove(e.Key)
		bus.Erase(p, e, func(in partition.Erased) { a.post(in) })
	default:
		return false
	}
	return true
}

func (a *partitionActor) onSelf(ctx actor.Context, e partition.Effect) bool {
	switch e := e.(type) {
	case partition.Arm:
		a.timers.arm(e.At)
	case partition.Pause:
		a.pausedAt, a.paused = time.Now(), true
		a.reader.Pause()
	case partition.Resume:
		a.paused = false
		a.resumeReader()
	case partition.Read:
		if a.reader != nil {
			a.reader.Stop()
		}
		a.reader = a.node.config.Bus.Read(a.number, e, a.deliver)
		a.stats.setReader(a.reader)
	case partition.Caught:
		a.caughtUp()
	case partition.Alarm:
		a.raiseAlarm(e)
	case partition.LossNoticed:
		a.node.config.Lost()
	case partition.Forgotten:
		a.respond(ctx, e.ID, e, e.Unavailable)
	case partition.Reconciled:
		a.respond(ctx, e.ID, e, e.Unavailable)
	case partition.Drained:
		a.drained(ctx)
	default:
		return false
	}
	return true
}

func (a *partitionActor) caughtUp() {
	took := a.stats.caughtUp()
	if o := a.node.config.Observer; o != nil {
		o.TookOver(a.number, took)
	}
	if seq := a.machine.Status().Seq; seq > 0 { // a new partition has nothing to take over
		a.node.log.Info("partition taken over", "partition", a.number, "seq", seq, "took", took.String())
	}
}

// compareClocks raises an alarm if the log's ingestion time is ahead of the clock.
func (a *partitionActor) compareClocks() {
	s := a.machine.Status()
	if lead, report := a.timers.checkLead(s.LogTime); report {
		a.raiseAlarm(partition.Alarm{Kind: partition.LogAhead, Seq: s.Seq, Detail: fmt.Sprintf(
			"ingestion time is %v ahead of the clock; it runs at 90%% speed until the clock catches up, at about %s",
			lead.Round(time.Second), membership.FormatTime(s.LogTime+9*lead.Milliseconds()))})
	}
}

// raiseAlarm counts an alarm. It logs the first ten of a kind and then one a minute, because a data loss may
// raise one for each membership.
func (a *partitionActor) raiseAlarm(e partition.Alarm) {
	n := a.node.alarms.add(e.Kind)
	sometimes, _ := a.node.alarmLimiters.LoadOrStore(e.Kind, &rate.Sometimes{First: 10, Interval: time.Minute})
	sometimes.(*rate.Sometimes).Do(func() {
		a.node.log.Error("alarm", "partition", a.number, "alarm", e.Kind, "key", e.Key, "seq", e.Seq, "detail", e.Detail, "n", n, "help", "docs/reference/alerts.md#"+string(e.Kind))
	})
}

// onErasureList executes the effects on the erasure list, and reports whether e is one. A machine emits them
// only if the bus is a [partition.ErasureBus].
func (a *partitionActor) onErasureList(e partition.Effect) bool {
	bus, _ := a.node.config.Bus.(partition.ErasureBus)
	switch e := e.(type) {
	case partition.ReadErasures:
		bus.ReadErasures(a.number, func(in partition.ErasuresRead) { a.post(in) })
	case partition.StoreTombstones:
		bus.StoreTombstones(a.number, e, func(in partition.TombstonesStored) { a.post(in) })
	case partition.EraseState:
		a.shared.addresses.remove(e.Key)
		bus.(partition.StagedErasureBus).EraseState(a.number, e, func(in partition.Erased) { a.post(in) })
	case partition.EraseLog:
		bus.(partition.StagedErasureBus).EraseLog(a.number, e, func(in partition.LogErased) { a.post(in) })
	case partition.StoreFilter:
		a.node.config.Bus.(partition.FilterBus).StoreFilter(a.number, e)
	case partition.DeleteDropped:
		bus.DeleteDropped(a.number, e, func(in partition.DroppedDeleted) { a.post(in) })
	case partition.Dropped:
		switch e.Kind {
		case partition.EventMessage:
			a.stats.erasedEvents.Add(1)
		case partition.TraitsMessage:
			a.stats.erasedTraits.Add(1)
		default: // a transfer, which no producer sent
		}
	default:
		return false
	}
	return true
}
