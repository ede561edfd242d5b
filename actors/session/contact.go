package session

import (
	"github.com/usher-audiences/usher/rules"
	"github.com/usher-audiences/usher/rules/membership"
)

// ContactQuery selects the optional parts of a [Contact].
type ContactQuery struct {
	Audience   membership.AudienceKey // whose membership is checked; may be empty
	Attributes bool
	// With a Channel, Address and Consent name traits, Exclude an optional audience, and Message a [rules.Slot].
	Channel, Address, Consent, Message string
	Exclude                            membership.AudienceKey
	// Notes names a further channel, whose slots are listed in [Contact.Noted].
	Notes string
	// AllAddresses asks for [Contact.Addresses] and [Contact.Replaced].
	AllAddresses bool
	// Zone names the trait of [Contact.Zone], if any.
	Zone string `json:",omitempty"`
}

// Contact is the part of a key's state that a trigger reads before it sends.
type Contact struct {
	// Stored is false for a key without state.
	Stored bool `json:"stored"`
	// UserID, AnonymousID, OwnedAt, Links and LinksSince are as in a [View].
	UserID      string       `json:"userId,omitempty"`
	AnonymousID string       `json:"anonymousId,omitempty"`
	OwnedAt     int64        `json:"ownedAt,omitempty"`
	Links       []rules.Link `json:"links,omitempty"`
	LinksSince  int64        `json:"linksSince,omitempty"`
	Member      bool         `json:"member,omitempty"`
	// OverdueSince is the ingestion time at which an identity merge last timed out, while the history of any such
	// merge may still arrive and change the memberships. Otherwise it is 0.
	OverdueSince int64 `json:"overdueSince,omitempty"`
	// Attributes are computed like carried fields, without the traits that a public key set.
	Attributes membership.Values `json:"attributes,omitempty"`

	// The other fields answer a query with a channel. Address and Consents count only trusted values. Those
	// of an entity are the ones that a guest gave it.
	Address  any   `json:"address,omitempty"`
	Consents bool  `json:"consents,omitempty"`
	Excluded bool  `json:"excluded,omitempty"`
	Slots    int   `json:"slots,omitempty"`
	HasSlot  bool  `json:"hasSlot,omitempty"` // one of them is the message's
	Applied  int64 `json:"applied,omitempty"` // see [Session.Applied]

	Noted []string `json:"noted,omitempty"` // the messages of the slots of [ContactQuery.Notes]
	// OptedOut is set if a withdrawal has replaced a grant. GrantedAt is the date of a grant that could undo an
	// opt-out, or 0.
	OptedOut  bool  `json:"optedOut,omitempty"`
	GrantedAt int64 `json:"grantedAt,omitempty"`
	// WithdrawnAt is the date of any withdrawal, or 0.
	WithdrawnAt int64 `json:"withdrawnAt,omitempty"`
	// Addresses are the trusted e-mail addresses and phone numbers on all channels, in canonical form, by channel.
	Addresses map[string][]string `json:"addresses,omitempty"`
	// Replaced has the digests of a user's earlier addresses, each with the ingestion time at which it was replaced.
	Replaced map[uint64]int64 `json:"replaced,omitempty"`
	// Zone is the value of the time zone's trait, if that is text. A public key may have set it.
	Zone string `json:"zone,omitempty"`
}

// Contact returns the key's contact data as of now. It returns false if the query's audience is not one
// of the key's scope, or its exclusion is not active. The evaluator must not be in the middle of a step.
func (s *Session) Contact(ev *rules.Evaluator, now int64, q ContactQuery) (Contact, bool) {
	if d, ok := s.set.Definition(q.Audience); q.Audience != "" && (!ok || d.Scope != s.set.ScopeOf(s.key)) {
		return Contact{}, false
	}
	if d, _ := s.set.Definition(q.Exclude); q.Exclude != "" && (!s.set.IsActive(q.Exclude) || d.Scope != s.set.ScopeOf(s.key)) {
		return Contact{}, false
	}
	applied := s.at
	s = s.asOf(ev, now)
	c := Contact{Stored: s.seq > 0, UserID: s.userID, AnonymousID: s.anonymousID, OwnedAt: s.owning().since}
	c.Links, c.LinksSince = s.Links()
	c.OverdueSince = s.links().overdue.since
	now, state := max(now, s.at), &s.state
	if s.expired(now) {
		state = &rules.State{}
	}
	for _, m := range rules.Memberships(state, s.set) {
		if m.Audience == q.Audience && !m.Shadow {
			c.Member = true
		}
		if m.Audience == q.Exclude {
			c.Excluded = true
		}
	}
	if q.Channel != "" {
		traits := state.Traits
		if s.Entity() != nil && !s.expired(now) {
			traits = s.owning().contact
		}
		c.Address, c.WithdrawnAt = traits.Trusted(q.Address), s.set.WithdrawnAt(traits, q.Consent)
		consent := s.set.ConsentStatus(traits, q.Consent)
		c.Consents, c.OptedOut = consent.Granted, consent.OptedOut
		if consent.Granted {
			c.GrantedAt = consent.At
		}
		c.Slots, c.HasSlot = s.usage(q.Channel, q.Message, now)
		c.Applied = applied
		c.Noted = s.slotMessages(q.Notes, now)
		if q.Zone != "" {
			zone, _ := traits.Lookup(q.Zone)
			c.Zone, _ = zone.(string)
		}
		if q.AllAddresses {
			c.Addresses = s.addressesByChannel(traits)
			c.Replaced = s.replacedAddresses()
		}
	}
	if q.Attributes {
		ev.Begin(state, s.key, s.set, s.idle)
		ev.At(now)
		c.Attributes = ev.CarriedAttributes()
	}
	return c, true
}

func (s *Session) addressesByChannel(traits rules.Traits) map[string][]string {
	all := make(map[string][]string)
	for _, c := range s.set.Channels() {
		if addresses := trustedAddresses(traits, c); len(addresses) > 0 {
			all[c.Name] = addresses
		}
	}
	return all
}

// UserTraits returns the traits of a user as of now: none for an entity, or once the state has expired. They
// are valid until the next step.
func (s *Session) UserTraits(now int64) rules.Traits {
	return s.HeldTraits(now).User
}

// StoredTraits is like [DecodeTraits], but keeps the origin of each value.
func StoredTraits(state []byte) (rules.Traits, error) {
	held, err := DecodeHeldTraits(state)
	return held.User, err
}
