package actors

import (
	"cmp"
	"errors"
	"fmt"
	"slices"

	"github.com/asynkron/protoactor-go/actor"

	"github.com/usher-audiences/usher/actors/partition"
	"github.com/usher-audiences/usher/actors/session"
	"github.com/usher-audiences/usher/rules"
	"github.com/usher-audiences/usher/rules/membership"
)

// SessionKind is the virtual actor kind of user actors.
const SessionKind = "session"

// userActor is the virtual actor of one user. It applies the user's inputs to their state, one at a time and in
// log order. It queues its results for the machine, and never blocks or starts I/O.
type userActor struct {
	state  *session.Session // everything that is known about the user, including the trait cache; never nil
	shared *sharedState     // the same for all users of a partition

	// Bookkeeping, on which no membership depends. See user_bookkeeping.go.
	trail   trail      // where the user's recent messages are in the log
	minute  int64      // the minute of ingestion time in which the user last counted as present
	updated lastUpdate // what publishUpdate last sent
}

// sharedState is the state that a partition's user actors share with their parent. They run on the parent's
// goroutine (see syncMailbox), so it needs no lock, and one evaluator serves them all.
type sharedState struct {
	evaluator *rules.Evaluator
	results   []partition.Input   // for the machine, in the order of its effects; emptied after each input
	stepped   []partition.Stepped // backs the *Stepped in results, and is emptied with it
	encoded   []byte              // scratch buffer for snapshots

	stats     *partitionStats
	updater   updater
	heldOut   func(*membership.Transition) // nil if such transitions are not published
	addresses *addressIndex                // nil unless traits are indexed
}

// The user actor's own messages. It also takes the machine's *Deliver and Capture, which stay valid because a send
// returns only after the actor has handled the message.
type (
	indexUser   struct{} // updates the entries in the address index
	inspectUser struct {
		partition.Inspect
		pendingQuery
		partition int
		busy      bool                // see [partition.Machine.Busy]
		certainty partition.Certainty // of the records, if the query asks for them
	}
)

// Receive handles one message. [session.Session.Step] recovers from its own panics. Any other panic is a
// broken invariant: it propagates to the sender and fails the partition.
func (a *userActor) Receive(ctx actor.Context) { a.handle(ctx, ctx.Message()) }

// handle is Receive for a given message. A transient user, who has no mailbox, is called here directly.
func (a *userActor) handle(ctx actor.Context, message any) {
	switch m := message.(type) {
	case *partition.Deliver:
		a.step(m.Input)
	case partition.Capture:
		a.capture(m.Memberships)
	case indexUser:
		a.indexAddresses()
	case *inspectUser:
		ctx.Send(m.caller, m.query.read(a, m))
	}
}

// step applies one input to the user's state, and reports the result to the partition.
//
// The state recognizes repeats. It skips a message that it has already applied, as in the replay after a crash. If
// a producer has sent an event twice, the second only lets time pass.
func (a *userActor) step(in rules.Input) {
	a.recordArrival(&in)
	isNew := a.state.LastRenewal() == 0
	out, err := a.state.Step(a.shared.evaluator, in)
	if err == nil && !out.Skipped {
		a.recordApplied(&in, &out)
	}
	a.updateIndexes(&in, &out, isNew)
	a.countStep(&in, &out)
	a.report(&in, &out, err)
}

// report queues a step's result for the machine, which stores its transitions. An error rejects the input.
func (a *userActor) report(in *rules.Input, out *session.Output, err error) {
	result := a.shared.newStepped()
	*result = partition.Stepped{
		Key:         a.state.Key(),
		Transitions: out.Transitions,
		Transfers:   out.Transfers,
		Next:        out.Next,
		Skipped:     out.Skipped,
		Left:        cmp.Or(out.Left, out.Ignored),
		Erase:       out.Erase,
		Extent:      a.state.Extent(in),
	}
	if err != nil {
		result.Rejection = a.rejectionOf(err)
		result.Next = a.state.Next()
	}
	a.shared.respond(result)
}

// rejectionOf returns a step's error as a rejection. Any other error is a broken invariant.
func (a *userActor) rejectionOf(err error) *membership.Rejection {
	var rejection *membership.Rejection
	if !errors.As(err, &rejection) {
		panic(fmt.Sprintf("step of %q: %v is not a rejection", a.state.Key(), err))
	}
	return rejection
}

// capture encodes the user's state for a snapshot. A reconciliation also asks for the memberships.
func (a *userActor) capture(memberships bool) {
	s := a.state
	at, seq := s.Applied()
	next, silent := s.Schedule(a.shared.evaluator)
	a.shared.encoded = s.Encode(a.shared.encoded[:0])
	captured := partition.Captured{
		Key:        s.Key(),
		State:      slices.Clone(a.shared.encoded),
		AppliedAt:  at,
		AppliedSeq: seq,
		Next:       next,
		Silent:     silent,
		Revision:   s.Rules().Revision(),
		Trail:      a.trail.encode(),
	}
	if memberships {
		captured.Memberships = s.Memberships()
	}
	a.shared.respond(captured)
}

// respond queues an input for the machine, which takes it once its current effects are executed.
func (s *sharedState) respond(in partition.Input) { s.results = append(s.results, in) }

// newStepped returns memory for a step's result, so that a step allocates none.
func (s *sharedState) newStepped() *partition.Stepped {
	s.stepped = append(s.stepped, partition.Stepped{})
	return &s.stepped[len(s.stepped)-1]
}
