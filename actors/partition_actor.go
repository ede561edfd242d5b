package actors

import (
	"fmt"
	"hash/maphash"
	"runtime/debug"
	"time"

	"github.com/asynkron/protoactor-go/actor"

	"github.com/usher-audiences/usher/actors/partition"
	"github.com/usher-audiences/usher/actors/session"
	"github.com/usher-audiences/usher/bus/subject"
	"github.com/usher-audiences/usher/rules"
	"github.com/usher-audiences/usher/rules/membership"
)

// stepper is the part of [partition.Machine] that a partition actor uses. Tests substitute it.
type stepper interface {
	Step(in partition.Input) []partition.Effect
	Status() partition.Status
	Rules() *rules.RuleSet
	Unsaved() *partition.Unsaved
	HasRead(seq uint64) bool
	HasTransferred(seq uint64) bool
	Busy(key membership.UserKey) bool
}

// partitionActor drives the machine of one partition. It receives the machine's inputs, queries, and the
// terminations of its user actors.
//
// After a failure a new partitionActor with a new name replaces it, so that late results for the old machine
// never reach the new one.
type partitionActor struct {
	node    *Node
	number  int
	machine stepper
	home    home
	gauge   *gauge

	root *actor.RootContext
	self *actor.PID

	sessions map[membership.UserKey]*actor.PID
	leaving  map[string]membership.UserKey // by actor id: poisoned, not yet terminated
	asked    map[uint64]asked              // queries that await the machine, by ID
	asks     uint64
	reader   partition.Reader
	inbox    *inbox
	paused   bool      // by the machine
	deferred []arrival // taken from the inbox while paused
	turns    *turns
	alarm    alarmClock
	answer   answers
	stood    time.Time // when reading was last paused
	over     bool      // drained or failed: further messages are ignored

	traced    traced
	drainFrom time.Time // when the drain was requested

	replay *session.Replay // the running backfill, or nil
	spent  time.Duration   // estimated CPU cost of the last batch of background work

	published int // transitions

	// Reusable messages for user actors, which handle them synchronously.
	step    stepSession
	capture captureSession
}

// The partition actor's control messages. drainDue comes from the supervisor, checkpointDue and clockDue from
// the actor's own timers.
type (
	logDue        struct{} // the inbox has messages
	drainDue      struct{}
	checkpointDue struct{}
	clockDue      struct{}
)

func newPartitionActor(n *Node, number int, t *turns) *partitionActor {
	return &partitionActor{
		node: n, number: number, gauge: &n.gauges[number],
		machine: n.newMachine(number),
		home: home{
			evaluator: rules.NewEvaluator(), gauge: &n.gauges[number], heldOut: n.config.PublishHeldOut,
			updater: updater{publish: n.config.PublishAttributes, seed: maphash.MakeSeed()},
		},
		sessions: make(map[membership.UserKey]*actor.PID),
		leaving:  make(map[string]membership.UserKey),
		asked:    make(map[uint64]asked),
		inbox:    newInbox(n.config.MailboxMax),
		turns:    t,
	}
}

// Receive handles one message. A panic is a broken invariant: it ends this actor, and the supervisor decides
// whether to restart the partition.
func (a *partitionActor) Receive(ctx actor.Context) {
	defer a.failed(ctx)
	switch m := ctx.Message().(type) {
	case logDue:
		a.takeLog(ctx)
	case partition.RangeRead:
		a.piece(ctx, a.some(m))
	case partition.Rested:
		a.piece(ctx, m)
	case partition.SnapshotsScanned:
		a.inbox.scanTaken()
		a.feed(ctx, m)
	case partition.Input:
		a.feed(ctx, m)
	case *actor.Terminated:
		a.terminated(ctx, m.Who.Id)
	case clockDue:
		a.alarm.rang(ctx, a)
	case checkpointDue:
		a.alarm.at, a.alarm.told = membership.Never, a.node.config.Now().UnixMilli()
		a.feed(ctx, partition.Clock{Now: a.alarm.told})
		a.feed(ctx, partition.CheckpointDue{})
		a.compareClocks()
		a.alarm.checkpointIn(a.node.config.CheckpointEvery)
	case *question:
		a.ask(ctx, m)
	case *reconcile:
		a.compare(ctx)
	case *progressQuestion:
		a.transferProgress(ctx, m)
	case *listUnsaved:
		a.listUnsaved(ctx)
	case drainDue:
		a.drainFrom = time.Now()
		a.drain(ctx)
	case *actor.Started:
		a.begin(ctx)
	case *actor.Stopping:
		a.end()
	}
}

