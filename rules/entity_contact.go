package rules

import (
	"slices"
	"strings"

	"github.com/usher-audiences/usher/rules/membership"
)

// ContactTraits returns what the channels read of a user's traits: the trusted addresses and consents, with their
// dates. An address is named by its whole path. The result is nil without an address.
func (rs *RuleSet) ContactTraits(ts Traits) (contact Traits) {
	if len(rs.Channels()) == 0 {
		return nil
	}
	trusted := ts.carried(true)
	add := func(t trait) {
		if i, found := contact.search(t.name); !found {
			contact = slices.Insert(contact, i, t.detached())
		}
	}
	for _, c := range rs.Channels() {
		value, fromServer := trusted.Lookup(c.Address)
		if value == nil || value == "" {
			continue
		}
		i, found := trusted.search(c.Address)
		if !found {
			root, _, _ := strings.Cut(c.Address, ".")
			i, _ = trusted.search(root)
		}
		add(trait{name: c.Address, value: value, position: trusted[i].position, setBy: setBy{public: fromServer == nil}})
	}
	if len(contact) == 0 {
		return nil
	}
	for _, c := range rs.Channels() {
		if i, found := trusted.search(c.Consent); found && c.Consent != "" {
			add(trusted[i])
		}
	}
	return contact
}

// WithdrawnAt returns the date of a consent's withdrawal, whether or not it has replaced a grant, or else 0.
func (rs *RuleSet) WithdrawnAt(ts Traits, name string) int64 {
	c := rs.consents.find(name)
	if i, found := ts.search(name); found && c != nil && c.Withdraws(ts[i].value) {
		return max(ts[i].decided().at, 1)
	}
	return 0
}

// EncodeHandOver returns the payload of an [ErasureTransfer] that precedes a writer's erasure, and gives its entity to
// a user at an instant.
func EncodeHandOver(entity membership.UserKey, writer uint64, user membership.UserKey, at int64) []byte {
	return new(RuleSet).AppendTransfer(nil, &Transfer{Kind: ErasureTransfer, To: entity, Link: Link{User: user, At: at}, Counted: []uint64{writer}})
}
