package session

import (
	"slices"

	"github.com/usher-audiences/usher/internal/wire/address"
	"github.com/usher-audiences/usher/rules"
)

// An opt-out and an address may arrive in either order, in one message, or through an identity merge. So a step does
// not look at its input. It compares the user's traits before and after, and needs no state of its own: an address
// gets the opt-out at the step that brings the two together.

// optOutAddressesMax bounds the addresses of a list-valued trait that an opt-out reaches.
const optOutAddressesMax = 16

// sendOptOuts sends the user's opt-outs to the addresses that do not have them yet. before holds the traits from
// before the input. These are the step's last transfers: a replay has no secret and sends none, and must give the
// others the same positions.
func (st *step) sendOptOuts(before rules.Traits) {
	s, after := st.s, st.s.state.Traits
	secret := address.Secret(s.set.AddressSecret())
	unchanged := len(after) == len(before) && (len(after) == 0 || &after[0] == &before[0])
	if secret == nil || unchanged || st.in.Kind == rules.RulesInput || s.Entity() != nil {
		return
	}
	sent := len(st.transfers)
	for _, c := range s.set.Channels() {
		status := s.set.ConsentStatus(after, c.Consent)
		if c.Consent == "" || !status.OptedOut {
			continue
		}
		change := address.Change{OptOuts: map[string]int64{c.Consent: status.At}}
		for _, canonical := range s.newlyOptedOut(c, before) {
			to := secret.Key(canonical)
			payload := s.set.AppendTransfer(nil, change.Transfer(to))
			repeats := func(t rules.EncodedTransfer) bool { return slices.Equal(t.Payload, payload) }
			if !slices.ContainsFunc(st.transfers[sent:], repeats) { // channels may share an address and a consent
				st.transfers = append(st.transfers, rules.EncodedTransfer{To: to, Payload: payload})
			}
		}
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
	items := address.Items(traits.Trusted(c.Address))
	return address.CanonicalAll(items[:min(len(items), optOutAddressesMax)], c.Region)
}
