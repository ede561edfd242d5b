package actors

import (
	"fmt"
	"hash/maphash"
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
	HasStored(seq uint64) bool
	Busy(key membership.UserKey) bool
	Records(key membership.UserKey) ([]partition.Register, partition.Certainty)
}

// partitionActor drives the machine of one partition. It feeds the machine the log, in order, and executes the
// machine's effects (partition_effects.go). Some of those activate, step and passivate its children, the user
// actors. The others go to NATS, and their results return as further inputs.
//
// After a failure a new partitionActor with a new name replaces it, so that late results for the old machine
// never reach the new one.
type partitionActor struct {
	node    *Node
	number  int // of the partition
	machine stepper
	stopped bool // drained or failed: further messages are ignored; it stays set

	root       *actor.RootContext
	self       *actor.PID
	dispatcher *dispatcher
	timers     partitionTimers
	callbacks  busCallbacks

	// The log.
	reader   partition.Reader // nil before reading starts, and once stopped
	inbox    *inbox           // from the reader
	paused   bool             // by the machine
	deferred []inboxItem      // taken from the inbox while paused; they precede all that it still holds

	// The users.
	users       map[membership.UserKey]activeUser // from the machine's Activate to its Passivate
	passivating map[string]membership.UserKey     // by actor id: stopped, not yet terminated
	shared      sharedState
	userProps   *actor.Props
	spawning    *userActor // the actor that userProps produces; nil outside spawn

	// The queries.
	pending     map[uint64]pendingQuery // those that await the machine, by ID
	lastQueryID uint64

	// Background work.
	backfill  *session.Replay // the running backfill, or nil
	batchCost time.Duration   // estimated CPU cost of the last batch
	published int             // transitions so far, for that estimate
	endTurn   func()          // ends the sweep's turn, if it has one; never nil
	endHold   func()          // ends the takeover's hold on background work; idempotent

	// Metrics and tracing.
	stats       *partitionStats
	addressKeys int // keys in users that are addresses, and so do not count as users
	traced      pendingTraces
	pausedAt    time.Time // when reading was last paused
	drainStart  time.Time // when the drain was requested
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
	stats := &n.stats[number]
	return &partitionActor{
		node:        n,
		number:      number,
		machine:     n.newMachine(number),
		dispatcher:  d,
		inbox:       newInbox(n.config.MailboxMax),
		users:       make(map[membership.UserKey]activeUser),
		passivating: make(map[string]membership.UserKey),
		shared: sharedState{
			evaluator: rules.NewEvaluator(),
			stats:     stats,
			updater:   updater{publish: n.config.PublishAttributes, seed: maphash.MakeSeed()},
			heldOut:   n.config.PublishHeldOut,
		},
		pending: make(map[uint64]pendingQuery),
		endTurn: func() {},
		endHold: n.pacer.hold(),
		stats:   stats,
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
	case partition.Input: // any other, such as the result of a write
		a.feed(ctx, m)
	case *partitionQuery:
		m.serve(a, ctx)
	case clockDue:
		a.onClockDue(ctx)
	case checkpointDue:
		a.onCheckpointDue(ctx)
	case drainDue:
		a.drain(ctx)
	case *actor.Terminated:
		a.terminated(ctx, m.Who.Id)
	case *actor.Started:
		a.start(ctx)
	case *actor.Stopping:
		a.stop()
	}
}

// start sets the timers, and has the machine begin the takeover.
func (a *partitionActor) start(ctx actor.Context) {
	a.root = ctx.ActorSystem().Root
	a.self = ctx.Self()
	a.callbacks = a.newCallbacks()
	a.userProps = userProps(func() *userActor { return a.spawning })
	a.timers = newPartitionTimers(a.root, a.self, a.node.config.Now)
	// Stagger the checkpoints, so that the partitions do not all save at once.
	offset := a.node.config.CheckpointEvery * time.Duration(a.number+1) / time.Duration(a.node.config.Partitions)
	a.timers.checkpointIn(offset)
	a.stats.set(starting)
	a.feed(ctx, partition.Start{Now: a.timers.reported})
}

// deliver is the log reader's callback. It blocks while the inbox is full.
func (a *partitionActor) deliver(in partition.Input) {
	if a.inbox.put(in) {
		a.dispatcher.runInline(func() { a.root.Send(a.self, logDue{}) })
	}
}

// post sends the machine an input from any goroutine.
func (a *partitionActor) post(in partition.Input) { a.root.Send(a.self, in) }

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
	a.shared.results = a.shared.results[:0]
	a.shared.stepped = a.shared.stepped[:0]
}

// activeUser is a user's actor or, for a transient user, the state that an actor would hold. Starting and
// stopping an actor costs as much as a step, and most transient users get only one.
type activeUser struct {
	pid       *actor.PID
	transient *userActor // nil if pid is set
}

// activate decodes a user's state, which is empty for a new user, and starts their actor unless they are transient.
// If the snapshot cannot be decoded, it only reports that to the machine.
func (a *partitionActor) activate(ctx actor.Context, e partition.Activate) {
	if _, ok := a.users[e.Key]; ok {
		panic(fmt.Sprintf("activate %q, which is active", e.Key))
	}
	state, err := a.node.decode(e)
	if e.State != nil { // the machine does not wait for an empty state
		a.shared.respond(partition.Activated{Key: e.Key, Err: err})
	}
	if err != nil {
		return
	}
	u := &userActor{
		state:  state,
		shared: &a.shared,
		trail:  trailOf(e, state),
		minute: state.LastRenewal() / presenceMinute,
	}
	u.indexActivated()
	a.countActivation(e.Key)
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
	a.uncountAddress(key)
	if u.pid == nil { // a transient user has no actor to wait for
		a.stats.passivations.Add(1)
		a.shared.respond(partition.Passivated{Key: key})
		return
	}
	a.passivating[u.pid.Id] = key
	ctx.Stop(u.pid) // its mailbox is always empty
}

// terminated tells the machine that a passivated user's actor has stopped.
func (a *partitionActor) terminated(ctx actor.Context, id string) {
	if a.stopped {
		return
	}
	key, ok := a.passivating[id]
	if !ok {
		panic(fmt.Sprintf("user actor %s stopped unexpectedly", id))
	}
	delete(a.passivating, id)
	releaseRemovedChild(ctx)
	a.stats.passivations.Add(1)
	a.feed(ctx, partition.Passivated{Key: key})
}

// releaseRemovedChild lets the garbage collector free a terminated child. The library shortens its slice of
// children without clearing the last element.
func releaseRemovedChild(ctx actor.Context) {
	if left := ctx.Children(); len(left) < cap(left) {
		clear(left[len(left) : len(left)+1])
	}
}

// onClockDue tells the machine the time, or sleeps on if the instant that it asked for has not come.
func (a *partitionActor) onClockDue(ctx actor.Context) {
	now := a.node.config.Now().UnixMilli()
	if !a.timers.due(now) {
		a.timers.arm(a.timers.at)
		return
	}
	a.reportTime(ctx, now)
}

// onCheckpointDue lets the machine start a checkpoint, and runs the actor's own periodic checks.
func (a *partitionActor) onCheckpointDue(ctx actor.Context) {
	a.reportTime(ctx, a.node.config.Now().UnixMilli())
	a.feed(ctx, partition.CheckpointDue{})
	a.compareClocks()
	a.followAddressTraits(ctx)
	a.timers.checkpointIn(a.node.config.CheckpointEvery)
}
