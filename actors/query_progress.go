package actors

import (
	"context"

	"github.com/asynkron/protoactor-go/actor"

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
}

// UserProgress reports whether a user's stored transitions reflect their partition's log
// up to seq, and their deadlines up to now, in Unix milliseconds. It does not wait for
// either. The errors are those of [Node.Inspect].
func (n *Node) UserProgress(ctx context.Context, key membership.UserKey, seq uint64, now int64) (Progress, error) {
	return responseAs[Progress](n.queryUser(ctx, &userQuery{key: key, progress: &progressQuery{seq: seq, now: now}}))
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

func (a *userActor) progress(q *progressQuery) Progress {
	if a.state.Waiting() || a.state.Next() <= q.now {
		return UserBehind
	}
	return CaughtUp
}
