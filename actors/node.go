package actors

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"github.com/asynkron/protoactor-go/actor"

	"github.com/usher-audiences/usher/actors/partition"
	"github.com/usher-audiences/usher/actors/session"
	"github.com/usher-audiences/usher/rules/audience"
)

// ErrUnavailable is returned while a key's partition is being taken over, restarted or drained. The query can
// be retried.
var ErrUnavailable = errors.New("the key's partition is temporarily unavailable")

// ErrNotDrained is returned when a node stopped before it had finished and saved all messages that it had
// read. No data is lost: the next owner replays them.
var ErrNotDrained = errors.New("drain timed out")

// ErrRunning is returned when a stopping node's partitions did not terminate in time.
var ErrRunning = errors.New("partitions did not stop")

// ErrElsewhere is returned when another node owns the key's partition. Send the query there.
var ErrElsewhere = errors.New("another node owns the key's partition")

// ErrFenced is returned when a node has lost its cluster membership, so that others take over its partitions.
// The process may rejoin as a new node.
var ErrFenced = errors.New("the node lost its cluster membership")

// ErrPartitionFailed is returned when a partition has exceeded Config.RestartsMax.
var ErrPartitionFailed = errors.New("partition failed")

// ErrAudience is returned when the active rule set has no such audience.
var ErrAudience = errors.New("no such audience")

// passivateAfter is the idle time after which a user is passivated and compressed, in milliseconds.
const passivateAfter = 10_000

// stopMax bounds how long stopping waits for a partition that is in the middle of a step.
const stopMax = 10 * time.Second

// Node runs the partitions that the cluster assigns to this process. It is safe for concurrent use.
type Node struct {
	pacer      pacer // of the batches of background work
	sweepTurns turns
	scanStarts pacer // of the starts of background scans
	config     Config
	log        *slog.Logger
	supervisor *actor.PID
	dispatcher *dispatcher // the supervisor's, which passes on every look-up
	newMachine func(number int) stepper
	plans      planCache
	unwatch    func()

	stats         []partitionStats // by partition
	cacheShare    atomic.Int64     // each partition's share of Config.SessionsMax
	alarms        *counterMap[partition.AlarmKind]
	alarmLimiters sync.Map            // *rate.Sometimes, by kind of alarm
	rejects       *counterMap[string] // by reason
	stopping      atomic.Bool         // fenced or draining
	waitingPages  atomic.Int64        // see waitingPagesMax

	addressTraits   atomic.Pointer[[]string]        // nil if none is indexed
	lastAddressScan atomic.Pointer[context.Context] // ends with that scan

	lastHandOver atomic.Pointer[HandOver]

	failure     chan error // buffers one
	failOnce    sync.Once
	stopped     chan struct{} // closed when all partitions have stopped
	stoppedOnce sync.Once
	leaveOnce   sync.Once
}

// Start joins the cluster and begins to run the partitions assigned to this node. It does not wait for them
// to catch up: see [Node.Ready]. The caller must call [Node.Drain] to stop the node.
func Start(ctx context.Context, c Config) (*Node, error) {
	c, err := c.validate()
	if err != nil {
		return nil, err
	}
	n := newNode(c)
	n.newMachine = n.partitionMachine
	if err := n.start(ctx); err != nil {
		return nil, err
	}
	return n, nil
}

func newNode(c Config) *Node {
	return &Node{
		config: c, log: c.Logger, dispatcher: newDispatcher(),
		stats:  make([]partitionStats, c.Partitions),
		alarms: newCounterMap[partition.AlarmKind](), rejects: newCounterMap[string](),
		failure: make(chan error, 1), stopped: make(chan struct{}), sweepTurns: newTurns(),
	}
}

func (n *Node) start(ctx context.Context) error {
	c := n.config.Cluster
	kind := userProps(func() *userActor { return new(userActor) })
	if err := c.Join(ctx, SessionKind, kind, supervisorName); err != nil {
		c.Leave() // a failed Join may have started goroutines
		return fmt.Errorf("join the cluster: %w", err)
	}
	if n.config.Joined != nil {
		if err := n.config.Joined(ctx); err != nil {
			c.Leave()
			return err
		}
	}
	root := c.System().Root
	props := actor.PropsFromProducer(func() actor.Actor { return newSupervisor(n) }, actor.WithDispatcher(n.dispatcher))
	pid, err := root.SpawnNamed(props, supervisorName)
	if err != nil {
		c.Leave()
		return fmt.Errorf("start the partitions: %w", err)
	}
	n.supervisor = pid
	n.unwatch = sync.OnceFunc(n.config.Bus.Watch(func(r partition.RevisionAvailable) { root.Send(pid, r) }))
	c.Hold(assignmentHandler{n})
	return nil
}

