package actors

import (
	"time"

	"github.com/asynkron/protoactor-go/actor"

	"github.com/usher-audiences/usher/actors/partition"
	"github.com/usher-audiences/usher/actors/session"
)

// onReplay does what concerns the log read again for a change of rules. The
// sessions of a replay are no actors: nobody sends to them, and they end with
// it.
func (a *partitionActor) onReplay(ctx actor.Context, e partition.Effect) bool {
	switch e := e.(type) {
	case partition.ReplayStep:
		for _, given := range a.replay.Step(e.Key, e.Input) {
			a.home.answers = append(a.home.answers, partition.Recalled{Revision: a.replay.Revision(), Seq: e.Input.Seq, Span: given.Span, EncodedTransfer: given.EncodedTransfer})
		}
	case partition.ReplayChange:
		a.replay.Change(e.Revision, e.At, e.Seq)
	case partition.ReadRange:
		a.readRange(e)
	case partition.ReplayBegin:
		a.node.log.Info("backfilling for a definition change", "partition", a.number, "seq", a.machine.Status().Seq)
		a.replay = session.NewReplay(e.Plan, e.Reach, a.node.config.Session)
	case partition.ReplayDrop:
		a.replay.Drop(e.Key)
	case partition.ReplayEnd:
		a.home.answers = append(a.home.answers, partition.Replayed{Backfill: a.replay.End(e.At, e.Seq)})
		a.replay.Tell(a.home.evaluator)
		a.replay = nil
	case partition.Rest:
		a.later(partition.Rested{})
	case partition.Superseded:
		a.superseded(ctx)
	default:
		return false
	}
	return true
}

// superseded ends a life that cannot go on. The next one begins from the stored
// checkpoint.
func (a *partitionActor) superseded(ctx actor.Context) {
	a.node.log.Warn("restarting partition from its checkpoint: another owner is ahead, or the log lost pending messages", "partition", a.number, "seq", a.machine.Status().Seq)
	a.end()
	a.gauge.set(broken)
	ctx.Send(ctx.Parent(), partitionFailed{id: ctx.Self().Id, reason: "it must restart from its checkpoint"})
}

const (
	// batchMax is how many recorded messages are read at a time while events are
	// served: those stand in the same connection's queue.
	batchMax = 1000
	// batchCost is about what it costs the server to find them.
	batchCost = 6 * time.Millisecond
)

func (a *partitionActor) readRange(e partition.ReadRange) {
	read := func() { a.node.config.Bus.ReadRange(a.number, e, func(in partition.RangeRead) { a.post(in) }) }
	if !a.machine.Status().Replay.Ahead {
		read()
		return
	}
	e.Max = batchMax
	a.afterPause(batchCost, read)
}

// scanCost is about what it costs to read the head of a snapshot, most of it the server.
const scanCost = 20 * time.Microsecond

// scan reads the heads of all snapshots. Nobody waits for that if it is to bring a change of
// rules to users who are not active, unless the log is to be read again for the next of them, or
// to rebuild the index of saved keys: then one partition begins after the other. All at once they
// would take the processors from everybody, for seconds where there are very many users.
func (a *partitionActor) scan(e partition.ScanSnapshots) {
	s := a.machine.Status()
	begin := func() { a.scanThrottled(e) }
	if !s.Caught || s.Sweeps > 0 && s.Replay.Revision > 0 && !s.Replay.Ahead {
		begin()
		return
	}
	a.afterPause(time.Duration(s.Saved)*scanCost, func() {
		if !a.inbox.ended() {
			begin()
		}
	})
}

// rangePart is how many recorded messages are taken at a time. What came meanwhile
// goes between.
const rangePart = 50

// some returns the first of what was read, and keeps the rest for later, or for the next
// turn if messages wait for it.
func (a *partitionActor) some(in partition.RangeRead) partition.RangeRead {
	if len(in.Messages) <= rangePart {
		return in
	}
	rest := in
	rest.Messages = in.Messages[rangePart:]
	if a.machine.Status().Replay.Ahead {
		a.later(rest)
	} else {
		a.post(rest)
	}
	in.Messages, in.Done, in.More = in.Messages[:rangePart], false, true
	return in
}
