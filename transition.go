package usher

import (
	"encoding/json"
	"time"

	"github.com/nats-io/nats.go"
	"go.opentelemetry.io/otel/propagation"

	"github.com/usher-audiences/usher/rules/membership"
)

// Position is a transition's place in the log, and orders the transitions of one user and audience. To apply
// each transition once, store the last position per user and audience, and drop transitions that are not
// after it.
type Position = membership.Position

// Reason is one condition's contribution to a transition: the observed value, the requirement and the result.
type Reason = membership.Reason

// Values holds computed values by name. They have the types that encoding/json decodes to, except that an
// integer too large for a float64 is a [json.Number].
type Values = membership.Values

// Cause is the kind of input that caused a transition, such as an event, a trait update or the passage of
// time.
type Cause = membership.Cause

// The causes of a transition.
const (
	CauseEvent        = membership.CauseEvent        // an event
	CauseTraits       = membership.CauseTraits       // a trait update
	CauseWindow       = membership.CauseWindow       // time changed a condition's result, as when an event left its window
	CauseSessionStart = membership.CauseSessionStart // an event that started a session
	CauseSessionEnd   = membership.CauseSessionEnd   // the end of a session
	CauseDeadline     = membership.CauseDeadline     // another timer, such as the end of a delay
	CauseRuleChanged  = membership.CauseRuleChanged  // a definition change
	CauseMerge        = membership.CauseMerge        // an identity merge; see [Transition.MergedWith]
	CauseReconciled   = membership.CauseReconciled   // a repair after data loss
	CauseImport       = membership.CauseImport       // an import
	CauseExpired      = membership.CauseExpired      // the end of an anonymous visitor's retention
	CauseChanged      = membership.CauseChanged      // a new value of a carried field with on_change
	CauseErased       = membership.CauseErased       // an erasure; sent only to destinations with on_erasure
)

// TransitionType tells an entry from an exit.
type TransitionType string

// The types of transition.
const (
	Entered TransitionType = "entered"
	Exited  TransitionType = "exited"
)

// Transition is a user's entry into, or exit from, an audience. [Client.Watch] and [Client.Consume] deliver
// transitions.
type Transition struct {
	Type     TransitionType
	Audience AudienceKey
	// Version is the version of the audience's definition.
	Version uint64
	Key     UserKey
	// Scope is empty for a user. Otherwise it names an entity, such as "order", and Key is as in "order:17".
	Scope string
	// UserID and AnonymousID are the ids last seen for Key, or those of an entity's owner. SessionID
	// identifies the session. Each is empty if there is none.
	UserID      string
	AnonymousID string
	SessionID   string
	// N numbers the transitions of this user and audience from 1. It is odd for entries and even for exits,
	// and a gap shows missed transitions.
	N        uint64
	Position Position
	// At is the time of the transition, in UTC: the ingestion time of the causing message, or the exact
	// deadline of a timed transition.
	At    time.Time
	Cause Cause
	// Live is false if a change of definitions, old data or a repair caused the transition. Use it to act only on
	// what a user has just done.
	Live bool
	// Imported is set on an entry caused by an import, or by an event or identity merge that is more than a
	// day old.
	Imported bool
	// MergedWith is the other id of the identity merge that caused the transition, if one did: the user id in
	// the anonymous id's transitions, and the anonymous id in the user's.
	MergedWith UserKey
	// MessageID and Event are the id and name of the causing event, if any.
	MessageID string
	Event     string
	// ExpiresAt is the earliest time at which the membership can change without a new message. It is zero if
	// time alone cannot change it. The expiry of anonymous visitors is not considered.
	ExpiresAt time.Time
	// Because lists the audience's conditions with their observed values.
	Because []Reason
	// Data holds the audience's carried fields, except those without a value. Inexact names the fields that
	// lost events at a memory limit, and Omitted those that were dropped at the size limit.
	Data             Values
	Inexact, Omitted []string
	// Current marks a membership that existed before the read began. It is set on the initial members of a
	// watcher with [WithMembers].
	Current bool
	// AfterGap is set by [Client.Consume] if earlier transitions of this audience
	// and user were dropped before the consumer read them. The stream keeps at least
	// the last 64.
	AfterGap bool

	wire       []byte
	header     nats.Header                   // of the message
	propagator propagation.TextMapPropagator // nil unless the client has one
}

// ID returns the transition's unique id, 32 hexadecimal digits. It is the same for every consumer and every
// redelivery, so use it to deduplicate, or pass it on as an idempotency key. It is a hash, and does not
// contain the user's key. The JSON has it as "id".
func (t Transition) ID() string {
	return (&membership.Transition{Audience: t.Audience, Position: t.Position, Key: t.Key}).ID()
}

// MarshalJSON returns the JSON from which the transition was decoded, so it does not reflect changes to the
// fields. It adds "id" and "live" if an earlier release stored the transition without them. It fails for a
// Transition that was not decoded, such as the zero value.
func (t Transition) MarshalJSON() ([]byte, error) {
	if t.wire == nil {
		return nil, &json.UnsupportedValueError{Str: "a transition that was not received"}
	}
	return membership.Complete(t.wire), nil
}

// UnmarshalJSON decodes a transition from its wire format. Use it to read the stream with your own NATS
// client.
func (t *Transition) UnmarshalJSON(data []byte) error {
	var p membership.Published
	if err := p.UnmarshalJSON(data); err != nil { // json.Unmarshal would validate the text a second time
		return err
	}
	*t = Transition{
		Type: TransitionType(p.Kind.String()), Audience: p.Audience, Version: p.Version, Key: p.Key, Scope: p.Scope,
		UserID: p.UserID, AnonymousID: p.AnonymousID, SessionID: p.SessionID,
		N: p.N, Position: p.Position, At: time.UnixMilli(p.Position.At).UTC(), Cause: p.Cause, MergedWith: p.MergedWith,
		Live: p.Live(), Imported: p.Imported, MessageID: p.MessageID, Event: p.EventName, Because: p.Because,
		Data: p.Data, Inexact: p.Inexact, Omitted: p.Omitted,
		wire: append([]byte(nil), data...),
	}
	if p.ExpiresAt != membership.Never {
		t.ExpiresAt = time.UnixMilli(p.ExpiresAt).UTC()
	}
	return nil
}
