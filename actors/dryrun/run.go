package dryrun

import (
	"errors"
	"fmt"
	"slices"

	"github.com/usher-audiences/usher/actors/internal/keyindex"
	"github.com/usher-audiences/usher/actors/session"
	"github.com/usher-audiences/usher/rules"
	"github.com/usher-audiences/usher/rules/membership"
)

// FromTimestamp is the value of Message.At for an event without an ingestion time. The run then uses the
// event's timestamp or its own current time, whichever is later.
const FromTimestamp int64 = -1

// ErrNoRows is returned under a rule set that reads a model, and has no rows: see [rules.RuleSet.WithRows].
var ErrNoRows = errors.New("the rules read a model, but its rows were not given")

// Message is one message of a log.
type Message struct {
	Kind rules.InputKind // EventInput, TraitsInput, TickInput, or TransferInput of a partition's log
	// At is the ingestion time in Unix milliseconds, or FromTimestamp for an event. Time never goes back: an
	// earlier value counts as the run's current time.
	At       int64
	Seq      uint64 // log sequence; it must increase with each message
	Encoding membership.Encoding
	Body     []byte // not retained, unless it is a transfer
	// Recalled is the revision for whose backfill a transfer was sent, or 0 for other messages. Span is then
	// that of [rules.Transfer].
	Recalled uint64
	Span     int
	// Revision is the revision that a definition change activates, or 0 for other messages. The Kind of a
	// change is TickInput.
	Revision uint64
	// Load is the rule set of that revision, if the message is a line with rows of a test. [Run.Apply] activates it.
	Load *rules.RuleSet
	// PublishID is the Nats-Msg-Id header, if it counts: see [rules.Event.SetPublishID].
	PublishID string
	// WholeOnly is set for a message from before evaluation 21: see [rules.Input.WholeOnly].
	WholeOnly bool
}

// Run evaluates one log. It is not safe for concurrent use.
type Run struct {
	set     *rules.RuleSet
	config  session.Config
	emit    func(*membership.Published)
	ev      *rules.Evaluator
	users   map[membership.UserKey]*user
	timers  keyindex.Timers[*user]
	current Decoded              // the message being applied
	now     int64                // the latest ingestion time so far
	out     membership.Published // the transition being emitted; reused
	scratch session.Scratch
	part    Part // zero if the log holds all keys
	// failed is the first failure of a deadline since the last message.
	failed error
}

// New returns a run that gives every transition to emit, which must retain
// neither it nor its reasons: [membership.Published.Clone] makes a copy to keep.
func New(set *rules.RuleSet, config session.Config, emit func(*membership.Published)) *Run {
	return &Run{set: set, config: config, emit: emit, ev: rules.NewEvaluator(), users: make(map[membership.UserKey]*user)}
}

// Give receives a transfer, with the position of the message that caused it. It may
// retain the payload.
type Give func(at membership.Position, payload []byte)

// Part describes one partition of a partitioned log.
type Part struct {
	Number int
	Give   Give
	// Routed returns a *[membership.Rejection] for a key of another partition. It is optional.
	Routed func(membership.UserKey) error
}

// NewPart returns a run over the log of one partition. Outgoing transfers go to part.Give; incoming ones must
// be messages of the log, of kind [rules.TransferInput].
func NewPart(set *rules.RuleSet, config session.Config, part Part, emit func(*membership.Published)) *Run {
	r := New(set, config, emit)
	r.part = part
	return r
}

// checkPartition returns an error if a key belongs to another partition.
func (r *Run) checkPartition(key membership.UserKey) error {
	if r.part.Routed == nil {
		return nil
	}
	return r.part.Routed(key)
}

// Now returns the run's current time: the latest ingestion time so far, or 0 at the start.
func (r *Run) Now() int64 { return r.now }

// Keys returns how many keys have had a message.
func (r *Run) Keys() int { return len(r.users) }

// Users is [Run.Keys] without the keys of entities.
func (r *Run) Users() int {
	n := len(r.users)
	if scopes := r.set.Scopes(); len(scopes) > 0 {
		for key := range r.users { // a count; the order does not matter
			if scopes.Index(key) >= 0 {
				n--
			}
		}
	}
	return n
}

// Session returns a key's state, or nil if it had no message.
func (r *Run) Session(key membership.UserKey) *session.Session {
	if u := r.users[key]; u != nil {
		return &u.session
	}
	return nil
}

