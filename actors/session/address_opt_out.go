package session

import (
	"slices"

	"github.com/usher-audiences/usher/internal/wire/address"
	"github.com/usher-audiences/usher/rules"
	"github.com/usher-audiences/usher/rules/membership"
)

// An opt-out and an address may arrive in either order, in one message, or through an identity merge. So a step does
// not look at its input. It compares the user's traits before and after, and needs no state of its own: an address
// gets the opt-out at the step that brings the two together.

// optOutAddressesMax bounds the addresses of a list-valued trait that an opt-out reaches.
const optOutAddressesMax = 16

// updateAddresses ends a step. before holds the traits from before the input. Its transfers are the step's last: a
// replay has no secret and sends none, and must give the others the same positions.
func (st *step) updateAddresses(before rules.Traits, hadMerges bool) {
	s, after := st.s, st.s.state.Traits
	if len(s.set.Channels()) == 0 || s.set.AddressSecret() == nil || st.in.Kind == rules.RulesInput || s.Entity() != nil {
		return
	}
	unchanged := len(after) == len(before) && (len(after) == 0 || &after[0] == &before[0])
	if !unchanged {
		st.sendOptOuts(before)
	}
	if !unchanged || s.hasMerges() != hadMerges {
		st.followAddresses(before, hadMerges)
	}
	st.endSubscriptions()
}

// sendOptOuts sends the user's opt-outs to the addresses that do not have them yet.
func (st *step) sendOptOuts(before rules.Traits) {
	s := st.s
	secret := address.Secret(s.set.AddressSecret())
	for _, c := range s.set.Channels() {
		status := s.set.ConsentStatus(s.state.Traits, c.Consent)
		if c.Consent == "" || !status.OptedOut {
			continue
		}
		for _, canonical := range s.newlyOptedOut(c, before) {
			st.sendOptOut(secret.Key(canonical), c.Consent, status.At)
		}
	}
}

func (st *step) sendOptOut(to membership.UserKey, consent string, at int64) {
	change := address.Change{OptOuts: map[string]int64{consent: at}}
	payload := st.s.set.AppendTransfer(nil, change.Transfer(to))
	repeats := func(t rules.EncodedTransfer) bool { return slices.Equal(t.Payload, payload) }
	if !slices.ContainsFunc(st.transfers, repeats) { // channels may share an address and a consent
		st.transfers = append(st.transfers, rules.EncodedTransfer{To: to, Payload: payload})
	}
}

// newlyOptedOut returns the addresses on a channel that the user's opt-out reaches with this step.
func (s *Session) newlyOptedOut(c rules.Channel, before rules.Traits) []string {
	had, has := trustedAddresses(before, c), trustedAddresses(s.state.Traits, c)
	added := slices.DeleteFunc(has, func(a string) bool { return slices.Contains(had, a) })
	switch {
	case s.userID == "" && len(had) > 0 && len(added) > 0:
		return nil // another person may be using the guest's device
	case s.set.ConsentStatus(before, c.Consent).OptedOut:
		return added
	}
	return append(had, added...)
}

func trustedAddresses(traits rules.Traits, c rules.Channel) []string {
	return canonicalAddresses(traits.Trusted(c.Address), c)
}

func canonicalAddresses(value any, c rules.Channel) []string {
	items := address.Items(value)
	return address.CanonicalAll(items[:min(len(items), optOutAddressesMax)], c.Region)
}
