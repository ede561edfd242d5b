package destination

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/nats-io/nats.go/jetstream"

	"github.com/usher-audiences/usher"
	"github.com/usher-audiences/usher/bus/subject"
	"github.com/usher-audiences/usher/internal/broker/intake"
	"github.com/usher-audiences/usher/internal/broker/leader"
	"github.com/usher-audiences/usher/internal/control"
	"github.com/usher-audiences/usher/internal/destination/preset"
)

const (
	// deliveriesMax bounds the result of Deliveries, and the transitions that it
	// examines for each destination.
	deliveriesMax = 100
	// membershipsMax is how many of a key's memberships Deliveries reads: those that
	// changed last.
	membershipsMax = 20
)

// Outcome is the result of a transition at a destination.
type Outcome string

// The outcomes.
const (
	OutcomePending   Outcome = "pending"
	OutcomeDelivered Outcome = "delivered"
	OutcomeSkipped   Outcome = "skipped"
	OutcomeFailed    Outcome = "failed"
)

// Delivery is one transition of a user at one destination.
type Delivery struct {
	Destination string               `json:"destination"`
	Key         usher.UserKey        `json:"key"`
	Audience    usher.AudienceKey    `json:"audience"`
	Type        usher.TransitionType `json:"type" enum:"entered,exited"`
	At          time.Time            `json:"at" doc:"The time of the transition."`
	Outcome     Outcome              `json:"outcome" enum:"pending,delivered,skipped,failed" doc:"A failed delivery is a dead letter."`
	SettledAt   time.Time            `json:"settledAt,omitzero" doc:"When it was delivered, was skipped or failed."`
	Reason      string               `json:"reason,omitempty" doc:"The skip reason, or the error. A pending message that waits for its channel's hours has quiet_hours."`
	DueAt       time.Time            `json:"dueAt,omitzero" doc:"For quiet_hours: when the hours begin."`
	Zone        string               `json:"zone,omitempty" doc:"For quiet_hours: the IANA time zone in which the hours were read."`
	Deferred    bool                 `json:"deferred,omitempty" doc:"The message waited for its channel's hours before it was skipped."`
	OpenUntil   time.Time            `json:"openUntil,omitzero" doc:"For a campaign's skipped entry that is still open: until when it is tried again."`
	Ownerless   bool                 `json:"ownerless,omitempty" doc:"For the skip reason no_address: the entry is that of an entity without an owner."`
	Exit        *Exit                `json:"exit,omitempty" doc:"For the skip reason left: the exit that cancelled the trigger."`
	Hold        *intake.Hold         `json:"hold,omitempty" doc:"For a trigger's pending entry that a gap holds."`
}

// delivery returns a transition at a destination, as pending.
func (d *stored) delivery(r *record) Delivery {
	return Delivery{Destination: d.Destination.Name, Key: r.Key, Audience: r.Audience, Type: r.Type, At: r.At, Outcome: OutcomePending}
}

// settled returns a transition with its recorded outcome.
func (d *stored) settled(r *record, e *logEntry, now time.Time) Delivery {
	v := d.delivery(r)
	if e.isDeferred() {
		v.Reason = e.Reason
		v.DueAt = time.UnixMilli(e.Morning).UTC()
		v.Zone = e.Zone
		return v
	}
	v.Outcome = e.Outcome
	v.Reason = e.Reason
	v.SettledAt = time.UnixMilli(e.settled).UTC()
	v.Deferred = e.Nights > 0
	if until := d.openRule(now).until(e); until > 0 {
		v.OpenUntil = time.UnixMilli(until).UTC()
	}
	ownerless := r.Scope != "" && r.UserID == "" && r.AnonymousID == ""
	v.Ownerless = ownerless && d.Destination.Channel != "" && e.Reason == string(SkipNoAddress)
	return v
}

// Exit is the transition that ended a membership.
type Exit struct {
	At    time.Time   `json:"at"`
	Cause usher.Cause `json:"cause"`
	Event string      `json:"event,omitempty" doc:"The name of the event that caused it."`
}