func (a *partitionActor) begin(ctx actor.Context) {
	a.root, a.self = ctx.ActorSystem().Root, ctx.Self()
	a.answer = a.answers()
	a.alarm = newAlarmClock(a.root, a.self, a.node.config.Now)
	// Stagger the checkpoints, so that the partitions do not all save at once.
	turn := a.node.config.CheckpointEvery * time.Duration(a.number+1) / time.Duration(a.node.config.Partitions)
	a.alarm.checkpointIn(turn)
	a.gauge.set(starting)
	a.feed(ctx, partition.Start{Now: a.alarm.told})
}

// feed gives the machine an input, and publishes its new status.
func (a *partitionActor) feed(ctx actor.Context, in partition.Input) {
	if a.over {
		return
	}
	a.advance(ctx, in)
	a.tellStatus()
}

// advance gives the machine an input and executes its effects, until no user actor's response is left. User
// actors respond synchronously, but their responses are queued until all effects of the step are executed,
// because the machine's next step invalidates those effects.
func (a *partitionActor) advance(ctx actor.Context, in partition.Input) {
	a.gauge.count(in)
	a.carryOut(ctx, a.machine.Step(in))
	for i := 0; i < len(a.home.answers) && !a.over; i++ {
		next := a.home.answers[i]
		a.home.answers[i] = nil
		a.carryOut(ctx, a.machine.Step(next))
	}
	a.home.answers, a.home.stepped.used = a.home.answers[:0], 0
}

// tellStatus publishes the machine's status for readers on other goroutines.
func (a *partitionActor) tellStatus() {
	s := a.machine.Status()
	a.gauge.tell(s, len(a.sessions))
	a.gauge.roster.tell(s.Counted, a.machine.Rules())
}

// piece feeds the machine a batch of background work, and records its cost for pacing.
func (a *partitionActor) piece(ctx actor.Context, in partition.Input) {
	began, published := time.Now(), a.published
	a.feed(ctx, in)
	a.spent = time.Since(began) + time.Duration(a.published-published)*publishCost
}

// activate starts a user's actor. If the snapshot cannot be decoded, it only reports that to the machine.
func (a *partitionActor) activate(ctx actor.Context, e partition.Activate) {
	if pid, ok := a.sessions[e.Key]; ok {
		panic(fmt.Sprintf("activate %q: it is active as %s", e.Key, pid.Id))
	}
	s, err := a.node.decode(e)
	if e.State != nil {
		a.home.answers = append(a.home.answers, partition.Activated{Key: e.Key, Err: err})
	}
	if err != nil {
		return
	}
	token, err := subject.Encode(string(e.Key))
	if err != nil {
		panic(fmt.Sprintf("activate %q: %v", e.Key, err))
	}
	pid, err := ctx.SpawnNamed(a.node.props, string(token))
	if err != nil {
		panic(fmt.Sprintf("activate %q: %v", e.Key, err))
	}
	a.sessions[e.Key] = pid
	a.tell(ctx, e.Key, &beginSession{home: &a.home, session: s, trail: trailOf(e, s)})
	a.gauge.activations.Add(1)
}

// tell sends a message to an active user's actor, which has handled it when tell returns.
func (a *partitionActor) tell(ctx actor.Context, key membership.UserKey, message any) {
	pid, ok := a.sessions[key]
	if !ok {
		panic(fmt.Sprintf("%T for %q, which has no session", message, key))
	}
	ctx.Send(pid, message)
}

