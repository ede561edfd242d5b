package campaign

import (
	"cmp"
	"crypto/sha256"
	"encoding/hex"
	"slices"

	"github.com/usher-audiences/usher/actors/session"
	"github.com/usher-audiences/usher/internal/wire/address"
)

// A channel decides by two keys: the recipient's, and that of their address, which all ids with that address share.
// A trait may hold a list of addresses. Each is then judged alone, and the message goes to those that pass.

// readingsMax bounds the further readings of a recipient's addresses, each of which costs a request. A value that
// exceeds it is not sent, because an unread record may be a block.
const readingsMax = 100

// Reason says why a channel does not send a message.
type Reason string

// The reasons, in the order of their checks.
const (
	SkipNoAddress        Reason = "no_address"
	SkipBadAddress       Reason = "bad_address"
	SkipUnregistered     Reason = "unregistered"
	SkipSuppressed       Reason = "suppressed"
	SkipNoConsent        Reason = "no_consent"
	SkipExcluded         Reason = "excluded"
	SkipDuplicateAddress Reason = "duplicate_address"
	SkipLimitReached     Reason = "limit_reached"
)

// Record is what is known of an address, for one message on one channel.
type Record struct {
	address.Record
	Listed  bool // it is on a list that the channel excludes
	Slots   int  // the messages that count towards the channel's limit
	HasSlot bool // one of them is this message
	// Announced says that a message has the slot of this announcement, and HasAnnouncement that it is this message.
	Announced, HasAnnouncement bool
}

// Admission is a channel's decision on a recipient.
type Admission struct {
	Skip     Reason          // the reason of the first address, if none passes
	OptedOut bool            // the recipient or one of their addresses has opted out
	Value    any             // what the channel sends as the address
	HasSlot  map[string]bool // by canonical address in Value: whether the message has one of its slots
	// HasAnnouncement lists those of the addresses at which the message has its announcement's slot.
	HasAnnouncement []string
}

// HasAllSlots reports whether the message has a slot of each admitted address.
func (a *Admission) HasAllSlots() bool {
	for _, has := range a.HasSlot { // the order does not matter
		if !has {
			return false
		}
	}
	return true
}

// candidate is one address of a recipient, after the checks that need no record.
type candidate struct {
	value     any
	canonical string   // empty if it has no record, or is skipped
	readings  []string // the further addresses that a receiver may take the value for
	skip      Reason
}

// record returns the candidate's record, with the refusals of its readings for one consent. Their limits do not
// count: a reading is a guess, and takes no slot.
func (c *candidate) record(records map[string]Record, consent string) Record {
	record := records[c.canonical]
	for _, reading := range c.readings {
		other := records[reading]
		record.BlockedAt = max(record.BlockedAt, other.BlockedAt)
		record.Listed = record.Listed || other.Listed
		if other.OptOuts[consent] > record.OptOuts[consent] {
			record.OptOuts = other.OptOuts
		}
	}
	return record
}

// candidates returns a recipient's addresses, and whether the channel sends them as a list.
func (p *Policy) candidates(user *session.Contact) (all []candidate, isList bool) {
	items, isList := user.Address.([]any)
	isList = isList && p.Kind == AnyAddress
	if !isList {
		items = []any{user.Address}
	}
	readings := 0
	for _, item := range items {
		if address.IsBlank(item) {
			continue
		}
		c := p.candidate(user, item)
		if readings+len(c.readings) > readingsMax {
			c = candidate{skip: SkipBadAddress}
		}
		readings += len(c.readings)
		all = append(all, c)
	}
	return all, isList
}

func (p *Policy) candidate(user *session.Contact, item any) candidate {
	value, usable := p.Usable(item)
	if !usable {
		return candidate{skip: SkipBadAddress}
	}
	if token, ok := item.(string); ok && len(user.Noted) > 0 && slices.Contains(user.Noted, TokenHash(token)) {
		return candidate{skip: SkipUnregistered}
	}
	c := candidate{value: value, canonical: address.Canonical(item, p.Region())}
	if p.Kind == AnyAddress {
		all := address.Readings(item, p.Region(), p.DefaultRegion)
		c.readings = slices.DeleteFunc(all, func(reading string) bool { return reading == c.canonical })
	}
	return c
}

// TokenHash returns the form in which [session.Contact.Noted] lists a token that its vendor no longer knows.
func TokenHash(token string) string {
	sum := sha256.Sum256([]byte(token))
	return hex.EncodeToString(sum[:8])
}

// RecordsNeeded returns the canonical addresses whose records [Policy.Admit] reads.
func (p *Policy) RecordsNeeded(user *session.Contact) (addresses []string) {
	all, _ := p.candidates(user)
	for _, c := range all {
		if c.canonical != "" {
			addresses = append(addresses, c.canonical)
		}
		addresses = append(addresses, c.readings...)
	}
	return addresses
}

// Admit applies the channel's checks to each of a recipient's addresses. records has those of [Policy.RecordsNeeded].
func (p *Policy) Admit(user *session.Contact, records map[string]Record) *Admission {
	a := &Admission{OptedOut: user.OptedOut, HasSlot: map[string]bool{}}
	all, isList := p.candidates(user)
	var passed []any
	var first Reason
	for _, c := range all {
		record := c.record(records, p.Consent)
		a.OptedOut = a.OptedOut || p.addressOptedOut(user, record)
		if skip := cmp.Or(c.skip, p.refusal(user, record)); skip != "" {
			first = cmp.Or(first, skip)
			continue
		}
		passed = append(passed, c.value)
		if c.canonical != "" {
			a.HasSlot[c.canonical] = record.HasSlot
		}
		if record.HasAnnouncement {
			a.HasAnnouncement = append(a.HasAnnouncement, c.canonical)
		}
	}
	switch {
	case len(passed) == 0:
		a.Skip = cmp.Or(first, SkipNoAddress)
	case isList:
		a.Value = passed
	default:
		a.Value = passed[0]
	}
	return a
}

// refusal returns the first reason against a usable address, or "".
func (p *Policy) refusal(user *session.Contact, record Record) Reason {
	switch {
	case record.BlockedAt != 0:
		return SkipSuppressed
	case p.Consent != NoConsent && (!user.Consents || p.addressOptedOut(user, record)):
		return SkipNoConsent
	case user.Excluded || record.Listed:
		return SkipExcluded
	case record.Announced && !record.HasAnnouncement:
		return SkipDuplicateAddress
	case p.isFull(user.Slots, user.HasSlot) || p.isFull(record.Slots, record.HasSlot):
		return SkipLimitReached
	}
	return ""
}

// addressOptedOut reports whether an address has an opt-out that no later grant of the user has undone.
func (p *Policy) addressOptedOut(user *session.Contact, record Record) bool {
	at := record.OptOuts[p.Consent]
	return at != 0 && user.GrantedAt <= at
}

func (p *Policy) isFull(slots int, hasSlot bool) bool {
	return p.Limit > 0 && slots >= p.Limit && !hasSlot
}

// Incomplete reports whether a person lacks the address or the grant that the channel needs.
func (p *Policy) Incomplete(user *session.Contact) bool {
	return address.IsBlank(user.Address) || (p.Consent != NoConsent && !user.Consents)
}