// Deliveries returns the outcomes of some keys' recent transitions at the stored destinations, newest first.
// It needs a node's permissions.
func (s *Service) Deliveries(ctx context.Context, keys []usher.UserKey) ([]Delivery, error) {
	all, err := s.all(ctx)
	if err != nil {
		return nil, err
	}
	all = slices.DeleteFunc(all, func(d *stored) bool { return d.invalid != nil })
	var transitions []*record
	for _, key := range keys {
		own, err := transitionsOf(ctx, s.js, key, all)
		if err != nil {
			return nil, err
		}
		transitions = append(transitions, own...)
	}
	slices.SortFunc(transitions, newestFirst)
	found := []Delivery{}
	for _, d := range all {
		own, err := s.deliveriesTo(ctx, d, transitions)
		if err != nil {
			return nil, fmt.Errorf("destination %s: %w", d.Destination.Name, err)
		}
		found = append(found, slices.DeleteFunc(own, func(v Delivery) bool { return v.Outcome == OutcomeEarlier || v.Outcome == OutcomeUnrecorded })...)
	}
	slices.SortStableFunc(found, func(a, b Delivery) int { return b.At.Compare(a.At) })
	return found[:min(len(found), deliveriesMax)], nil
}

// Entries returns when a stored trigger began, and some keys' recent entries at it, newest first. Unlike Deliveries,
// it includes those that are [OutcomeEarlier] or [OutcomeUnrecorded].
func (s *Service) Entries(ctx context.Context, name string, keys []usher.UserKey) (began time.Time, entries []Delivery, err error) {
	d, err := s.find(ctx, name)
	if err != nil {
		return began, nil, err
	}
	var transitions []*record
	for _, key := range keys {
		own, err := transitionsOf(ctx, s.js, key, []*stored{d})
		if err != nil {
			return began, nil, err
		}
		transitions = append(transitions, own...)
	}
	slices.SortFunc(transitions, newestFirst)
	at, err := positionOf(ctx, s.js, d)
	if err == nil {
		entries, err = s.deliveriesTo(ctx, d, transitions)
	}
	return at.since, slices.DeleteFunc(entries, func(v Delivery) bool { return v.Type != usher.Entered }), err
}

func newestFirst(a, b *record) int { return cmp.Compare(b.seq, a.seq) }

func (d *stored) follows(audience usher.AudienceKey) bool {
	return d.Destination.Audience == usher.AllAudiences || d.Destination.Audience == audience
}

// transitionsOf returns a key's transitions of the audiences that destinations follow.
func transitionsOf(ctx context.Context, js jetstream.JetStream, key usher.UserKey, all []*stored) ([]*record, error) {
	token, err := subject.Encode(string(key))
	if err != nil {
		return nil, control.Refusef(control.CodeInvalid, "key: %v", err)
	}
	if len(all) == 0 {
		return nil, nil
	}
	messages, err := leader.Latest(ctx, js.Conn(), subject.StreamTransitions, subject.UserTransitions(token))
	if err != nil {
		return nil, fmt.Errorf("read a user's transitions: %w", err)
	}
	latest := slices.DeleteFunc(readable(messages), func(r *record) bool {
		return !slices.ContainsFunc(all, func(d *stored) bool { return d.follows(r.Audience) })
	})
	var transitions []*record
	for _, last := range latest[:min(len(latest), membershipsMax)] {
		history, err := leader.History(ctx, js.Conn(), subject.StreamTransitions, last.subject)
		if err != nil {
			return nil, fmt.Errorf("read a user's transitions: %w", err)
		}
		transitions = append(transitions, readable(history)...)
	}
	return transitions, nil
}

// readable decodes stored transitions, without the unreadable ones.
func readable(messages []*leader.Message) (records []*record) {
	for _, m := range messages {
		if r, err := newRecord(m.Subject, m.Seq, m.Time, m.Header(), m.Data); err == nil {
			records = append(records, r)
		}
	}
	return records
}

