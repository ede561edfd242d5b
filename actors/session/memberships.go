package session

import (
	"cmp"
	"slices"

	"github.com/usher-audiences/usher/rules"
	"github.com/usher-audiences/usher/rules/membership"
)

// Memberships returns an entry transition for each of the user's memberships, for repairing membership
// records. The entries have no position, cause or reasons. The result is sorted by audience, and never nil.
func (s *Session) Memberships() []membership.Transition {
	held := rules.Memberships(&s.state, s.set)
	out := make([]membership.Transition, 0, len(held))
	for _, m := range held {
		out = append(out, membership.Transition{
			Kind: membership.Entered, Audience: m.Audience, Version: m.Version, Shadow: m.Shadow,
			Key: s.key, UserID: s.userID, AnonymousID: s.anonymousID, ExpiresAt: membership.Never,
		})
	}
	slices.SortFunc(out, func(a, b membership.Transition) int { return cmp.Compare(a.Audience, b.Audience) })
	return out
}

// DelayedEntries returns the audiences that the key is waiting to enter because definitions changed.
func (s *Session) DelayedEntries() []membership.AudienceKey {
	return rules.DelayedEntries(&s.state, s.set)
}
