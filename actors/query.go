package actors

import (
	"context"
	"fmt"

	"github.com/asynkron/protoactor-go/actor"

	"github.com/usher-audiences/usher/actors/partition"
	"github.com/usher-audiences/usher/bus/subject"
	"github.com/usher-audiences/usher/rules/membership"
)

// partitionQuery is a request about a partition. Its actor calls serve, which responds now or later.
type partitionQuery struct {
	partition int
	serve     func(*partitionActor, actor.Context)
}

// userQuery is a request about one user. It goes from the owning node's supervisor to the user's partition.
// Unless it is an erasure, it continues to the user's actor, which is activated if necessary.
type userQuery struct {
	key        membership.UserKey
	erase      bool
	background bool  // see [partition.Query]
	awaitsUpTo int64 // likewise
	records    bool  // read gets the membership records of [partition.Machine.Records]
	// upTo, if set, is a log sequence. The response is a [Progress] until the stored transitions reflect it.
	upTo *uint64
	// read runs in the user's actor, and returns the response.
	read func(*userActor, *inspectUser) any
}

// unavailable is the response of a partition that is not being served.
type unavailable struct{}

// Forget erases a user from the log, the membership records and the snapshots, and returns when that is
// complete. The errors are those of [Node.Inspect].
func (n *Node) Forget(ctx context.Context, key membership.UserKey) error {
	_, err := n.Erase(ctx, key)
	return err
}

// Erase is like [Node.Forget], and also reports whether any data of the user was stored. It may report true
// with an error, and a repetition then finds nothing.
func (n *Node) Erase(ctx context.Context, key membership.UserKey) (found bool, err error) {
	erased, err := responseAs[partition.Forgotten](n.queryUser(ctx, &userQuery{key: key, erase: true}))
	if err != nil {
		return erased.Found, fmt.Errorf("forget %q: %w", key, err)
	}
	return erased.Found, nil
}

// Reconcile compares a partition's membership records with its users' state. It returns the number of records
// that differed and were repaired by a transition. The errors are those of [Node.Inspect].
func (n *Node) Reconcile(ctx context.Context, number int) (repaired int, err error) {
	r, err := responseAs[partition.Reconciled](n.request(ctx, n.supervisor, &partitionQuery{number, (*partitionActor).startReconcile}))
	if err != nil {
		return 0, fmt.Errorf("reconcile partition %d: %w", number, err)
	}
	return r.Ended, nil
}

// queryUser sends a query to the user's partition, once. Retrying, also on another node, is up to the caller.
func (n *Node) queryUser(ctx context.Context, q *userQuery) (any, error) {
	token, err := subject.Encode(string(q.key))
	if err != nil {
		return nil, err
	}
	pid, err := n.config.Cluster.Locate(SessionKind, string(q.key))
	if err != nil {
		return nil, fmt.Errorf("%w: %w", ErrUnavailable, err)
	}
	if pid.Address != n.config.Cluster.System().Address() {
		return nil, ErrElsewhere
	}
	return n.request(ctx, pid, &partitionQuery{subject.Partition(token, n.config.Partitions), q.serve})
}

// request sends a message and waits for its response, which counts only if the lease is still valid.
func (n *Node) request(ctx context.Context, pid *actor.PID, q *partitionQuery) (any, error) {
	system := n.config.Cluster.System()
	r := &reply{response: make(chan any, 1)}
	self, _ := system.ProcessRegistry.Add(r, "reply"+system.ProcessRegistry.NextId())
	defer system.ProcessRegistry.Remove(self)
	system.Root.RequestWithCustomSender(pid, q, self)
	select {
	case response := <-r.response:
		switch response.(type) {
		case unavailable, *actor.DeadLetterResponse:
			return nil, ErrUnavailable
		}
		if !n.config.Cluster.Leased() {
			erased, _ := response.(partition.Forgotten) // what an erasure has found remains true
			return erased, fmt.Errorf("%w: the lease has expired", ErrUnavailable)
		}
		return response, nil
	case <-n.stopped:
		return nil, ErrUnavailable
	case <-ctx.Done():
		return nil, fmt.Errorf("%w: %w", ErrUnavailable, context.Cause(ctx))
	}
}

// responseAs converts the result of a request to the expected type of response.
func responseAs[T any](response any, err error) (T, error) {
	typed, ok := response.(T)
	if err == nil && !ok {
		err = fmt.Errorf("unexpected response %T", response)
	}
	return typed, err
}

