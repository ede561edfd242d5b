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
	"github.com/usher-audiences/usher/internal/wire/address"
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
	HasStored(seq uint64) bool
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
	shared  sharedState
	stats   *partitionStats

	root *actor.RootContext
	self *actor.PID

	userProps   *actor.Props
	spawning    *userActor // the actor that userProps produces
	users       map[membership.UserKey]activeUser
	addressKeys int                           // of those, which are no users
	passivating map[string]membership.UserKey // by actor id: stopped, not yet terminated
	pending     map[uint64]pendingQuery       // queries that await the machine, by ID
	lastQueryID uint64
	reader      partition.Reader
	inbox       *inbox
	paused      bool        // by the machine
	deferred    []inboxItem // taken from the inbox while paused
	dispatcher  *dispatcher
	timers      partitionTimers
	callbacks   busCallbacks
	pausedAt    time.Time // when reading was last paused
	stopped     bool      // drained or failed: further messages are ignored

	traced     pendingTraces
	drainStart time.Time // when the drain was requested

	backfill  *session.Replay // the running backfill, or nil
	batchCost time.Duration   // estimated CPU cost of the last batch of background work
	endTurn   func()          // ends the sweep's turn, if it has one
	endHold   func()          // ends the takeover's hold on background work

	published int // transitions
}

// The partition actor's control messages. drainDue comes from the supervisor, checkpointDue and clockDue from
// the actor's own timers.
type (
	logDue        struct{} // the inbox has messages
	drainDue      struct{}
	checkpointDue struct{}
	clockDue      struct{}
)

func newPartitionActor(n *Node, number int, d *dispatcher) *partitionActor {
	return &partitionActor{
		node: n, number: number, stats: &n.stats[number],
		machine: n.newMachine(number),
		shared: sharedState{
			evaluator: rules.NewEvaluator(), stats: &n.stats[number], heldOut: n.config.PublishHeldOut,
			updater: updater{publish: n.config.PublishAttributes, seed: maphash.MakeSeed()},
		},
		users:       make(map[membership.UserKey]activeUser),
		passivating: make(map[string]membership.UserKey),
		pending:     make(map[uint64]pendingQuery),
		inbox:       newInbox(n.config.MailboxMax),
		dispatcher:  d,
		endTurn:     func() {},
		endHold:     n.pacer.hold(),
	}
}

// Receive handles one message. A panic is a broken invariant: it ends this actor, and the supervisor decides
// whether to restart the partition.
func (a *partitionActor) Receive(ctx actor.Context) {
	defer a.recoverPanic(ctx)
	switch m := ctx.Message().(type) {
	case logDue:
		a.readInbox(ctx)
	case partition.RangeRead:
		a.feedBackground(ctx, a.splitRange(m))
	case partition.Rested:
		a.feedBackground(ctx, m)
	case partition.SnapshotsScanned:
		a.feedScanned(ctx, m)
	case partition.Input:
		a.feed(ctx, m)
	case *actor.Terminated:
		a.terminated(ctx, m.Who.Id)
	case clockDue:
		if now := a.node.config.Now().UnixMilli(); a.timers.due(now) {
			a.reportTime(ctx, now)
		} else {
			a.timers.arm(a.timers.at)
		}
	case checkpointDue:
		a.reportTime(ctx, a.node.config.Now().UnixMilli())
		a.feed(ctx, partition.CheckpointDue{})
		a.compareClocks()
		a.followAddressTraits(ctx)
		a.timers.checkpointIn(a.node.config.CheckpointEvery)
	case *partitionQuery:
		m.serve(a, ctx)
	case drainDue:
		a.drainStart = time.Now()
		if !a.stopped {
			a.stats.set(draining)
			a.feed(ctx, partition.Drain{})
		}
	case *actor.Started:
		a.start(ctx)
	case *actor.Stopping:
		a.stop()
	}
}

func (a *partitionActor) start(ctx actor.Context) {
	a.root, a.self = ctx.ActorSystem().Root, ctx.Self()
	a.callbacks = a.newCallbacks()
	a.userProps = userProps(func() *userActor { return a.spawning })
	a.timers = newPartitionTimers(a.root, a.self, a.node.config.Now)
	// Stagger the checkpoints, so that the partitions do not all save at once.
	offset := a.node.config.CheckpointEvery * time.Duration(a.number+1) / time.Duration(a.node.config.Partitions)
	a.timers.checkpointIn(offset)
	a.stats.set(starting)
	a.feed(ctx, partition.Start{Now: a.timers.reported})
}

// feed gives the machine an input, and publishes its new status.
func (a *partitionActor) feed(ctx actor.Context, in partition.Input) {
	if a.stopped {
		return
	}
	a.advance(ctx, in)
	a.publishStatus()
}

// advance gives the machine an input and executes its effects, until no user actor's response is left. User
// actors respond synchronously, but their responses are queued until all effects of the step are executed,
// because the machine's next step invalidates those effects.
func (a *partitionActor) advance(ctx actor.Context, in partition.Input) {
	a.stats.count(in)
	a.execute(ctx, a.machine.Step(in))
	for i := 0; i < len(a.shared.results) && !a.stopped; i++ {
		next := a.shared.results[i]
		a.shared.results[i] = nil
		a.execute(ctx, a.machine.Step(next))
	}
	a.shared.results, a.shared.stepped = a.shared.results[:0], a.shared.stepped[:0]
}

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
	began, published := time.Now(), a.published
	a.feed(ctx, in)
	a.batchCost = batchCostOf(time.Since(began), a.published-published)
}

