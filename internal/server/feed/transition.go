package feed

import (
	"context"
	"fmt"
	"time"

	"github.com/usher-audiences/usher"
	"github.com/usher-audiences/usher/bus/subject"
	"github.com/usher-audiences/usher/internal/broker/leader"
	"github.com/usher-audiences/usher/internal/wire/records"
)

// Change is one entry or exit as a browser receives it. Instants are RFC 3339.
type Change struct {
	ID        string               `json:"id"`
	Audience  usher.AudienceKey    `json:"audience"`
	Type      usher.TransitionType `json:"type"`
	At        time.Time            `json:"at"`     // when it happened
	Stored    time.Time            `json:"stored"` // when Usher had stored the transition
	Cause     usher.Cause          `json:"cause"`
	Live      bool                 `json:"live"`
	Event     string               `json:"event,omitempty"`     // name of the event that caused it
	MessageID string               `json:"messageId,omitempty"` // of that event
	ExpiresAt *time.Time           `json:"expiresAt,omitempty"` // time alone does not end the membership before this instant
	Because   []usher.Reason       `json:"because,omitempty"`
}

// transition is a stored transition of a stream's visitor.
type transition struct {
	Change
	sequence    uint64
	predecessor uint64 // the sequence of its record's previous transition; only read sets it
	partial     bool   // it must be read before it is sent
	// others is set if it shows that the visitor's ID is an entity's key, or that an anonymous visitor's is a user ID.
	others bool
}

// decode converts a message of the transitions stream.
func (s *stream) decode(c change) (*transition, error) {
	var t usher.Transition
	if err := t.UnmarshalJSON(c.data); err != nil {
		return nil, fmt.Errorf("transition %d: %w", c.sequence, err)
	}
	out := Change{
		ID: t.ID(), Audience: t.Audience, Type: t.Type, At: t.At, Stored: c.stored, Cause: t.Cause, Live: t.Live,
		Event: t.Event, MessageID: t.MessageID,
	}
	if !t.ExpiresAt.IsZero() {
		out.ExpiresAt = &t.ExpiresAt
	}
	if s.feed.cfg.Because {
		out.Because = t.Because
	}
	claimsUser := s.visitor.anonymous && t.UserID == string(s.visitor.key)
	return &transition{Change: out, sequence: c.sequence, others: claimsUser || t.Scope != ""}, nil
}

// fromRecord converts a record as the visitor's actor knows it, which is without the reasons.
func (s *stream) fromRecord(r records.Record) *transition {
	out := Change{ID: r.ID, Audience: r.Audience, Type: usher.Exited, At: time.UnixMilli(r.At).UTC(), Cause: r.Cause}
	if r.Member {
		out.Type = usher.Entered
	}
	if d := r.Details; d != nil {
		out.Stored = time.UnixMilli(d.Stored).UTC()
		out.Live = d.Live
		out.Event = d.Event
		out.MessageID = d.MessageID
		if d.ExpiresAt != 0 {
			out.ExpiresAt = new(time.UnixMilli(d.ExpiresAt).UTC())
		}
	}
	return &transition{Change: out, sequence: r.Sequence, partial: r.Details == nil || s.feed.cfg.Because}
}

// read asks the stream's leader for a transition. It returns nil if there is none, or if it is not the visitor's.
func (s *stream) read(ctx context.Context, q leader.Query) (*transition, error) {
	ctx, cancel := context.WithTimeout(ctx, readMax)
	defer cancel()
	m, err := leader.Get(ctx, s.feed.cfg.Conn, subject.StreamTransitions, q)
	if err != nil || m == nil {
		return nil, err
	}
	audience, _, _ := subject.ParseTransition(m.Subject)
	if m.Subject != subject.Transition(audience, s.user) {
		return nil, nil
	}
	t, err := s.decode(change{sequence: m.Seq, stored: m.Time, data: m.Data})
	if err == nil {
		t.predecessor = m.Predecessor()
	}
	return t, err
}
