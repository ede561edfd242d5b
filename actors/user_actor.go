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

// sharedState is the state that a partition's user actors share with their parent. They run on the parent's
// goroutine (see syncMailbox), so it needs no lock, and one evaluator serves them all.
type sharedState struct {
	evaluator *rules.Evaluator
	stats     *partitionStats
	results   []partition.Input   // for the machine, in the order of its effects
	encoded   []byte              // scratch buffer for snapshots
	stepped   []partition.Stepped // backs the *Stepped in results, and is reused with it
	updater   updater
	heldOut   func(*membership.Transition)
	addresses *addressIndex // nil unless traits are indexed
}

// userActor is the virtual actor of one user. It queues its results for the machine, and never blocks or
// starts I/O.
type userActor struct {
	shared  *sharedState
	state   *session.Session
	trail   trail
	minute  int64 // the minute of ingestion time in which the user last counted as present
	updated lastUpdate
}

// The user actor's own messages. It also takes the machine's *Deliver and Capture, which stay valid because a send
// returns only after the actor has handled the message.
type (
	indexUser   struct{} // updates the entries in the address index
	inspectUser struct {
		partition.Inspect
		pendingQuery
		partition int
		busy      bool // see [partition.Machine.Busy]
	}
)

// Receive handles one message. [session.Session.Step] recovers from its own panics. Any other panic is a
// broken invariant: it propagates to the sender and fails the partition.
func (a *userActor) Receive(ctx actor.Context) { a.handle(ctx, ctx.Message()) }

func (a *userActor) handle(ctx actor.Context, message any) {
	switch m := message.(type) {
	case *partition.Deliver:
		a.step(m.Input)
	case partition.Capture:
		a.capture(m.Memberships)
	case indexUser:
		a.indexAddresses()
	case *inspectUser:
		ctx.Respond(m.query.read(a, m))
	}
}

func (a *userActor) step(in rules.Input) {
	switch in.Kind {
	case rules.EventInput:
		if minute := in.At / presenceMinute; minute > a.minute && in.Event != nil && !in.Event.Inactive() && a.state.Entity() == nil {
			a.shared.stats.present.move(a.minute, minute)
			a.minute = minute
		}
		a.addToTrail(in.At, in.Seq)
	case rules.TraitsInput, rules.TransferInput:
		a.addToTrail(in.At, in.Seq)
	}
	isNew := a.state.Heard() == 0
	out, err := a.state.Step(a.shared.evaluator, in)
	if in.Kind == rules.RulesInput && !out.Skipped && err == nil && len(a.trail.known) > 0 {
		a.saveToTrail(in.At, in.Seq+1) // a backfill may have used messages from before the trail
	}
	if !out.Skipped && err == nil {
		a.reportInexact(in.At)
		a.publishUpdate(&in)
		a.publishHeldOut(out.HeldOut)
	}
	if out.Anew && in.Kind == rules.TickInput { // the user has expired, and the snapshot may stay for an enrollment
		a.trail = trail{since: in.Seq + 1}
	}
	if a.shared.addresses != nil && (maySetTraits(&in) || isNew || out.Skipped || out.Anew || out.Expired != 0) { // another owner may have applied a skipped input after the scan
		a.indexAddresses()
	}
	if out.Duplicate {
		a.shared.stats.duplicates.Add(1)
	}
	if out.Uncopied > 0 {
		a.shared.stats.uncopied.Add(uint64(out.Uncopied))
	}
	if in.Transfer != nil && in.Transfer.Kind == rules.CopyTransfer && !out.Skipped {
		a.shared.stats.copies.Add(1)
	}
	a.shared.stepped = append(a.shared.stepped, partition.Stepped{})
	result := &a.shared.stepped[len(a.shared.stepped)-1]
	*result = partition.Stepped{Key: a.state.Key(), Skipped: out.Skipped, Transitions: out.Transitions, Transfers: out.Transfers, Left: cmp.Or(out.Left, out.Ignored), Next: out.Next, Erase: out.Erase}
	result.Extent = a.state.Extent(&in)
	if err != nil {
		if !errors.As(err, &result.Rejection) {
			panic(fmt.Sprintf("step of %q: %v is not a rejection", a.state.Key(), err))
		}
		result.Next = a.state.Next()
	}
	a.shared.results = append(a.shared.results, result)
}

// reportInexact adds the definitions that the last step found inexact to the partition's status.
func (a *userActor) reportInexact(at int64) {
	if keys := a.shared.evaluator.Inexact(); len(keys) > 0 {
		a.shared.stats.inexact.note(keys, a.state.Rules().Revision(), at)
	}
}

// addToTrail adds a message's position to the trail. If rule changes have skipped the user, their state is
// known to be under the active rules only from this message on.
func (a *userActor) addToTrail(at int64, seq uint64) {
	switch applied, _ := a.state.Applied(); {
	case a.state.Lags() && (a.trail.due(seq) || len(a.trail.known) > 0):
		a.saveToTrail(at, seq)
	case a.trail.due(seq):
		a.saveToTrail(applied, seq)
	}
	a.trail.add(seq)
}

// saveToTrail stores the user's state before the message at seq in the trail.
func (a *userActor) saveToTrail(at int64, seq uint64) {
	a.shared.encoded = a.trail.saveState(a.state, at, seq, a.shared.encoded)
}

func (a *userActor) capture(memberships bool) {
	s := a.state
	at, seq := s.Applied()
	next, silent := s.Schedule(a.shared.evaluator)
	a.shared.encoded = s.Encode(a.shared.encoded[:0])
	captured := partition.Captured{
		Key: s.Key(), State: slices.Clone(a.shared.encoded),
		AppliedAt: at, AppliedSeq: seq, Next: next, Silent: silent, Revision: s.Rules().Revision(), Trail: a.trail.encode(),
	}
	if memberships {
		captured.Memberships = s.Memberships()
	}
	a.shared.results = append(a.shared.results, captured)
}

// publishHeldOut publishes the transitions of a held-out user. They bypass the partition, so no membership
// record, checkpoint or destination sees them.
func (a *userActor) publishHeldOut(transitions []membership.Transition) {
	if a.shared.heldOut == nil {
		return
	}
	for i := range transitions {
		a.shared.heldOut(&transitions[i])
	}
}
