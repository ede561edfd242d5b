package campaign

import (
	"cmp"
	"reflect"
	"slices"

	"github.com/usher-audiences/usher/actors/session"
	"github.com/usher-audiences/usher/internal/wire/address"
	"github.com/usher-audiences/usher/rules/membership"
)

// A guest's order has the address and consent that the guest had when a server created it. The user who holds the
// guest's history is taken for the buyer only if they have that address too, or have replaced it since. Otherwise they
// may be either person, so what they refuse still counts, and nothing that they permit or that describes them does.

// Guest returns the recipient at an entity's own address, or nil if the message goes to the holder. path lists
// the keys that the owner's history has passed, and ends with the holder if that is known. The first key has the slots.
func (p *Policy) Guest(key membership.UserKey, entity *session.Contact, path []*session.Contact, holderKnown bool) *session.Contact {
	holder := path[len(path)-1]
	if address.IsBlank(entity.Address) {
		return nil
	}
	own := address.CanonicalAll(address.Items(entity.Address), p.Region())
	moved := !address.IsBlank(holder.Address) && hasReplaced(holder, own, entity.OwnedAt)
	if holderKnown && (moved || shareAddress(entity.Address, holder.Address, p.Region())) {
		return nil
	}
	to := *path[0]
	to.UserID, to.Attributes = "", nil
	// The guest's id now stands for the holder: a vendor could join the two, or report an unsubscribe under it.
	to.AnonymousID = string(key)
	to.Address, to.Member = entity.Address, holder.Member
	to.Consents = entity.Consents
	to.OptedOut = entity.OptedOut
	to.GrantedAt = entity.GrantedAt
	for _, c := range path {
		to.Excluded = to.Excluded || c.Excluded
		to.Zone = cmp.Or(to.Zone, c.Zone) // a sign-in has moved the device's traits
		if c.WithdrawnAt > 0 && c.WithdrawnAt >= entity.GrantedAt {
			to.Consents, to.OptedOut = false, true
		}
	}
	return &to
}

// IsOtherPerson reports whether a holder's address differs from an entity's on some channel, and agrees on none. Such
// a holder gets no message on a channel for which the guest gave no address.
func IsOtherPerson(entity, holder *session.Contact) (differs bool) {
	for channel, own := range entity.Addresses { // the order does not matter
		held := holder.Addresses[channel]
		shared := slices.ContainsFunc(held, func(a string) bool { return slices.Contains(own, a) })
		if shared || hasReplaced(holder, own, entity.OwnedAt) {
			return false
		}
		differs = differs || len(held) > 0
	}
	return differs
}

// hasReplaced reports whether a user has replaced one of some canonical addresses after an instant.
func hasReplaced(user *session.Contact, addresses []string, after int64) bool {
	return slices.ContainsFunc(addresses, func(a string) bool { return user.Replaced[address.Digest(a)] > after })
}

// shareAddress reports whether two values of an address trait, which may be lists, have an address in common.
func shareAddress(a, b any, region string) bool {
	return slices.ContainsFunc(address.Items(a), func(one any) bool {
		canonical := address.Canonical(one, region)
		return slices.ContainsFunc(address.Items(b), func(other any) bool {
			return reflect.DeepEqual(one, other) || (canonical != "" && canonical == address.Canonical(other, region))
		})
	})
}
