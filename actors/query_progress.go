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

// progressQuery asks for the [Progress] of a log up to a sequence.
type progressQuery struct {
	partition int // only if no user is named
	seq       uint64
	now       int64 // deadlines up to this instant must have fired
	// contact, if set, asks for a [Contact] in place of [CaughtUp].
	contact *session.ContactQuery
	erased  int64 // see [Inspection.Erased]; the partition sets it
}

// UserProgress reports whether a user's stored transitions reflect their partition's log
// up to seq, and their deadlines up to now, in Unix milliseconds. It does not wait for
// either. The errors are those of [Node.Inspect].
func (n *Node) UserProgress(ctx context.Context, key membership.UserKey, seq uint64, now int64) (Progress, error) {
	return responseAs[Progress](n.queryUser(ctx, &userQuery{key: key, progress: &progressQuery{seq: seq, now: now}}))
}

// Contact is a key's contact data. Only Progress is set unless it is [CaughtUp].
type Contact struct {
	Progress Progress `json:"progress"`
	session.Contact
	Erased int64 `json:"erased,omitempty"` // see [Inspection.Erased]
}

// Contact is [Node.UserProgress] that also reads the key's state, in the same step. The errors are those
// of [Node.Explain].
func (n *Node) Contact(ctx context.Context, key membership.UserKey, seq uint64, now int64, q session.ContactQuery) (Contact, error) {
	response, err := n.queryUser(ctx, &userQuery{key: key, progress: &progressQuery{seq: seq, now: now, contact: &q}})
	switch response := response.(type) {
	case Progress:
		return Contact{Progress: response}, nil
	case noAudience:
		return Contact{}, fmt.Errorf("%w: %q", ErrAudience, q.Audience)
	}
	return responseAs[Contact](response, err)
}

// TransferProgress reports whether a partition has read its log up to seq, and has stored
// the resulting transfers in other logs. The errors are those of [Node.Inspect].
func (n *Node) TransferProgress(ctx context.Context, number int, seq uint64) (Progress, error) {
	return responseAs[Progress](n.request(ctx, n.supervisor, &progressQuery{partition: number, seq: seq}))
}

func (a *partitionActor) transferProgress(ctx actor.Context, q *progressQuery) {
	if !a.stopped && a.machine.HasTransferred(q.seq) {
		ctx.Respond(CaughtUp)
		return
	}
	ctx.Respond(PartitionBehind)
}

// userProgress is called once the user is active and has been given their inputs.
func (a *partitionActor) userProgress(ctx actor.Context, key membership.UserKey, caller *actor.PID, q *progressQuery) {
	if a.machine.Busy(key) {
		ctx.Send(caller, UserBehind)
		return
	}
	a.sendToUser(ctx, key, &actor.MessageEnvelope{Message: q, Sender: caller})
}

func (a *userActor) progress(q *progressQuery) any {
	if a.state.Waiting() || a.state.Next() <= q.now {
		return UserBehind
	}
	if q.contact == nil {
		return CaughtUp
	}
	contact, ok := a.state.Contact(a.shared.evaluator, q.now, *q.contact)
	if !ok {
		return noAudience{}
	}
	return Contact{Progress: CaughtUp, Contact: contact, Erased: q.erased}
}