// reply is the process that receives a response. The library's futures cannot be cancelled, and a second
// message to one is a data race.
type reply struct{ response chan any }

// SendUserMessage keeps the first message and drops any others.
func (r *reply) SendUserMessage(_ *actor.PID, message any) {
	_, response, _ := actor.UnwrapEnvelope(message)
	select {
	case r.response <- response:
	default:
	}
}

// SendSystemMessage implements [actor.Process].
func (r *reply) SendSystemMessage(*actor.PID, any) {}

// Stop implements [actor.Process].
func (r *reply) Stop(*actor.PID) {}

// serve passes the query to the machine, which activates the user and emits an effect when the query can be
// answered.
func (q *userQuery) serve(a *partitionActor, ctx actor.Context) {
	if a.stopped {
		ctx.Respond(unavailable{})
		return
	}
	if q.upTo != nil && !a.machine.HasRead(*q.upTo) {
		ctx.Respond(PartitionBehind)
		return
	}
	a.lastQueryID++
	_, active := a.users[q.key]
	status := a.machine.Status()
	revision := status.Revision
	if status.Pending > 0 { // an interim revision lacks the edits that it has passed
		revision = status.Pending - 1
	}
	a.pending[a.lastQueryID] = pendingQuery{caller: ctx.Sender(), query: q, read: status.Seq, revision: revision, active: active}
	if q.erase {
		a.feed(ctx, partition.Forget{Key: q.key, ID: a.lastQueryID})
		return
	}
	a.feed(ctx, partition.Query{Key: q.key, ID: a.lastQueryID, Background: q.background, AwaitsUpTo: q.awaitsUpTo})
}

// inspect passes a pending query to the user's actor, which responds to the caller directly.
func (a *partitionActor) inspect(ctx actor.Context, e partition.Inspect) {
	switch q := a.takePending(e.ID); {
	case e.Unavailable:
		ctx.Send(q.caller, unavailable{})
	case q.query.upTo != nil && a.machine.Busy(e.Key):
		ctx.Send(q.caller, UserBehind)
	default:
		message := &inspectUser{Inspect: e, pendingQuery: q, partition: a.number, busy: a.machine.Busy(e.Key)}
		if q.query.records {
			message.Registers, message.certainty = a.machine.Records(e.Key)
		}
		a.sendInPlace(ctx, e.Key, message)
	}
}

// respond ends a pending query that the machine has completed or refused.
func (a *partitionActor) respond(ctx actor.Context, id uint64, response any, refused bool) {
	if refused {
		response = unavailable{}
	}
	ctx.Send(a.takePending(id).caller, response)
}

// startReconcile starts a reconciliation.
func (a *partitionActor) startReconcile(ctx actor.Context) {
	if a.stopped {
		ctx.Respond(unavailable{})
		return
	}
	a.lastQueryID++
	a.pending[a.lastQueryID] = pendingQuery{caller: ctx.Sender()}
	a.feed(ctx, partition.Reconcile{ID: a.lastQueryID})
}

// pendingQuery is a query that awaits the machine's effect.
type pendingQuery struct {
	caller *actor.PID
	query  *userQuery // nil for a reconciliation
	read   uint64     // the partition's position when the query arrived
	active bool       // the user's actor was running before the query, which may start it
	// revision is the newest one whose edits were all active then.
	revision uint64
}

func (a *partitionActor) takePending(id uint64) pendingQuery {
	q := a.pending[id]
	delete(a.pending, id)
	return q
}

// Unsaved returns the keys of a partition whose stored snapshots may be out of date.
// The errors are those of [Node.Inspect].
func (n *Node) Unsaved(ctx context.Context, number int) (*partition.Unsaved, error) {
	u, err := responseAs[*partition.Unsaved](n.request(ctx, n.supervisor, &partitionQuery{number, (*partitionActor).listUnsaved}))
	if err != nil {
		return nil, fmt.Errorf("list the unsaved users of partition %d: %w", number, err)
	}
	return u, nil
}

func (a *partitionActor) listUnsaved(ctx actor.Context) {
	if u := a.machine.Unsaved(); u != nil && !a.stopped {
		ctx.Respond(u)
		return
	}
	ctx.Respond(unavailable{})
}
