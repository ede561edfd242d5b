package actors

import (
	"fmt"
	"strconv"
	"time"

	"github.com/asynkron/protoactor-go/actor"

	"github.com/usher-audiences/usher/actors/partition"
)

// supervisorName is the supervisor's actor id. It is the same on every node.
const supervisorName = "partitions"

// supervisor is the parent actor of the node's partitions. It starts and stops them as the cluster decides, and
// restarts those that fail. It also routes each user's queries to the owning partition, so that the address
// stays valid while partition actors come and go. supervisor_restart.go handles the failures.
type supervisor struct {
	node       *Node
	partitions []*supervised          // by number; all of them, whichever node owns them
	byID       map[string]*supervised // by actor id, until the actor terminates
	revision   uint64                 // newest announced revision of the definitions
	closed     bool                   // no partition may start any more
}

// supervised is the supervisor's record of a partition, whichever node owns it. A partition has at
// most one actor at a time: a new one, with a new name, starts only after the previous has terminated.
type supervised struct {
	number     int
	generation int         // number of actors started, for unique names
	pid        *actor.PID  // nil while it has no actor
	assigned   bool        // the partition is assigned to this node
	stopping   bool        // the actor is draining or stopping
	released   []func()    // called once the partition is handed over
	failure    string      // why the actor failed; empty if it did not
	failures   []time.Time // recent failures
	timer      *time.Timer // pending restart, or nil
}

// The supervisor's control messages, from the cluster, the node, partition actors and restart timers.
type (
	assignPartition   struct{ number int }
	handOverPartition struct {
		number   int
		released func()
	}
	dropPartition    struct{ number int }
	stopAll          struct{}
	partitionDrained struct{ id string } // id is the actor's
	partitionFailed  struct{ id, reason string }
	restartDue       struct{ number int }
)

func newSupervisor(n *Node) *supervisor {
	s := &supervisor{node: n, byID: make(map[string]*supervised)}
	for number := range n.config.Partitions {
		s.partitions = append(s.partitions, &supervised{number: number})
	}
	return s
}

// Receive handles one message. A panic here fails the node.
func (s *supervisor) Receive(ctx actor.Context) {
	defer s.recoverPanic()
	switch m := ctx.Message().(type) {
	// The cluster's decisions.
	case assignPartition:
		s.assign(ctx, s.partitions[m.number])
	case handOverPartition:
		s.handOver(ctx, s.partitions[m.number], m.released)
	case dropPartition:
		s.drop(ctx, s.partitions[m.number])

	// Messages for the partition actors.
	case *partitionQuery:
		s.forward(ctx, m.partition)
	case partition.RevisionAvailable:
		s.broadcastRevision(ctx, m)

	// The end of a partition actor, or of all.
	case partitionDrained:
		s.releaseDrained(m.id)
	case partitionFailed:
		s.stopFailed(ctx, m)
	case *actor.Terminated:
		s.terminated(ctx, m.Who.Id)
	case restartDue:
		s.restart(ctx, s.partitions[m.number])
	case stopAll:
		s.stopAll(ctx)
	}
}

// assign starts a newly assigned partition. If its previous actor is still stopping, the start is deferred
// until that has terminated.
func (s *supervisor) assign(ctx actor.Context, p *supervised) {
	if s.closed || p.assigned {
		return
	}
	p.assigned = true
	s.divideCache(ctx)
	if p.pid == nil {
		s.spawn(ctx, p)
	}
}

// spawn starts the partition's actor under a new name, and tells it the newest revision of the definitions.
func (s *supervisor) spawn(ctx actor.Context, p *supervised) {
	p.generation++
	p.failure = ""
	p.stopping = false
	s.node.stats[p.number].reset()
	s.node.stats[p.number].set(starting)

	name := strconv.Itoa(p.number) + "-" + strconv.Itoa(p.generation)
	pid, err := ctx.SpawnNamed(s.partitionProps(p.number), name)
	if err != nil {
		panic(fmt.Sprintf("partition %d: %v", p.number, err))
	}
	p.pid = pid
	s.byID[pid.Id] = p
	if s.revision > 0 {
		ctx.Send(pid, partition.RevisionAvailable{Revision: s.revision})
	}
}

// partitionProps returns the props of one partition actor, which has a dispatcher of its own.
func (s *supervisor) partitionProps(number int) *actor.Props {
	d := newDispatcher()
	produce := func() actor.Actor { return newPartitionActor(s.node, number, d) }
	return actor.PropsFromProducer(produce, actor.WithDispatcher(d))
}

// handOver drains a partition and then calls released. A partition without an actor has nothing to save: the
// next owner replays its unfinished work.
func (s *supervisor) handOver(ctx actor.Context, p *supervised, released func()) {
	p.unassign()
	p.released = append(p.released, released)
	switch {
	case p.pid == nil:
		s.cleanUp(ctx, p)
	case !p.stopping:
		p.stopping = true
		ctx.Send(p.pid, drainDue{})
	}
}

