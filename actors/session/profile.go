package session

import (
	"slices"
	"time"

	"github.com/usher-audiences/usher/rules"
	"github.com/usher-audiences/usher/rules/membership"
)

// Profile returns the user's attributes as of now, and their memberships as last decided. An instant before
// the last applied input counts as that input's. A public profile has only the data that a browser may see.
// The evaluator must not be in the middle of a step.
func (s *Session) Profile(ev *rules.Evaluator, now int64, public bool) membership.Profile {
	now = max(now, s.at)
	state, expired := &s.state, s.expired(now)
	if expired {
		state = &rules.State{}
	}
	ev.Begin(state, s.key, s.set, s.idle)
	ev.At(now)
	p := membership.Profile{Attributes: ev.Attributes(public), Memberships: []membership.AudienceKey{}}
	p.Position, p.Identified = s.Position(), public && s.Identified()
	for _, m := range rules.Memberships(state, s.set) {
		if d, _ := s.set.Definition(m.Audience); !m.Shadow && (!public || d.Public()) {
			p.Memberships = append(p.Memberships, m.Audience)
		}
	}
	slices.Sort(p.Memberships)
	if public || expired {
		return p
	}
	p.SignedInAs = s.SignedInAs()
	if next := time.UnixMilli(max(s.next, now)).UTC(); s.next <= membership.TimeMax && (p.ExpiresAt == nil || next.Before(*p.ExpiresAt)) {
		p.ExpiresAt = &next
	}
	return p
}

// EmptyFields returns the carried fields that an entry into an audience would lack at now.
// The evaluator must not be in the middle of a step.
func (s *Session) EmptyFields(ev *rules.Evaluator, now int64, audience membership.AudienceKey) []rules.EmptyField {
	ev.Begin(&s.state, s.key, s.set, s.idle)
	ev.At(max(now, s.at))
	return ev.EmptyFields(audience)
}

// Position returns the position of the last applied input, as a profile has it.
func (s *Session) Position() string { return membership.Position{At: s.at, Seq: s.seq}.String() }

// Identified reports whether a message has named the key as a user ID.
func (s *Session) Identified() bool { return s.userID == string(s.key) }

// expired reports whether an input at now would find the state expired.
func (s *Session) expired(now int64) bool {
	silent := s.Silent()
	return silent != membership.Never && (s.forget > 0 && now-silent >= int64(s.forget) || s.anonymousExpiry(s.at, now) != membership.Never)
}

// Waiting reports whether the user's decisions are deferred, as during an identity merge.
func (s *Session) Waiting() bool { return s.wait != nil }
