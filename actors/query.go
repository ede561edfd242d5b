package actors

import (
	"context"
	"fmt"

	"github.com/asynkron/protoactor-go/actor"

	"github.com/usher-audiences/usher/actors/partition"
	"github.com/usher-audiences/usher/bus/subject"
	"github.com/usher-audiences/usher/rules/membership"
)

// reconcile asks a partition to compare its membership records with its users' state.
type reconcile struct{ partition int }

// reconciled is the response to reconcile, with the number of records that differed.
type reconciled struct{ ended int }

// question is a request about one user. It goes from the owning node's supervisor to the user's partition.
// Unless it is an erasure, it continues to the user's actor, which is activated if necessary. At most one of
// the fields after key is set; with none, it is an inspection.
type question struct {
	key      membership.UserKey
	forget   bool
	explain  *explainQuestion
	profile  *profileQuestion
	progress *progressQuestion
}

// unavailable is the response of a partition that is not being served.
type unavailable struct{}

// forgottenKey is the response to an erasure.
type forgottenKey struct{ found bool }

// Forget erases a user from the log, the membership records and the snapshots, and returns when that is
// complete. The errors are those of [Node.Inspect].
func (n *Node) Forget(ctx context.Context, key membership.UserKey) error {
	_, err := n.Erase(ctx, key)
	return err
}

// Erase is like [Node.Forget], and also reports whether any data of the user was stored.
func (n *Node) Erase(ctx context.Context, key membership.UserKey) (found bool, err error) {
	answer, err := n.ask(ctx, &question{key: key, forget: true})
	if err != nil {
		return false, fmt.Errorf("forget %q: %w", key, err)
	}
	forgotten, _ := answer.(forgottenKey)
	return forgotten.found, nil
}

// Reconcile compares a partition's membership records with its users' state. It returns the number of records
// that differed and were repaired by a transition. The errors are those of [Node.Inspect].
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

// ask sends a query to the user's partition, once. Retrying, also on another node, is up to the caller.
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

// request sends a message and waits for its response, which it returns only if the lease is still valid.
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

// reply is the process that receives a response. The library's futures cannot be cancelled, and a second
// message to one is a data race.
type reply struct{ answer chan any }

// SendUserMessage keeps the first message and drops any others.
func (r *reply) SendUserMessage(_ *actor.PID, message any) {
	_, answer, _ := actor.UnwrapEnvelope(message)
	select {
	case r.answer <- answer:
	default:
	}
}

// SendSystemMessage implements [actor.Process].
func (r *reply) SendSystemMessage(*actor.PID, any) {}

// Stop implements [actor.Process].
func (r *reply) Stop(*actor.PID) {}

// ask passes a query to the machine, which activates the user and emits an effect when the query can be
// answered.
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

// inspect passes a pending query to the user's actor, which responds to the caller directly.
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

// compare starts a reconciliation.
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

// asked is a query that awaits the machine's effect.
type asked struct {
	by       *actor.PID
	question *question // nil for a reconciliation
	read     uint64    // the partition's position when the query arrived
	active   bool      // the user's actor was running before the query, which may start it
}

func (a *partitionActor) question(id uint64) asked {
	q := a.asked[id]
	delete(a.asked, id)
	return q
}

// listUnsaved asks a partition for its [partition.Unsaved].
type listUnsaved struct{ partition int }

// Unsaved returns the keys of a partition whose stored snapshots may be out of date.
// The errors are those of [Node.Inspect].
func (n *Node) Unsaved(ctx context.Context, number int) (*partition.Unsaved, error) {
	response, err := n.request(ctx, n.door, &listUnsaved{number})
	if err != nil {
		return nil, fmt.Errorf("list the unsaved users of partition %d: %w", number, err)
	}
	u, ok := response.(*partition.Unsaved)
	if !ok {
		return nil, fmt.Errorf("list the unsaved users of partition %d: unexpected response %T", number, response)
	}
	return u, nil
}

func (a *partitionActor) listUnsaved(ctx actor.Context) {
	if u := a.machine.Unsaved(); u != nil && !a.over {
		ctx.Respond(u)
		return
	}
	ctx.Respond(unavailable{})
}
