package actors

import (
	"fmt"
	"runtime/debug"
	"strconv"
	"time"

	"github.com/asynkron/protoactor-go/actor"

	"github.com/usher-audiences/usher/actors/partition"
	"github.com/usher-audiences/usher/bus/subject"
)

// doorName is the supervisor's actor id. It is the same on every node.
const doorName = "partitions"

// restartAfter is the delay before a failed partition's first restart. It doubles with each further one.
const restartAfter = 100 * time.Millisecond

// door is the parent actor of the node's partitions. It starts and stops them as the cluster decides, and
// restarts those that fail. It also routes each user's queries to the owning partition, so that the address
// stays valid while partition actors come and go.
type door struct {
	node     *Node
	self     *actor.PID
	lives    map[int]*life
	byID     map[string]*life // by actor id, until the actor terminates
	revision uint64           // newest announced revision of the definitions
	closed   bool             // no partition may start any more
}

// life is the supervisor's record of a partition that this node owns or has owned. A partition has at most
// one actor at a time: a new one, with a new name, starts only after the previous has terminated.
type life struct {
	number   int
	count    int         // number of actors started, for unique names
	pid      *actor.PID  // nil while it has no actor
	wanted   bool        // the partition is assigned to this node
	ending   bool        // the actor is draining or stopping
	released []func()    // called once the partition is handed over
	failure  string      // why the actor failed; empty if it did not
	fails    []time.Time // recent failures
	timer    *time.Timer // pending restart, or nil
}

// The supervisor's control messages, from the cluster, the node, partition actors and restart timers.
type (
	take     struct{ number int }
	handOver struct {
		number   int
		released func()
	}
	drop             struct{ number int }
	stopAll          struct{}
	partitionDrained struct{ id string } // id is the actor's
	partitionFailed  struct{ id, reason string }
	restartDue       struct{ number int }
)

func newDoor(n *Node) *door {
	return &door{node: n, lives: make(map[int]*life), byID: make(map[string]*life)}
}

// Receive handles one message. A panic here fails the node.
func (d *door) Receive(ctx actor.Context) {
	defer d.failed()
	switch m := ctx.Message().(type) {
	case *question:
		d.pass(ctx, m)
	case *reconcile:
		d.forward(ctx, m.partition)
	case *progressQuestion:
		d.forward(ctx, m.partition)
	case *listUnsaved:
		d.forward(ctx, m.partition)
	case partition.RevisionAvailable:
		d.tellRevision(ctx, m)
	case take:
		d.take(ctx, d.life(m.number))
	case handOver:
		d.handOver(ctx, d.life(m.number), m.released)
	case drop:
		d.drop(ctx, d.life(m.number))
	case partitionDrained:
		d.drained(m)
	case partitionFailed:
		d.end(ctx, m)
	case restartDue:
		d.restart(ctx, d.life(m.number))
	case *actor.Terminated:
		d.terminated(ctx, m.Who.Id)
	case stopAll:
		d.stopAll(ctx)
	case *actor.Started:
		d.self = ctx.Self()
	}
}

func (d *door) failed() {
	if r := recover(); r != nil {
		d.node.fail(fmt.Errorf("the partition supervisor panicked: %v\n%s", r, debug.Stack()))
	}
}

func (d *door) life(number int) *life {
	l := d.lives[number]
	if l == nil {
		l = &life{number: number}
		d.lives[number] = l
	}
	return l
}

// take starts a newly assigned partition. If its previous actor is still stopping, the start is deferred
// until that has terminated.
func (d *door) take(ctx actor.Context, l *life) {
	if d.closed || l.wanted {
		return
	}
	l.wanted = true
	d.divide(ctx)
	if l.pid == nil {
		d.begin(ctx, l)
	}
}

// handOver drains a partition and then calls released. A partition without an actor has nothing to save: the
// next owner replays its unfinished work.
func (d *door) handOver(ctx actor.Context, l *life, released func()) {
	l.leave()
	l.released = append(l.released, released)
	switch {
	case l.pid == nil:
		d.gone(ctx, l)
	case !l.ending:
		l.ending = true
		ctx.Send(l.pid, drainDue{})
	}
}

// drop stops a partition and its user actors without saving. Stop overtakes the messages in its mailbox.
func (d *door) drop(ctx actor.Context, l *life) {
	l.leave()
	if l.pid == nil {
		d.gone(ctx, l)
		return
	}
	l.ending = true
	ctx.Stop(l.pid)
}

// leave marks the partition as no longer assigned here, and cancels a pending restart.
func (l *life) leave() {
	l.wanted = false
	if l.timer != nil {
		l.timer.Stop()
		l.timer = nil
	}
}

// release reports to the cluster that the partition has stopped working.
func (l *life) release() {
	for _, released := range l.released {
		released()
	}
	l.released = nil
}

// gone cleans up after an unassigned partition that has no actor.
func (d *door) gone(ctx actor.Context, l *life) {
	d.node.gauges[l.number].leave()
	l.release()
	d.divide(ctx)
}

// divide splits Config.SessionsMax evenly among the node's partitions.
func (d *door) divide(ctx actor.Context) {
	n := 0
	for _, l := range d.lives {
		if l.wanted || l.pid != nil {
			n++
		}
	}
	share := max(1, d.node.config.SessionsMax/max(1, n))
	if d.node.share.Swap(int64(share)) == int64(share) {
		return
	}
	for _, l := range d.byID {
		ctx.Send(l.pid, partition.Resize{SessionsMax: share})
	}
}

