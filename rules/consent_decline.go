package rules

import (
	"slices"
	"strings"

	"github.com/usher-audiences/usher/internal/base/dotpath"
)

// A checkout form sends a guest's address together with an unticked box. If that id never had the grant, no message
// went to it, so the value cannot be an unsubscribe. It only declines the consent for the guest, and says nothing about
// an account on the same device. The caller remembers the id's grants, because a merge takes its traits.

// GrantedTraits returns the names of the traits that are or have replaced a grant, among a key's stored traits and
// those of a trusted message. An undeclared trait of the message counts by the default values, because it may be
// declared later.
func (rs *RuleSet) GrantedTraits(stored Traits, sent map[string]any) (names []string) {
	for _, c := range rs.consents {
		status := rs.ConsentStatus(stored, c.Name)
		if !c.Grants(nil) && (status.Granted || status.OptedOut) {
			names = append(names, c.Name)
		}
	}
	for name, value := range sent { // sorted below
		c := rs.consents.find(name)
		if c == nil {
			c = &defaultConsent
		}
		if c.Grants(value) {
			names = append(names, name)
		}
	}
	slices.Sort(names)
	return names
}

// Decline precedes the merge of the traits that a server has sent for an anonymous id. For the rest of the step, the
// withdrawals that only decline a consent are marked, and reach no user. held reports whether the id ever had a grant.
func (e *Evaluator) Decline(sent map[string]any, held func(consent string) bool) {
	if e.scope == 0 {
		e.declined = append(e.declined, e.set.Declined(sent, held)...)
	}
}

// Declined returns the consents that a server's traits for an anonymous id only decline.
func (rs *RuleSet) Declined(sent map[string]any, held func(consent string) bool) (names []string) {
	hasAddress := slices.ContainsFunc(rs.channels, func(c Channel) bool {
		return isAddress(sent[c.Address]) || isAddress(dotpath.Nested(sent, c.Address))
	})
	if !hasAddress {
		return nil
	}
	for _, c := range rs.consents {
		if rs.mayDecline(c, sent[c.Name]) && !held(c.Name) {
			names = append(names, c.Name)
		}
	}
	return names
}

// DeclineStored is [Evaluator.Decline] for what a guest who was never merged has stored before evaluation 20.
func (e *Evaluator) DeclineStored() {
	ts := slices.Clone(e.state.Traits)
	for _, c := range e.consents() {
		i, found := ts.search(c.Name)
		if !found || !ts[i].neverGranted || !ts[i].fromServer() || !e.set.mayDecline(c, ts[i].value) {
			continue
		}
		sameMessage := slices.DeleteFunc(slices.Clone(ts), func(t trait) bool { return t.position != ts[i].position })
		ts[i].declined = slices.ContainsFunc(e.set.channels, func(channel Channel) bool {
			return isAddress(sameMessage.Trusted(channel.Address))
		})
	}
	e.state.Traits = ts
}

// mayDecline reports whether a value withdraws a consent without whose explicit grant a channel sends nothing.
func (rs *RuleSet) mayDecline(c Consent, value any) bool {
	needed := slices.ContainsFunc(rs.channels, func(channel Channel) bool { return channel.Consent == c.Name })
	return needed && c.Withdraws(value) && !c.Grants(nil)
}

// withdrawsForUser reports whether a guest's traits have a withdrawal that a merge would give to the user.
func (ts Traits) withdrawsForUser(c *Consent) bool {
	i, found := ts.search(c.Name)
	return found && c.Withdraws(ts[i].value) && !ts[i].declined
}

// isAddress reports whether a decoded JSON value is a scalar that is not blank, or a list with one.
func isAddress(x any) bool {
	if items, isList := x.([]any); isList {
		return slices.ContainsFunc(items, isAddress)
	}
	v := valueOf(x)
	text, _ := v.asText()
	return strings.TrimSpace(text) != ""
}

// withoutDeclined returns a guest's traits without the consents that they have declined. If the user has granted one,
// they also keep their own address for it: otherwise their messages would go to the person who declined them.
func (e *Evaluator) withoutDeclined(guest, user Traits) Traits {
	var dropped []string
	for _, c := range e.consents() {
		i, found := guest.search(c.Name)
		if !found || !guest[i].declined || !c.Withdraws(guest[i].value) || c.Grants(nil) {
			continue
		}
		dropped = append(dropped, c.Name)
		if !e.set.ConsentStatus(user, c.Name).Granted {
			continue
		}
		for _, channel := range e.set.channels {
			if channel.Consent == c.Name && isAddress(user.Trusted(channel.Address)) {
				root, _, _ := strings.Cut(channel.Address, ".")
				dropped = append(dropped, channel.Address, root)
			}
		}
	}
	if len(dropped) == 0 {
		return guest
	}
	return slices.DeleteFunc(slices.Clone(guest), func(t trait) bool { return slices.Contains(dropped, t.name) })
}