func (n *Node) partitionMachine(number int) stepper {
	c := n.config
	_, stagedErasure := c.Bus.(partition.StagedErasureBus)
	_, filterLog := c.Bus.(partition.FilterBus)
	_, erasureList := c.Bus.(partition.ErasureBus)
	_, storeBackfills := c.Bus.(partition.BackfillBus)
	_, deferring := c.Bus.(partition.DeferringBus)
	return partition.New(partition.Config{
		ErasureList: erasureList, StagedErasure: stagedErasure, StoreBackfills: storeBackfills, Defer: deferring,
		NoActivity: c.Session.NoActivity, NoActivityBefore: c.Session.NoActivityBefore, Forget: c.Session.Forget,
		Partition: number, Partitions: c.Partitions, FilterLog: filterLog,
		SessionsMax: int(n.cacheShare.Load()), RestAfter: passivateAfter, RescanAfter: audience.Millis(c.RescanAfter.Milliseconds()), Keep: audience.Millis(c.Keep.Milliseconds()),
		ReplaysMax: min(max(c.SessionsMax/c.Partitions/4, backfillKeysMin), backfillKeysMax),
		Unaffected: session.NewProbe(c.Session).Unaffected,
		Plan:       n.plans.plan, Moved: n.stats[number].members.move, Members: n.stats[number].members.keys, Reconcile: c.Reconcile,
		RoundWorth: c.CheckpointWorth, RoundWait: audience.Millis(6 * c.CheckpointEvery.Milliseconds()),
		RoundTime: audience.Millis(c.CheckpointEvery.Milliseconds() * 4 / 5),
	})
}

// decode returns the user state for an activation: the decoded snapshot, or an empty state.
func (n *Node) decode(e partition.Activate) (*session.Session, error) {
	if e.State != nil {
		return session.DecodeUnaffected(e.Key, e.State, e.Rules, n.config.Session)
	}
	return session.New(e.Key, e.Rules, n.config.Session), nil
}

// Failed returns a channel that delivers at most one fatal error. After [ErrFenced] the process may start a
// new node. After any other error it should exit; the next start replays from the checkpoints.
func (n *Node) Failed() <-chan error { return n.failure }

func (n *Node) fail(err error) {
	n.failOnce.Do(func() {
		n.log.Error("node failed", "err", err)
		n.failure <- err
	})
}

// Drain shuts the node down gracefully. It finishes the messages already read, saves all users and
// checkpoints, hands the partitions over and leaves the cluster.
//
// If ctx ends first, the partitions stop without saving and the error is [ErrNotDrained]. No data is lost:
// the next owner replays more of the log. Drain may be called repeatedly, and after a failure.
func (n *Node) Drain(ctx context.Context) error {
	n.unwatch()
	var err error
	if wasStopping := n.stopping.Swap(true); !wasStopping {
		err = n.handOver(ctx)
	}
	err = errors.Join(err, n.stop())
	n.leaveOnce.Do(func() {
		n.config.Cluster.System().Root.Stop(n.supervisor)
		n.config.Cluster.Leave()
		n.dispatcher.close()
	})
	return err
}

// Reconciled reports whether the node owned every partition from its start to a successful [Node.Drain],
// and left no reconciliation unfinished.
func (n *Node) Reconciled() bool {
	for i := range n.stats {
		if g := &n.stats[i]; !g.reconciled.Load() || g.takeovers.Load() != 1 || g.restarts.Load() > 0 {
			return false
		}
	}
	return true
}

// handOver asks the cluster to hand over every partition, and waits for that.
func (n *Node) handOver(ctx context.Context) error {
	lost := n.partitionsIn(failed)
	if err := n.config.Cluster.Retire(ctx); err != nil {
		return fmt.Errorf("%w: %w; stopped partitions %v", ErrNotDrained, err, n.partitionsIn(starting, serving, draining, broken))
	}
	if lost != nil {
		return fmt.Errorf("%w: partitions %v failed", ErrNotDrained, lost)
	}
	return nil
}

// stop stops the remaining partitions without saving.
func (n *Node) stop() error {
	n.config.Cluster.System().Root.Send(n.supervisor, stopAll{})
	select {
	case <-n.stopped:
		return nil
	case <-time.After(stopMax):
		return fmt.Errorf("%w: %w: %v", ErrNotDrained, ErrRunning, n.partitionsIn(starting, serving, draining, drained, broken))
	}
}