func (d *door) begin(ctx actor.Context, l *life) {
	l.count++
	l.failure, l.ending = "", false
	d.node.gauges[l.number].begin()
	t := new(turns)
	props := actor.PropsFromProducer(func() actor.Actor { return newPartitionActor(d.node, l.number, t) }, actor.WithDispatcher(t))
	pid, err := ctx.SpawnNamed(props, strconv.Itoa(l.number)+"-"+strconv.Itoa(l.count))
	if err != nil {
		panic(fmt.Sprintf("partition %d: %v", l.number, err))
	}
	l.pid = pid
	d.byID[pid.Id] = l
	if d.revision > 0 {
		ctx.Send(pid, partition.RevisionAvailable{Revision: d.revision})
	}
}

// drained releases a partition that has saved everything. Its actors have yet to terminate, but do no more
// work.
func (d *door) drained(m partitionDrained) {
	if l := d.byID[m.id]; l != nil {
		l.release()
	}
}

// end stops a failed partition's actor. That may have terminated already, because Terminated overtakes the
// messages that the actor sent before.
func (d *door) end(ctx actor.Context, m partitionFailed) {
	if l := d.byID[m.id]; l != nil {
		l.failure = m.reason
		ctx.Stop(l.pid)
	}
}

// pass routes a query to the partition of its key.
func (d *door) pass(ctx actor.Context, q *question) {
	token, err := subject.Encode(string(q.key))
	if err != nil {
		ctx.Respond(unavailable{})
		return
	}
	d.forward(ctx, subject.Partition(token, d.node.config.Partitions))
}

// forward passes the current message to a partition's actor, or responds with unavailable if it has none.
func (d *door) forward(ctx actor.Context, number int) {
	l := d.lives[number]
	if l == nil || l.pid == nil {
		ctx.Respond(unavailable{})
		return
	}
	ctx.Forward(l.pid)
}

func (d *door) tellRevision(ctx actor.Context, m partition.RevisionAvailable) {
	if m.Revision <= d.revision {
		return
	}
	d.revision = m.Revision
	for _, l := range d.byID {
		ctx.Send(l.pid, m)
	}
}

// terminated handles the termination of a partition actor and all its user actors, after a handover, a drop
// or a failure. A partition that was assigned again meanwhile is started anew.
func (d *door) terminated(ctx actor.Context, id string) {
	l := d.byID[id]
	delete(d.byID, id)
	l.pid = nil
	switch {
	case d.closed:
		l.release()
		d.ended()
	case !l.wanted:
		d.gone(ctx, l)
	case l.ending:
		l.release()
		d.begin(ctx, l)
	case l.failure == "":
		panic(fmt.Sprintf("partition %d stopped unexpectedly", l.number))
	default:
		d.restartLater(l)
	}
}

// restartLater schedules a failed partition's restart from its checkpoint. Too many failures fail the node,
// because their cause is probably a message in the log that every replay meets again.
func (d *door) restartLater(l *life) {
	cfg := d.node.config
	now := time.Now()
	l.fails = append(l.fails, now)
	for now.Sub(l.fails[0]) > cfg.RestartsPer {
		l.fails = l.fails[1:]
	}
	if n := len(l.fails); n > cfg.RestartsMax {
		d.node.gauges[l.number].set(failed)
		d.node.fail(fmt.Errorf("%w: partition %d, %d times in %v: %s",
			ErrPartitionFailed, l.number, n, cfg.RestartsPer, firstLine(l.failure)))
		return
	}
	root, self := d.node.config.Cluster.System().Root, d.self
	l.timer = time.AfterFunc(restartAfter<<(len(l.fails)-1), func() { root.Send(self, restartDue{l.number}) })
}

func (d *door) restart(ctx actor.Context, l *life) {
	l.timer = nil
	if d.closed || !l.wanted || l.pid != nil {
		return
	}
	d.node.gauges[l.number].restarts.Add(1)
	d.node.log.Warn("restarting partition from its checkpoint", "partition", l.number, "life", l.count+1)
	d.begin(ctx, l)
}

// stopAll stops all partitions without saving, and prevents further starts.
func (d *door) stopAll(ctx actor.Context) {
	d.closed = true
	for _, l := range d.lives {
		l.leave()
		if l.pid != nil {
			ctx.Stop(l.pid)
		} else {
			l.release()
		}
	}
	d.ended()
}

// ended notifies the node once no partition actor is left.
func (d *door) ended() {
	if len(d.byID) == 0 {
		d.node.endedOnce.Do(func() { close(d.node.ended) })
	}
}

// holder implements placement.Holder by forwarding the cluster's decisions to the supervisor. Take updates
// the status at once, so that a node does not look ready before its partition actor has started.
type holder struct{ node *Node }

func (h holder) tell(message any) {
	h.node.config.Cluster.System().Root.Send(h.node.door, message)
}

func (h holder) Take(number int) {
	h.node.gauges[number].take()
	h.tell(take{number})
}

func (h holder) HandOver(number int, released func()) { h.tell(handOver{number, released}) }

func (h holder) Drop(number int) { h.tell(drop{number}) }

func (h holder) Fenced(cause error) {
	h.node.over.Store(true)
	h.tell(stopAll{})
	h.node.fail(fmt.Errorf("%w: %w", ErrFenced, cause))
}
