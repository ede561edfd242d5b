package actors

import (
	"context"
	"fmt"

	"github.com/asynkron/protoactor-go/actor"

	"github.com/usher-audiences/usher/actors/session"
	"github.com/usher-audiences/usher/rules/membership"
)

// Progress says whether a partition has processed its log up to a given sequence.
type Progress uint8

// The stages, in order.
const (
	// PartitionBehind means that the partition has not read that far.
	PartitionBehind Progress = iota
	// UserBehind means that the user has a transition that is not stored, an overdue
	// deadline, or an identity merge that defers their decisions.
	UserBehind
	// CaughtUp means that the stored transitions reflect that part of the log.
	CaughtUp
)

// UserProgress reports whether a user's stored transitions reflect their partition's log
// up to seq, and their deadlines up to now, in Unix milliseconds. It does not wait for
// either. The errors are those of [Node.Inspect].
func (n *Node) UserProgress(ctx context.Context, key membership.UserKey, seq uint64, now int64) (Progress, error) {
	q := caughtUpQuery(key, seq, now, func(*userActor, *inspectUser) any { return CaughtUp })
	return responseAs[Progress](n.queryUser(ctx, q))
}

// Contact is a key's contact data. Only Progress is set unless it is [CaughtUp].
type Contact struct {
	Progress Progress `json:"progress"`
	session.Contact
	Erased int64 `json:"erased,omitempty"` // see [Inspection.Erased]
	// Revision is the newest revision of the definitions whose edits all apply to the key.
	Revision uint64 `json:"revision,omitempty"`
}

// Contact is [Node.UserProgress] that also reads the key's state, in the same step. The errors are those
// of [Node.Explain].
func (n *Node) Contact(ctx context.Context, key membership.UserKey, seq uint64, now int64, q session.ContactQuery) (Contact, error) {
	return asContact(n.queryUser(ctx, contactQuery(key, seq, now, q)))
}

// Hasten is [Node.Contact] for a caller who waits for the user. It also moves the user's deadlines up to now ahead of
// all others, so that a repetition soon finds them caught up (rule 42).
func (n *Node) Hasten(ctx context.Context, key membership.UserKey, seq uint64, now int64) (Contact, error) {
	q := contactQuery(key, seq, now, session.ContactQuery{})
	q.awaitsUpTo = now
	return asContact(n.queryUser(ctx, q))
}

func contactQuery(key membership.UserKey, seq uint64, now int64, q session.ContactQuery) *userQuery {
	return caughtUpQuery(key, seq, now, func(a *userActor, m *inspectUser) any {
		contact, ok := a.state.Contact(a.shared.evaluator, now, q)
		if !ok {
			return fmt.Errorf("%w: require %q or exclude %q", ErrAudience, q.Audience, q.Exclude)
		}
		found := Contact{Progress: CaughtUp, Contact: contact, Erased: m.Erased, Revision: m.revision}
		if m.Blocked { // a sync may still name them as an owner
			found.Erased = membership.Never
		}
		return found
	})
}

func asContact(response any, err error) (Contact, error) {
	switch response := response.(type) {
	case Progress:
		return Contact{Progress: response}, nil
	case error:
		return Contact{}, response
	}
	return responseAs[Contact](response, err)
}

// TransferProgress reports whether a partition has read its log up to seq, and has stored
// the resulting transfers in other logs. The errors are those of [Node.Inspect].
func (n *Node) TransferProgress(ctx context.Context, number int, seq uint64) (Progress, error) {
	return n.partitionProgress(ctx, number, func(m stepper) bool { return m.HasTransferred(seq) })
}

// TransitionProgress is [Node.TransferProgress] for the transitions of those messages, except a sweep's.
func (n *Node) TransitionProgress(ctx context.Context, number int, seq uint64) (Progress, error) {
	return n.partitionProgress(ctx, number, func(m stepper) bool { return m.HasStored(seq) })
}

func (n *Node) partitionProgress(ctx context.Context, number int, reached func(stepper) bool) (Progress, error) {
	serve := func(a *partitionActor, ctx actor.Context) {
		if !a.stopped && reached(a.machine) {
			ctx.Respond(CaughtUp)
			return
		}
		ctx.Respond(PartitionBehind)
	}
	return responseAs[Progress](n.request(ctx, n.supervisor, &partitionQuery{number, serve}))
}

// caughtUpQuery returns a query whose read needs a user who has caught up. Otherwise the response is a [Progress].
func caughtUpQuery(key membership.UserKey, seq uint64, now int64, read func(*userActor, *inspectUser) any) *userQuery {
	return &userQuery{key: key, background: true, upTo: &seq, read: func(a *userActor, m *inspectUser) any {
		if a.state.Waiting() || a.state.Overdue(a.shared.evaluator, now) {
			return UserBehind
		}
		return read(a, m)
	}}
}
