package actors

import (
	"sync"
	"time"
	"weak"

	"github.com/asynkron/protoactor-go/actor"

	"github.com/usher-audiences/usher/actors/partition"
	"github.com/usher-audiences/usher/actors/session"
	"github.com/usher-audiences/usher/rules"
)

// onBackfill executes the effects of a backfill, and reports whether e is one. A backfill's user states are not
// actors: they receive no messages, and end with it.
func (a *partitionActor) onBackfill(ctx actor.Context, e partition.Effect) bool {
	switch e := e.(type) {
	case partition.ReplayStep:
		for _, given := range a.backfill.Step(e.Key, e.Input) {
			a.shared.results = append(a.shared.results, partition.Recalled{Revision: a.backfill.Revision(), Seq: e.Input.Seq, Span: given.Span, EncodedTransfer: given.EncodedTransfer})
		}
	case partition.ReplayChange:
		a.backfill.Change(e.Revision, e.At, e.Seq)
	case partition.ReadRange:
		a.readRange(e)
	case partition.ReplayBegin:
		a.node.log.Info("backfilling for a definition change",
			"revision", e.Plan.Set.Revision(), "partition", a.number, "seq", a.machine.Status().Seq)
		a.backfill = session.NewReplay(e.Plan, e.Reach, a.node.config.Session)
	case partition.ReplaySkipped:
		a.backfill.Skipped(e.Key, e.At, e.MessageIDs)
	case partition.ReplayPack:
		a.shared.results = append(a.shared.results, a.packBackfill(e))
	case partition.ReplayUnpack:
		if err := a.backfill.Unpack(e.Key, e.State); err != nil {
			a.raiseAlarm(partition.Alarm{Kind: partition.BackfillShort, Key: e.Key, Detail: err.Error()})
		}
	case partition.ReadBackfill:
		a.node.config.Bus.(partition.BackfillBus).ReadBackfill(a.number, e, func(in partition.BackfillResponse) { a.post(in) })
	case partition.SaveBackfill:
		a.node.config.Bus.(partition.BackfillBus).SaveBackfill(a.number, e, func(in partition.BackfillResponse) { a.post(in) })
	case partition.ReplayDrop:
		a.backfill.Drop(e.Key)
	case partition.ReplayEnd:
		a.shared.results = append(a.shared.results, partition.Replayed{Backfill: a.backfill.End(e.At, e.Seq)})
		a.backfill.Tell(a.shared.evaluator)
		a.backfill = nil
	case partition.Rest:
		rested := func() { a.post(partition.Rested{}) }
		if e.Turn {
			a.endTurn()
			a.endTurn = a.node.sweepTurns.await(func() { a.node.pacer.afterHold(rested) })
		} else {
			a.afterPause(0, rested)
		}
	case partition.Superseded:
		a.node.log.Warn("restarting partition from its checkpoint: another owner is ahead, or the log lost pending messages", "partition", a.number, "seq", a.machine.Status().Seq)
		a.fail(ctx, "it must restart from its checkpoint")
	default:
		return false
	}
	return true
}

func (a *partitionActor) packBackfill(e partition.ReplayPack) partition.ReplayPacked {
	packed := partition.ReplayPacked{ID: e.ID, Promising: make([]bool, len(e.Keys))}
	for i, key := range e.Keys {
		packed.Promising[i] = a.backfill.Promising(key)
	}
	packed.States, packed.Found = a.backfill.Pack(e.Keys)
	return packed
}

const (
	// A partition's backfill holds a quarter of its share of SessionsMax in memory, within these bounds. Live events
	// wait while that many keys are encoded.
	backfillKeysMin, backfillKeysMax = 64, 4096
	// backfillReadMax bounds the messages of one backfill read while live events are served. Each read needs a
	// consumer, whose creation costs the server as much as several hundred messages.
	backfillReadMax = 4000
	// backfillReadCost estimates the server's CPU time for such a read.
	backfillReadCost = 20 * time.Millisecond
)

func (a *partitionActor) readRange(e partition.ReadRange) {
	read := func() { a.node.config.Bus.ReadRange(a.number, e, func(in partition.RangeRead) { a.post(in) }) }
	if !a.machine.Status().Replay.Ahead {
		read()
		return
	}
	e.Max = backfillReadMax
	a.afterPause(backfillReadCost, read)
}

// scanCost estimates the CPU time to read one snapshot's header, mostly the server's.
const scanCost = 20 * time.Microsecond

// copiedScanCost estimates the CPU time to read one snapshot from the local copy.
const copiedScanCost = 2 * time.Microsecond

// scanIsUrgent reports whether a takeover or a drain waits for the running scan.
// Any other only brings a definition change to inactive users, or rebuilds the key index.
func scanIsUrgent(s *partition.Status) bool {
	return !s.Counted || s.Draining
}

// scan reads the headers of all snapshots. Unless that is urgent, partitions start one after another, so that an
// urgent scan does not wait for all of them.
func (a *partitionActor) scan(e partition.ScanSnapshots) {
	s := a.machine.Status()
	if scanIsUrgent(&s) {
		a.scanThrottled(e)
		return
	}
	cost := scanCost
	if b, ok := a.node.config.Bus.(interface{ HasLocalCopy() bool }); ok && b.HasLocalCopy() {
		cost = copiedScanCost
	}
	a.node.scanStarts.after(time.Duration(s.Saved)*cost, func() {
		if !a.inbox.isClosed() {
			a.scanThrottled(e)
		}
	})
}

// feedScanned feeds the machine a batch of a scan. Unless the scan is urgent, the next batch follows a pause: a
// scan that keeps every processor busy delays each hop of a live event by a time slice.
func (a *partitionActor) feedScanned(ctx actor.Context, in partition.SnapshotsScanned) {
	if s := a.machine.Status(); scanIsUrgent(&s) {
		a.node.pacer.afterHold(a.inbox.scanTaken)
		a.feed(ctx, in)
		return
	}
	a.feedBackground(ctx, in)
	a.afterPause(time.Duration(len(in.Heads))*copiedScanCost, a.inbox.scanTaken)
}

// backfillStepMax is the number of backfill messages per step. Live messages are handled between the steps.
const backfillStepMax = 50

// splitRange returns the first backfillStepMax messages of a read, and requeues the rest: after a pause, or
// at once if live messages wait for the backfill.
func (a *partitionActor) splitRange(in partition.RangeRead) partition.RangeRead {
	if len(in.Messages) <= backfillStepMax {
		return in
	}
	rest := in
	rest.Messages = in.Messages[backfillStepMax:]
	if a.machine.Status().Replay.Ahead {
		a.afterPause(0, func() { a.post(rest) })
	} else {
		a.post(rest)
	}
	in.Messages = in.Messages[:backfillStepMax]
	in.Done = false
	in.More = true
	return in
}

// planCache shares the backfill plan of a definition change among the node's partitions. Planning takes a tenth
// of a second for 10,000 audiences, and blocks the partition meanwhile. The pointers are weak, so the cache
// keeps nothing alive that the partitions have dropped.
type planCache struct {
	mu       sync.Mutex
	from, to weak.Pointer[rules.RuleSet]
	last     weak.Pointer[rules.Replay]
}

// plan is a cached [rules.NewReplay].
func (p *planCache) plan(from, to *rules.RuleSet) *rules.Replay {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.from == weak.Make(from) && p.to == weak.Make(to) {
		if last := p.last.Value(); last != nil {
			return last
		}
	}
	plan := rules.NewReplay(from, to)
	p.from = weak.Make(from)
	p.to = weak.Make(to)
	p.last = weak.Make(plan)
	return plan
}