// passivate stops a user's actor. The machine is told only after this actor has handled the termination. If
// an actor of the same name were spawned earlier, the library would remove it from the children together with
// the old one.
func (a *partitionActor) passivate(ctx actor.Context, key membership.UserKey) {
	pid, ok := a.sessions[key]
	if !ok {
		panic(fmt.Sprintf("passivate %q, which has no session", key))
	}
	delete(a.sessions, key)
	a.leaving[pid.Id] = key
	ctx.Poison(pid)
}

func (a *partitionActor) terminated(ctx actor.Context, id string) {
	if a.over {
		return
	}
	key, ok := a.leaving[id]
	if !ok {
		panic(fmt.Sprintf("user actor %s stopped unexpectedly", id))
	}
	delete(a.leaving, id)
	// The library shortens its slice of children without clearing the last element, which would keep a user
	// actor in memory.
	if left := ctx.Children(); len(left) < cap(left) {
		clear(left[len(left) : len(left)+1])
	}
	a.gauge.passivations.Add(1)
	a.feed(ctx, partition.Passivated{Key: key})
}

// post sends the machine an input from any goroutine.
func (a *partitionActor) post(in partition.Input) { a.root.Send(a.self, in) }

// deliver is the log reader's callback. It blocks while the inbox is full.
func (a *partitionActor) deliver(in partition.Input) {
	if a.inbox.put(in) {
		a.turns.read(func() { a.root.Send(a.self, logDue{}) })
	}
}

func (a *partitionActor) drain(ctx actor.Context) {
	if a.over {
		return
	}
	a.gauge.set(draining)
	a.feed(ctx, partition.Drain{})
}

// drained ends this actor after a drain. It notifies the supervisor first, so that the handover need not wait
// for all user actors to terminate.
func (a *partitionActor) drained(ctx actor.Context) {
	a.end()
	a.handedOver()
	a.gauge.set(drained)
	a.gauge.handOvers.Add(1)
	ctx.Send(ctx.Parent(), partitionDrained{id: ctx.Self().Id})
	ctx.Poison(ctx.Self())
}

// handedOver records and reports a completed handover.
func (a *partitionActor) handedOver() {
	now := time.Now()
	took := now.Sub(a.drainFrom)
	stood := time.Duration(0) // stays 0 if reading had never started
	if !a.stood.IsZero() {
		stood = now.Sub(a.stood)
	}
	a.node.lastHandOver.Store(&HandOver{Partition: a.number, At: now.UnixMilli(), Took: took.Milliseconds(), Stood: stood.Milliseconds()})
	a.node.log.Info("partition saved and released", "partition", a.number, "took", took.String(), "stood", stood.String())
	if o := a.node.config.Observer; o != nil {
		o.HandedOver(a.number, took, stood)
	}
}

// superseded ends an actor whose machine cannot continue. The supervisor restarts the partition from the
// stored checkpoint.
func (a *partitionActor) superseded(ctx actor.Context) {
	a.node.log.Warn("restarting partition from its checkpoint: another owner is ahead, or the log lost pending messages", "partition", a.number, "seq", a.machine.Status().Seq)
	a.end()
	a.gauge.set(broken)
	ctx.Send(ctx.Parent(), partitionFailed{id: ctx.Self().Id, reason: "it must restart from its checkpoint"})
}

// end stops the reader and the timers, and fails the pending queries. It is idempotent.
func (a *partitionActor) end() {
	a.over = true
	for _, q := range a.asked {
		a.root.Send(q.by, unavailable{})
	}
	clear(a.asked)
	a.inbox.close()
	a.alarm.stop()
	if a.reader != nil {
		a.reader.Stop()
		a.reader = nil
	}
}

// failed recovers from a panic and reports it to the supervisor, which stops this actor and its user actors.
// Their unsaved state is discarded.
func (a *partitionActor) failed(ctx actor.Context) {
	r := recover()
	if r == nil {
		return
	}
	s := a.machine.Status()
	a.node.log.Error("partition failed", "partition", a.number, "seq", s.Seq, "reason", r,
		"message", fmt.Sprintf("%T", ctx.Message()), "state", s, "stack", string(debug.Stack()))
	if a.over {
		return
	}
	a.end()
	a.gauge.set(broken)
	ctx.Send(ctx.Parent(), partitionFailed{id: ctx.Self().Id, reason: fmt.Sprint(r)})
}
