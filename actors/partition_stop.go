package actors

import (
	"fmt"
	"runtime/debug"
	"time"

	"github.com/asynkron/protoactor-go/actor"

	"github.com/usher-audiences/usher/actors/partition"
)

// drain has the machine save its users and a last checkpoint, for a handover.
func (a *partitionActor) drain(ctx actor.Context) {
	a.drainStart = time.Now()
	if a.stopped {
		return
	}
	a.stats.set(draining)
	a.feed(ctx, partition.Drain{})
}

// drained ends this actor after a drain. It notifies the supervisor first, so that the handover need not wait
// for all user actors to terminate.
func (a *partitionActor) drained(ctx actor.Context) {
	a.stop()
	a.handedOver()
	a.stats.reconciled.Store(a.machine.Status().Reconciled)
	a.stats.set(drained)
	a.stats.handOvers.Add(1)
	ctx.Send(ctx.Parent(), partitionDrained{id: ctx.Self().Id})
	ctx.Poison(ctx.Self())
}

// fail ends an actor whose machine cannot continue. The supervisor restarts the partition from the stored checkpoint.
func (a *partitionActor) fail(ctx actor.Context, reason string) {
	a.stop()
	a.stats.set(broken)
	ctx.Send(ctx.Parent(), partitionFailed{id: ctx.Self().Id, reason: reason})
}

// stop stops the reader and the timers, and fails the pending queries. It is idempotent.
func (a *partitionActor) stop() {
	a.stopped = true
	a.endHold()
	for _, q := range a.pending {
		a.root.Send(q.caller, unavailable{})
	}
	clear(a.pending)
	a.inbox.close()
	a.dispatcher.close()
	if x := a.shared.addresses; x != nil {
		x.closed.Store(true)
	}
	a.timers.stop()
	if a.reader != nil {
		a.reader.Stop()
		a.reader = nil
	}
}

// recoverPanic reports a panic to the supervisor, which stops this actor and its user actors.
// Their unsaved state is discarded.
func (a *partitionActor) recoverPanic(ctx actor.Context) {
	r := recover()
	if r == nil {
		return
	}
	s := a.machine.Status()
	a.node.log.Error("partition failed", "partition", a.number, "seq", s.Seq, "reason", r,
		"message", fmt.Sprintf("%T", ctx.Message()), "state", s, "stack", string(debug.Stack()))
	if !a.stopped {
		a.fail(ctx, fmt.Sprint(r))
	}
}
