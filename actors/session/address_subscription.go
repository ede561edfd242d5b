package session

import (
	"slices"

	"github.com/usher-audiences/usher/internal/base/dotpath"
	"github.com/usher-audiences/usher/internal/wire/address"
	"github.com/usher-audiences/usher/rules"
	"github.com/usher-audiences/usher/rules/membership"
)

// A sign-in takes a guest's address and grant, and the user need not trust or keep them. An unsubscribe under the
// guest's id would then reach no address. So the id remembers where it was subscribed. Only a server can use that.

// subscription is a consent that a guest had granted at a sign-in, with one of their addresses.
type subscription struct {
	consent   string
	to        membership.UserKey // the address's key
	grantedAt int64
}

// rememberSubscriptions precedes a merge of the key. A guest with an address replaces the device's earlier one.
func (s *Session) rememberSubscriptions() {
	secret := address.Secret(s.set.AddressSecret())
	if secret == nil || !s.remembersGrants() {
		return
	}
	ls, traits := s.links(), s.state.Traits
	var next []subscription
	hasAddress := false
	for _, c := range s.set.Channels() {
		if c.Consent == "" {
			continue
		}
		for _, canonical := range trustedAddresses(traits, c) {
			hasAddress = true
			to := secret.Key(canonical)
			if s.set.ConsentStatus(traits, c.Consent).Granted {
				next = append(next, subscription{consent: c.Consent, to: to, grantedAt: traits.SetAt(c.Consent)})
			} else if i := indexSubscription(ls.subscriptions, c.Consent, to); i >= 0 {
				next = append(next, ls.subscriptions[i])
			}
		}
	}
	if hasAddress {
		ls.subscriptions = next
		s.linked = &ls
	}
}

func indexSubscription(all []subscription, consent string, to membership.UserKey) int {
	return slices.IndexFunc(all, func(one subscription) bool { return one.consent == consent && one.to == to })
}

// endSubscriptions sends a server's withdrawals to the addresses that the key remembers.
func (st *step) endSubscriptions() {
	s := st.s
	if s.linked == nil || len(s.linked.subscriptions) == 0 {
		return
	}
	sent, at := st.serverTraits()
	if len(sent) == 0 {
		return
	}
	ls := s.links()
	ls.subscriptions = nil
	for _, one := range s.linked.subscriptions {
		if at >= one.grantedAt && s.set.WithdrawsIn(sent, one.consent) && !s.hasOtherGuest(sent, one.consent) {
			st.sendOptOut(one.to, one.consent, at)
		} else {
			ls.subscriptions = append(ls.subscriptions, one)
		}
	}
	if at > ls.latest() { // a late withdrawal may precede the grants of other ids, so it is not the last word
		s.linked = &ls
	}
}

// hasOtherGuest reports whether a message, or else the key, has addresses for a consent, of which none is remembered.
func (s *Session) hasOtherGuest(sent map[string]any, consent string) (differs bool) {
	secret := address.Secret(s.set.AddressSecret())
	for _, c := range s.set.Channels() {
		if c.Consent != consent {
			continue
		}
		value := dotpath.Lookup(sent, c.Address)
		if value == nil {
			value = s.state.Traits.Trusted(c.Address)
		}
		for _, canonical := range canonicalAddresses(value, c) {
			if indexSubscription(s.linked.subscriptions, consent, secret.Key(canonical)) >= 0 {
				return false
			}
			differs = true
		}
	}
	return differs
}

func writeSubscriptions(w *rules.SnapshotWriter, all []subscription) {
	w.List(tripleFields * len(all))
	for _, one := range all {
		w.Text(one.consent)
		w.Text(string(one.to))
		w.Int(one.grantedAt)
	}
}

func readSubscriptions(r *rules.SnapshotReader) (all []subscription) {
	for range readTriples(r) {
		all = append(all, subscription{consent: r.Text(), to: membership.UserKey(r.Text()), grantedAt: r.Int()})
	}
	return all
}