// activeUser is a user's actor or, for a transient user, the state that an actor would hold. Starting and
// stopping an actor costs as much as a step, and most transient users get only one.
type activeUser struct {
	pid       *actor.PID
	transient *userActor // nil if pid is set
}

// activate decodes a user's state, and starts their actor unless they are transient. If the snapshot cannot be
// decoded, it only reports that to the machine.
func (a *partitionActor) activate(ctx actor.Context, e partition.Activate) {
	if _, ok := a.users[e.Key]; ok {
		panic(fmt.Sprintf("activate %q, which is active", e.Key))
	}
	s, err := a.node.decode(e)
	if e.State != nil {
		a.shared.results = append(a.shared.results, partition.Activated{Key: e.Key, Err: err})
	}
	if err != nil {
		return
	}
	a.stats.activations.Add(1)
	u := &userActor{shared: &a.shared, state: s, trail: trailOf(e, s), minute: s.Heard() / presenceMinute}
	u.indexActivated()
	if address.IsKey(e.Key) {
		a.addressKeys++
	}
	if e.Transient {
		a.users[e.Key] = activeUser{transient: u}
		return
	}
	a.spawn(ctx, u)
}

// spawn starts an actor with a user's state.
func (a *partitionActor) spawn(ctx actor.Context, u *userActor) *actor.PID {
	key := u.state.Key()
	token, err := subject.Encode(string(key))
	if err != nil {
		panic(fmt.Sprintf("activate %q: %v", key, err))
	}
	a.spawning = u
	pid, err := ctx.SpawnNamed(a.userProps, string(token))
	a.spawning = nil
	if err != nil {
		panic(fmt.Sprintf("activate %q: %v", key, err))
	}
	a.users[key] = activeUser{pid: pid}
	return pid
}

// sendToUser sends a message to an active user's actor, which has handled it on return. It starts the actor of
// a user who was transient.
func (a *partitionActor) sendToUser(ctx actor.Context, key membership.UserKey, message any) {
	u, ok := a.users[key]
	if !ok {
		panic(fmt.Sprintf("%T for %q, which has no actor", message, key))
	}
	if u.pid == nil {
		u.pid = a.spawn(ctx, u.transient)
	}
	ctx.Send(u.pid, message)
}

// sendInPlace is sendToUser, except that a transient user handles the message without an actor.
func (a *partitionActor) sendInPlace(ctx actor.Context, key membership.UserKey, message any) {
	if u := a.users[key].transient; u != nil {
		u.handle(ctx, message)
		return
	}
	a.sendToUser(ctx, key, message)
}

// passivate stops a user's actor. The machine is told only after this actor has handled the termination. If
// an actor of the same name were spawned earlier, the library would remove it from the children together with
// the old one.
func (a *partitionActor) passivate(ctx actor.Context, key membership.UserKey) {
	u, ok := a.users[key]
	if !ok {
		panic(fmt.Sprintf("passivate %q, which has no actor", key))
	}
	delete(a.users, key)
	if address.IsKey(key) {
		a.addressKeys--
	}
	if u.pid == nil {
		a.stats.passivations.Add(1)
		a.shared.results = append(a.shared.results, partition.Passivated{Key: key})
		return
	}
	a.passivating[u.pid.Id] = key
	ctx.Stop(u.pid) // its mailbox is always empty
}

func (a *partitionActor) terminated(ctx actor.Context, id string) {
	if a.stopped {
		return
	}
	key, ok := a.passivating[id]
	if !ok {
		panic(fmt.Sprintf("user actor %s stopped unexpectedly", id))
	}
	delete(a.passivating, id)
	// The library shortens its slice of children without clearing the last element, which would keep a user
	// actor in memory.
	if left := ctx.Children(); len(left) < cap(left) {
		clear(left[len(left) : len(left)+1])
	}
	a.stats.passivations.Add(1)
	a.feed(ctx, partition.Passivated{Key: key})
}

// post sends the machine an input from any goroutine.
func (a *partitionActor) post(in partition.Input) { a.root.Send(a.self, in) }

// deliver is the log reader's callback. It blocks while the inbox is full.
func (a *partitionActor) deliver(in partition.Input) {
	if a.inbox.put(in) {
		a.dispatcher.runInline(func() { a.root.Send(a.self, logDue{}) })
	}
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

// handedOver records and reports a completed handover.
func (a *partitionActor) handedOver() {
	now := time.Now()
	took := now.Sub(a.drainStart)
	paused := time.Duration(0) // stays 0 if reading had never started
	if !a.pausedAt.IsZero() {
		paused = now.Sub(a.pausedAt)
	}
	a.node.lastHandOver.Store(&HandOver{Partition: a.number, At: now.UnixMilli(), Took: took.Milliseconds(), Stood: paused.Milliseconds()})
	a.node.log.Info("partition saved and released", "partition", a.number, "took", took.String(), "stood", paused.String())
	if o := a.node.config.Observer; o != nil {
		o.HandedOver(a.number, took, paused)
	}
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
