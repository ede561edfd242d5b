package rules

import (
	"slices"
	"strconv"
	"strings"
)

// A message to a guest names the guest's id, and so does the unsubscribe that answers it, perhaps days after a
// sign-in has taken that id's history. So the id passes a server's withdrawal on to its last user.
//
// The device may have a new guest by then, with an address of their own. Only the user knows whether that address
// is theirs, so its digest travels with the withdrawal, as a trait that no state stores.

// ForwardedWithdrawals returns a history for each consent that some traits withdraw, to be sent along a link of the
// given instant. Like a page's, such a withdrawal counts as of its ingestion.
func (e *Evaluator) ForwardedWithdrawals(sent map[string]any, linkedAt int64, seq uint64, partition int) (histories []*State) {
	p := position{at: min(linkedAt, e.now), ingested: e.now, seq: seq, part: uint16(partition)}
	for _, c := range e.consents() {
		value, withdraws := c.Withdrawal(sent[c.Name])
		if !withdraws || slices.Contains(e.declined, c.Name) {
			continue
		}
		ts := Traits{{name: c.Name, value: value, position: p, setBy: setBy{mark: pageWithdrawal, neverGranted: !c.Grants(nil)}}}
		for _, channel := range e.set.channels {
			if channel.Consent != c.Name {
				continue
			}
			digest := e.state.Traits.addressDigest(channel.Address)
			if i, listed := ts.search(channel.Address); digest != "" && !listed {
				ts = slices.Insert(ts, i, trait{name: channel.Address, value: digest, position: p, setBy: setBy{mark: sendersAddress}})
			}
		}
		histories = append(histories, &State{known: true, inTransit: true, Traits: ts})
	}
	return histories
}

// addressDigest returns a hash of the trusted value at a path, whatever its case and outer spaces, or "" if it is
// blank or no scalar.
func (ts Traits) addressDigest(path string) string {
	address := valueOf(ts.Trusted(path))
	text, _ := address.asText()
	text = strings.TrimSpace(text)
	if text == "" {
		return ""
	}
	folded := valueOf(strings.ToLower(text))
	return strconv.FormatUint(folded.distinctID(), 16)
}

// meantFor returns the traits of a history that a user joins: none, if they are the withdrawal of somebody with
// another address.
func (ts Traits) meantFor(user Traits) Traits {
	isDigest := func(t trait) bool { return t.mark == sendersAddress }
	if !slices.ContainsFunc(ts, isDigest) {
		return ts
	}
	for _, t := range ts {
		if own := user.addressDigest(t.name); isDigest(t) && own != "" && t.value != any(own) {
			return nil
		}
	}
	return slices.DeleteFunc(slices.Clone(ts), isDigest)
}

// WithdrawsIn reports whether a message's traits withdraw a declared consent.
func (rs *RuleSet) WithdrawsIn(sent map[string]any, consent string) bool {
	c := rs.consents.find(consent)
	return c != nil && c.Withdraws(sent[consent])
}

// SetAt returns the event time of a top-level trait, or 0 if it was never set.
func (ts Traits) SetAt(name string) int64 {
	if i, found := ts.search(name); found {
		return ts[i].at
	}
	return 0
}