// deliveriesTo returns the outcomes of the transitions that concern a destination.
func (s *Service) deliveriesTo(ctx context.Context, d *stored, transitions []*record) ([]Delivery, error) {
	own := slices.DeleteFunc(slices.Clone(transitions), func(r *record) bool { return !d.follows(r.Audience) })
	own = own[:min(len(own), deliveriesMax)]
	if len(own) == 0 {
		return nil, nil
	}
	at, err := positionOf(ctx, s.js, d)
	if err != nil {
		return nil, err
	}
	entries, err := s.outcomeLog(d.durable()).find(ctx, own)
	if err != nil {
		return nil, err
	}
	gaps := sync.OnceValue(func() *intake.State { return intake.Read(ctx, s.js, s.conn.Now()) })
	var found []Delivery
	for _, r := range own {
		v := d.delivery(r)
		switch e, recorded := entries[r.seq]; {
		case recorded:
			if e.isDeferred() {
				e.anticipate(exitAfter(r, own))
			}
			v = d.settled(r, &e, s.conn.Now())
		case d.Destination.Mode == preset.Trigger && (r.Type != usher.Entered || r.Cause == usher.CauseChanged):
			continue
		case r.stored.Before(at.since), r.stored.Before(d.reach.Start(r.Audience)):
			v.Outcome = OutcomeEarlier
		case r.seq <= at.settled:
			v.Outcome = OutcomeUnrecorded
		case d.Destination.Mode == preset.Trigger:
			v.Hold = holdOf(r, d.Destination.MaxAge, gaps)
		}
		if v.Outcome == OutcomeSkipped && v.Reason == string(SkipLeft) {
			v.Exit = exitAfter(r, own)
		}
		found = append(found, v)
	}
	return found, nil
}

// anticipate gives a deferred entry the outcome that it will get in the morning, if an exit has cancelled it.
func (e *logEntry) anticipate(exit *Exit) {
	if exit != nil && exit.Cause != usher.CauseChanged {
		e.Outcome, e.Reason = OutcomeSkipped, string(SkipLeft)
		e.Morning, e.settled = 0, exit.At.UnixMilli()
	}
}

// position is how far a destination has come.
type position struct {
	since   time.Time // transitions that were stored earlier precede the destination
	settled uint64    // no transition up to this sequence is pending
	lastAck time.Time // zero if unknown
	// fromMembers is set if the destination also sends the entries of those who were members at its start.
	fromMembers bool
}

func positionOf(ctx context.Context, js jetstream.JetStream, d *stored) (position, error) {
	consumer, err := js.Consumer(ctx, subject.StreamTransitions, d.durable())
	if errors.Is(err, jetstream.ErrConsumerNotFound) {
		return position{since: d.updated, fromMembers: d.Destination.FromMembers}, nil
	}
	if err != nil {
		return position{}, err
	}
	info := consumer.CachedInfo()
	since, _ := time.Parse(time.RFC3339Nano, info.Config.Metadata[sinceKey]) // zero if absent
	return position{
		since: cmp.Or(since, *cmp.Or(info.Config.OptStartTime, &info.Created)), settled: info.AckFloor.Stream,
		lastAck: *cmp.Or(info.AckFloor.Last, new(time.Time)), fromMembers: info.Config.Metadata[beganKey] != "",
	}, nil
}

// exitAfter returns the exit that followed an entry, unless an identity merge moved the
// membership: then the user left under another ID.
func exitAfter(entry *record, transitions []*record) *Exit {
	i := slices.IndexFunc(transitions, func(r *record) bool { return r.predecessor == entry.seq })
	if i < 0 || transitions[i].isMerge(usher.Exited) {
		return nil
	}
	t, err := transitions[i].transition()
	if err != nil {
		return nil
	}
	return &Exit{At: t.At, Cause: t.Cause, Event: t.Event}
}
