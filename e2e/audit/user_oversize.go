package audit

import (
	"slices"
	"strings"

	"github.com/usher-audiences/usher/rules/membership"
)

// Of a message that is too large, only the withdrawals and addresses count. The auditor models the limit of a message,
// but neither that of a user's traits nor the pruning of a large trait that holds an address.

// oversized returns a trait update or an identify call as an update that is too large.
func (b *body) oversized() *body {
	if b.update {
		b.tooLarge, b.verified = true, false
		return b
	}
	update := &body{
		key: b.key, userID: b.userID, anonymousID: b.anonymousID, timestamp: b.timestamp, traits: b.traits,
		public: b.public, verified: b.verified, update: true, tooLarge: true,
	}
	if b.retryID != "" {
		update.retryID = "too large: " + b.retryID
	}
	return update
}

// endsGrant reports whether an entry that sets the trait withdraws the consent, or may replace a grant by another value.
func (d *declaration) endsGrant(e *entry) bool {
	return d.withdraws(e) || (e.trusted() && !d.grants(e))
}

// keepWithdrawals removes the other traits from an update that is too large, or rejects it if it withdraws nothing.
func (tl *timeline) keepWithdrawals(b *body, seq uint64) error {
	active := tl.ruleSets[len(tl.ruleSets)-1]
	kept, withdraws := make(map[string]any), false
	for name, value := range b.traits {
		holdsAddress := slices.ContainsFunc(tl.cfg.Channels[active.revision], func(c Channel) bool {
			return strings.HasPrefix(c.Address+".", name+".")
		})
		if d := active.consents.of(name); d != nil && d.endsGrant(&entry{body: b}) {
			kept[name], withdraws = value, true
		} else if holdsAddress {
			kept[name] = value
		}
	}
	if !withdraws || tl.scopeOf(b.key, seq) != "" {
		return rejection(membership.ReasonTooLarge)
	}
	b.traits = kept
	return nil
}
