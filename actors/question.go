package actors

import (
	"context"
	"fmt"

	"github.com/asynkron/protoactor-go/actor"

	"github.com/usher-audiences/usher/actors/partition"
	"github.com/usher-audiences/usher/bus/subject"
	"github.com/usher-audiences/usher/rules/membership"
)

// reconcile asks a partition to compare its registers with its sessions.
type reconcile struct{ partition int }

// reconciled answers it: how many registers differed.
type reconciled struct{ ended int }

// question is asked of the virtual actor of a key. It goes to the door of the
// owner, from there to the key's partition, and, unless it is forget, from
// there to the key's session, which is activated for it.
type question struct {
	key      membership.UserKey
	forget   bool
	explain  *explainQuestion  // nil to inspect, or forget
	profile  *profileQuestion  // likewise
	progress *progressQuestion // likewise
}

// unavailable answers a question that cannot be answered now.
type unavailable struct{}

// forgottenKey answers a question that was to forget its key.
type forgottenKey struct{ found bool }

// Inspect returns what is known of a key, after every message that its
// partition has read, as its owner knows it: the member's lease is valid when
// the answer is there. While the partition is not served the error is
// [ErrUnavailable], and [ErrElsewhere] if another member owns it. Give ctx a
// deadline: a partition that is stopped meanwhile may not say so.
func (n *Node) Inspect(ctx context.Context, key membership.UserKey) (*Inspection, error) {
	answer, err := n.ask(ctx, &question{key: key})
	if err != nil {
		return nil, fmt.Errorf("inspect %q: %w", key, err)
	}
	in, ok := answer.(*Inspection)
	if !ok {
		return nil, fmt.Errorf("inspect %q: unexpected response %T", key, answer)
	}
	return in, nil
}

// Forget erases a key from log, registers and snapshots. It returns when all
// is erased; [ErrUnavailable] is as for [Node.Inspect].
func (n *Node) Forget(ctx context.Context, key membership.UserKey) error {
	_, err := n.Erase(ctx, key)
	return err
}

// Erase is [Node.Forget], and reports whether anything was stored of the key.
func (n *Node) Erase(ctx context.Context, key membership.UserKey) (found bool, err error) {
	answer, err := n.ask(ctx, &question{key: key, forget: true})
	if err != nil {
		return false, fmt.Errorf("forget %q: %w", key, err)
	}
	forgotten, _ := answer.(forgottenKey)
	return forgotten.found, nil
}

// Reconcile compares the registers of a partition with its sessions, and returns
// how many differed and were given a transition; [ErrUnavailable] is as for
// [Node.Inspect].
func (n *Node) Reconcile(ctx context.Context, number int) (ended int, err error) {
	answer, err := n.request(ctx, n.door, &reconcile{number})
	if err != nil {
		return 0, fmt.Errorf("reconcile partition %d: %w", number, err)
	}
	r, ok := answer.(reconciled)
	if !ok {
		return 0, fmt.Errorf("reconcile partition %d: unexpected response %T", number, answer)
	}
	return r.ended, nil
}

// ask asks once. Whoever wants to know may ask again, also of another node.
func (n *Node) ask(ctx context.Context, q *question) (any, error) {
	if _, err := subject.Encode(string(q.key)); err != nil {
		return nil, err
	}
	pid, err := n.config.Cluster.Locate(SessionKind, string(q.key))
	if err != nil {
		return nil, fmt.Errorf("%w: %w", ErrUnavailable, err)
	}
	if pid.Address != n.config.Cluster.System().Address() {
		return nil, ErrElsewhere
	}
	return n.request(ctx, pid, q)
}