// Apply applies the next message. The error is a *membership.Rejection if the message is invalid. Its only
// effect is then to advance time, if it has an ingestion time.
func (r *Run) Apply(m Message) error {
	if m.Load != nil {
		return r.Replace(Change{At: m.At, Seq: m.Seq, Rules: m.Load}, nil)
	}
	r.current.Decode(r.set, m)
	return r.Take(&r.current)
}

// Take is [Run.Apply] of a decoded message.
func (r *Run) Take(d *Decoded) error {
	if r.set.NeedsRows() {
		return ErrNoRows
	}
	r.advance(d.Pass(r.now))
	err := d.err
	if key := d.Key(); key != "" {
		if err = r.checkPartition(key); err == nil {
			d.input.At, d.input.Partition = r.now, r.part.Number
			err = r.step(r.user(key), d.input)
		}
	}
	if r.failed == nil {
		return err
	}
	return errors.Join(r.takeFailure(), err)
}

// Advance advances time without a message, and fires the deadlines that become due.
func (r *Run) Advance(to int64) error {
	if r.set.NeedsRows() {
		return ErrNoRows
	}
	r.advance(max(to, r.now))
	return r.takeFailure()
}

// advance sets the current time, and fires the deadlines at or before it.
func (r *Run) advance(to int64) {
	r.now = to
	for u, due := r.timers.First(to); u != nil; u, due = r.timers.First(to) {
		r.fire(u, due)
	}
}

// fire fires a user's due deadline.
func (r *Run) fire(u *user, at int64) {
	out, err := u.session.StepIn(&r.scratch, r.ev, rules.Input{Kind: rules.TickInput, At: at})
	if err == nil && (out.Skipped || out.Next <= at) {
		panic(fmt.Sprintf("dryrun: the deadline %d of %q did not pass: next is %d", at, u.session.Key(), out.Next))
	}
	if err != nil {
		// The deadline would fail again, so suspend the user's timer until their next message.
		if r.failed == nil {
			r.failed = fmt.Errorf("deadline %s of %q: %w", membership.FormatTime(at), u.session.Key(), err)
		}
		out.Transitions, out.Next = nil, membership.Never
	}
	r.finishStep(u, out.Transitions, out.Next)
}

// step applies an input to its user.
func (r *Run) step(u *user, in rules.Input) error {
	out, err := u.session.StepIn(&r.scratch, r.ev, in)
	if out.Left != nil {
		err = out.Left
	}
	r.finishStep(u, out.Transitions, out.Next)
	if r.part.Give != nil {
		for i, t := range out.Transfers {
			r.part.Give(membership.Position{At: r.now, Seq: in.Seq, Order: i}, slices.Clone(t.Payload))
		}
		return err
	}
	in.Order = out.Order
	return errors.Join(err, r.applyTransfers(out.Transfers, in))
}

// applyTransfers applies transfers directly to their recipients, and then the transfers that follow from
// them. A log that holds all keys needs no messages for them.
func (r *Run) applyTransfers(ts []rules.EncodedTransfer, after rules.Input) error {
	in := rules.Input{Kind: rules.TransferInput, At: after.At, Seq: after.Seq, Partition: after.Partition, Follows: true, Order: after.Order}
	in.WholeOnly = after.WholeOnly
	var left error
	for len(ts) > 0 {
		t, err := r.set.DecodeTransfer(ts[0].Payload)
		if err != nil {
			return err
		}
		ts = ts[1:]
		u := r.user(t.To)
		in.Transfer = t
		out, err := u.session.Step(r.ev, in)
		if err != nil {
			return err
		}
		if out.Left != nil {
			left = out.Left
		}
		in.Order = out.Order
		r.finishStep(u, out.Transitions, out.Next)
		ts = append(ts, out.Transfers...)
	}
	return left
}

// finishStep emits a step's transitions, and sets the user's next deadline.
func (r *Run) finishStep(u *user, ts []membership.Transition, next int64) {
	for i := range ts {
		r.out = membership.Published{Transition: ts[i], N: u.count(&ts[i])}
		r.emit(&r.out)
	}
	r.timers.Set(u, &u.timer, next)
}

// takeFailure returns and clears the failure of a deadline.
func (r *Run) takeFailure() error {
	err := r.failed
	r.failed = nil
	return err
}