// releaseDrained ends a handover as soon as the partition is saved. Its actors have yet to terminate, but do no
// more work.
func (s *supervisor) releaseDrained(id string) {
	if p := s.byID[id]; p != nil {
		p.release()
	}
}

// drop stops a partition and its user actors without saving. Stop overtakes the messages in its mailbox.
func (s *supervisor) drop(ctx actor.Context, p *supervised) {
	p.unassign()
	if p.pid == nil {
		s.cleanUp(ctx, p)
		return
	}
	p.stopping = true
	ctx.Stop(p.pid)
}

// unassign marks the partition as no longer assigned here, and cancels a pending restart.
func (p *supervised) unassign() {
	p.assigned = false
	if p.timer != nil {
		p.timer.Stop()
		p.timer = nil
	}
}

// release reports to the cluster that the partition has stopped working.
func (p *supervised) release() {
	for _, released := range p.released {
		released()
	}
	p.released = nil
}

// cleanUp releases an unassigned partition that has no actor, and redistributes its cache share.
func (s *supervisor) cleanUp(ctx actor.Context, p *supervised) {
	s.node.stats[p.number].leave()
	p.release()
	s.divideCache(ctx)
}

// divideCache splits Config.SessionsMax evenly among the node's partitions.
func (s *supervisor) divideCache(ctx actor.Context) {
	n := 0
	for _, p := range s.partitions {
		if p.assigned || p.pid != nil {
			n++
		}
	}
	share := max(1, s.node.config.SessionsMax/max(1, n))
	before := s.node.cacheShare.Swap(int64(share))
	if before == int64(share) {
		return
	}
	for _, p := range s.byID {
		ctx.Send(p.pid, partition.Resize{SessionsMax: share})
	}
}

// forward passes the current message to a partition's actor, or responds with unavailable if it has none.
func (s *supervisor) forward(ctx actor.Context, number int) {
	if number < 0 || number >= len(s.partitions) || s.partitions[number].pid == nil {
		ctx.Respond(unavailable{})
		return
	}
	ctx.Forward(s.partitions[number].pid)
}

// broadcastRevision tells all partition actors of a new revision of the definitions.
func (s *supervisor) broadcastRevision(ctx actor.Context, m partition.RevisionAvailable) {
	if m.Revision <= s.revision {
		return
	}
	s.revision = m.Revision
	for _, p := range s.byID {
		ctx.Send(p.pid, m)
	}
}

// terminated handles the termination of a partition actor and all its user actors, after a handover, a drop
// or a failure. A partition that was assigned again meanwhile is started again.
func (s *supervisor) terminated(ctx actor.Context, id string) {
	p := s.byID[id]
	delete(s.byID, id)
	p.pid = nil
	switch {
	case s.closed:
		p.release()
		s.notifyIfStopped()
	case !p.assigned:
		s.cleanUp(ctx, p)
	case p.stopping: // it was assigned again while it stopped
		p.release()
		s.spawn(ctx, p)
	case p.failure == "":
		panic(fmt.Sprintf("partition %d stopped unexpectedly", p.number))
	default:
		s.restartLater(ctx, p)
	}
}

// stopAll stops all partitions without saving, and prevents further starts.
func (s *supervisor) stopAll(ctx actor.Context) {
	s.closed = true
	for _, p := range s.partitions {
		p.unassign()
		if p.pid != nil {
			ctx.Stop(p.pid)
		} else {
			p.release()
		}
	}
	s.notifyIfStopped()
}

// notifyIfStopped notifies the node once no partition actor is left.
func (s *supervisor) notifyIfStopped() {
	if len(s.byID) == 0 {
		s.node.stoppedOnce.Do(func() { close(s.node.stopped) })
	}
}

// assignmentHandler implements placement.Holder by forwarding the cluster's decisions to the supervisor. Take
// updates the status at once, so that a node does not look ready before its partition actor has started.
type assignmentHandler struct{ node *Node }

func (h assignmentHandler) send(message any) {
	h.node.config.Cluster.System().Root.Send(h.node.supervisor, message)
}

func (h assignmentHandler) Take(number int) {
	h.node.stats[number].assign()
	h.send(assignPartition{number: number})
}

func (h assignmentHandler) HandOver(number int, released func()) {
	h.send(handOverPartition{number: number, released: released})
}

func (h assignmentHandler) Drop(number int) { h.send(dropPartition{number: number}) }

func (h assignmentHandler) Fenced(cause error) {
	h.node.stopping.Store(true)
	h.send(stopAll{})
	h.node.fail(fmt.Errorf("%w: %w", ErrFenced, cause))
}
