package actors

import (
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

// sessionProps returns the props that all user actors of a node share.
func sessionProps() *actor.Props {
	return actor.PropsFromProducer(
		func() actor.Actor { return new(sessionActor) },
		actor.WithMailbox(newMailbox),
	)
}

// home is the state that a partition's user actors share with their parent. They run on the parent's
// goroutine (see mailbox), so it needs no lock, and one evaluator serves them all.
type home struct {
	evaluator *rules.Evaluator
	gauge     *gauge
	answers   []partition.Input // for the machine, in the order of its effects
	encoded   []byte            // scratch buffer for snapshots
	stepped   steppedAnswers
	updater   updater
	heldOut   func(*membership.Transition)
}

// steppedAnswers pools the result that every step produces. The values are reused once the machine has
// consumed them.
type steppedAnswers struct {
	all  []*partition.Stepped
	used int
}

func (s *steppedAnswers) next() *partition.Stepped {
	if s.used == len(s.all) {
		s.all = append(s.all, new(partition.Stepped))
	}
	s.used++
	return s.all[s.used-1]
}

// sessionActor is the virtual actor of one user. It queues its results for the machine, and never blocks or
// starts I/O.
type sessionActor struct {
	home    *home
	session *session.Session
	trail   trail
	minute  int64 // the minute of ingestion time in which the user last counted as present
	updated lastUpdate
}

// The user actor's messages. Their values can be reused, because a send returns only after the actor has
// handled it.
type (
	beginSession struct {
		home    *home
		session *session.Session
		trail   trail
	}
	stepSession    struct{ input rules.Input }
	captureSession struct{ memberships bool }
	inspectSession struct {
		partition int
		node      string
		active    bool
		read      uint64 // the partition's position when the query arrived
		registers []partition.Register
		erased    int64
		blocked   bool
		explain   *explainQuestion // set for an explanation
		profile   *profileQuestion // set for a profile; with neither, the query is an inspection
		now       int64            // by the servers' clock
	}
)

// Receive handles one message. [session.Session.Step] recovers from its own panics. Any other panic is a
// broken invariant: it propagates to the sender and fails the partition.
func (a *sessionActor) Receive(ctx actor.Context) {
	switch m := ctx.Message().(type) {
	case *stepSession:
		a.step(m.input)
	case *beginSession:
		a.home, a.session, a.trail, a.minute = m.home, m.session, m.trail, m.session.Heard()/presenceMinute
	case *captureSession:
		a.capture(m.memberships)
	case *progressQuestion:
		ctx.Respond(a.progress(m))
	case *inspectSession:
		if m.explain != nil {
			ctx.Respond(explanation(a.session, m, a.home.evaluator))
			return
		}
		if m.profile != nil {
			ctx.Respond(a.profile(m.now, m.profile.public))
			return
		}
		in := inspection(a.session.View(), m)
		if len(a.session.Rules().Attributes()) > 0 {
			in.Profile = &a.profile(m.now, false).Attributes
		}
		in.Recent, in.RecentSince, in.Read, in.Known = a.trail.all(), a.trail.since, m.read, slices.Clone(a.trail.known)
		ctx.Respond(in)
	}
}

func (a *sessionActor) step(in rules.Input) {
	switch in.Kind {
	case rules.EventInput:
		if minute := in.At / presenceMinute; minute > a.minute && in.Event != nil && !in.Event.Inactive() {
			a.home.gauge.present.move(a.minute, minute)
			a.minute = minute
		}
		a.follow(in.Seq)
	case rules.TraitsInput, rules.TransferInput:
		a.follow(in.Seq)
	}
	out, err := a.session.Step(a.home.evaluator, in)
	if in.Kind == rules.RulesInput && !out.Skipped && err == nil && len(a.trail.known) > 0 {
		a.remember(in.Seq + 1) // a backfill may have used messages from before the trail
	}
	if !out.Skipped && err == nil {
		a.publishUpdate(&in)
		a.publishHeldOut(out.HeldOut)
	}
	if out.Anew && in.Kind == rules.TickInput { // the user has expired, and the snapshot may stay for an enrollment
		a.trail = trail{since: in.Seq + 1}
	}
	if out.Duplicate {
		a.home.gauge.duplicates.Add(1)
	}
	answer := a.home.stepped.next()
	*answer = partition.Stepped{Key: a.session.Key(), Skipped: out.Skipped, Transitions: out.Transitions, Transfers: out.Transfers, Left: out.Left, Next: out.Next}
	if err != nil {
		if !errors.As(err, &answer.Rejection) {
			panic(fmt.Sprintf("step of %q: %v is not a rejection", a.session.Key(), err))
		}
		answer.Next = a.session.Next()
	}
	a.home.answers = append(a.home.answers, answer)
}

// follow adds a message's position to the trail.
func (a *sessionActor) follow(seq uint64) {
	if a.trail.due(seq) {
		a.remember(seq)
	}
	a.trail.add(seq)
}

// remember stores the user's state before the message at seq in the trail.
func (a *sessionActor) remember(seq uint64) {
	a.home.encoded = a.trail.remember(a.session, seq, a.home.encoded)
}

func (a *sessionActor) capture(memberships bool) {
	s := a.session
	at, seq := s.Applied()
	a.home.encoded = s.Encode(a.home.encoded[:0])
	captured := partition.Captured{
		Key: s.Key(), State: slices.Clone(a.home.encoded),
		AppliedAt: at, AppliedSeq: seq, Next: s.Next(), Silent: s.Silent(), Revision: s.Rules().Revision(), Trail: a.trail.encode(),
	}
	if memberships {
		captured.Memberships = s.Memberships()
	}
	a.home.answers = append(a.home.answers, captured)
}

// publishHeldOut publishes the transitions of a held-out user. They bypass the partition, so no membership
// record, checkpoint or destination sees them.
func (a *sessionActor) publishHeldOut(transitions []membership.Transition) {
	if a.home.heldOut == nil {
		return
	}
	for i := range transitions {
		a.home.heldOut(&transitions[i])
	}
}