// request sends a message and waits for its answer.
func (n *Node) request(ctx context.Context, pid *actor.PID, q any) (any, error) {
	system := n.config.Cluster.System()
	r := &reply{answer: make(chan any, 1)}
	self, _ := system.ProcessRegistry.Add(r, "reply"+system.ProcessRegistry.NextId())
	defer system.ProcessRegistry.Remove(self)
	system.Root.RequestWithCustomSender(pid, q, self)
	select {
	case answer := <-r.answer:
		switch answer.(type) {
		case unavailable, *actor.DeadLetterResponse:
			return nil, ErrUnavailable
		}
		if !n.config.Cluster.Leased() {
			return nil, fmt.Errorf("%w: the lease has expired", ErrUnavailable)
		}
		return answer, nil
	case <-n.ended:
		return nil, ErrUnavailable
	case <-ctx.Done():
		return nil, fmt.Errorf("%w: %w", ErrUnavailable, context.Cause(ctx))
	}
}

// reply is the process that an answer is sent to. The library's futures would
// do, but they cannot be given up early, and a second message to one is a
// data race.
type reply struct{ answer chan any }

// SendUserMessage takes the first message.
func (r *reply) SendUserMessage(_ *actor.PID, message any) {
	_, answer, _ := actor.UnwrapEnvelope(message)
	select {
	case r.answer <- answer:
	default:
	}
}

// SendSystemMessage has nothing to do.
func (r *reply) SendSystemMessage(*actor.PID, any) {}

// Stop has nothing to stop.
func (r *reply) Stop(*actor.PID) {}

// ask passes a question to the machine, which says when and about what the
// session is to be asked.
func (a *partitionActor) ask(ctx actor.Context, q *question) {
	if a.over {
		ctx.Respond(unavailable{})
		return
	}
	if q.progress != nil && !a.machine.HasRead(q.progress.seq) {
		ctx.Respond(PartitionBehind)
		return
	}
	a.asks++
	_, active := a.sessions[q.key]
	a.asked[a.asks] = asked{by: ctx.Sender(), question: q, read: a.machine.Status().Seq, active: active}
	if q.forget {
		a.feed(ctx, partition.Forget{Key: q.key, ID: a.asks})
		return
	}
	a.feed(ctx, partition.Query{Key: q.key, ID: a.asks})
}

// inspect has the session answer whoever asked.
func (a *partitionActor) inspect(ctx actor.Context, e partition.Inspect) {
	q := a.question(e.ID)
	if e.Unavailable {
		ctx.Send(q.by, unavailable{})
		return
	}
	if progress := q.question.progress; progress != nil {
		a.userProgress(ctx, e.Key, q.by, progress)
		return
	}
	a.tell(ctx, e.Key, &actor.MessageEnvelope{
		Message: &inspectSession{
			partition: a.number, node: a.node.config.Cluster.Name(), active: q.active,
			read: q.read, registers: e.Registers, erased: e.Erased, blocked: e.Blocked,
			explain: q.question.explain, profile: q.question.profile, now: a.node.config.Now().UnixMilli(),
		},
		Sender: q.by,
	})
}

func (a *partitionActor) forgotten(ctx actor.Context, e partition.Forgotten) {
	if e.Unavailable {
		ctx.Send(a.question(e.ID).by, unavailable{})
		return
	}
	ctx.Send(a.question(e.ID).by, forgottenKey{e.Found})
}

// compare has the machine compare registers with sessions.
func (a *partitionActor) compare(ctx actor.Context) {
	if a.over {
		ctx.Respond(unavailable{})
		return
	}
	a.asks++
	a.asked[a.asks] = asked{by: ctx.Sender()}
	a.feed(ctx, partition.Reconcile{ID: a.asks})
}

func (a *partitionActor) compared(ctx actor.Context, e partition.Reconciled) {
	if e.Unavailable {
		ctx.Send(a.question(e.ID).by, unavailable{})
		return
	}
	ctx.Send(a.question(e.ID).by, reconciled{e.Ended})
}

// asked is a question that the machine has and has not let through.
type asked struct {
	by       *actor.PID
	question *question // nil to reconcile
	read     uint64    // sequence of the last message that had been read
	active   bool      // the user's actor was running before the query, which may start it
}

func (a *partitionActor) question(id uint64) asked {
	q := a.asked[id]
	delete(a.asked, id)
	return q
}
