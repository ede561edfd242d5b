package audit

import (
	"slices"

	"github.com/usher-audiences/usher/rules/audience"
	"github.com/usher-audiences/usher/rules/membership"
)

// renames reports whether a message renames a key that it merges.
func (b *body) renames(key membership.UserKey) bool {
	return b.call == audience.Alias && !b.public && b.previousID == string(key)
}

// rename takes the link of an alias call, and reports whether the key is a user id that it renames.
func (k *keyAudit) rename(l link) bool {
	if !l.rename || l.at < k.aliasAt {
		return false
	}
	k.renamedTo, k.aliasAt = l.to, l.at
	return k.userID != ""
}

// linkedUntil is the instant of the latest link.
func (k *keyAudit) linkedUntil() int64 {
	if len(k.links) == 0 {
		return 0
	}
	return k.links[len(k.links)-1].at
}

// forward has a renamed key send itself a link until an instant. It does so when data of event time o reaches
// it as a user, and no link covers o, whether stored or in transit.
func (k *keyAudit) forward(o, until int64) []transfer {
	covers := func(g transfer) bool { return g.from == k.key && g.at >= o }
	if k.renamedTo == "" || k.backfill || o <= k.linkedUntil() || k.wait != nil && slices.ContainsFunc(k.wait.awaited, covers) {
		return nil
	}
	k.await(k.key, until)
	return []transfer{{from: k.key, to: k.key, link: &link{to: k.renamedTo, at: until}, sentAt: k.now}}
}

// forwarded takes a link that the key sent itself.
func (k *keyAudit) forwarded(g transfer) (out []transfer) {
	k.arrived(k.key, g.link.at)
	if g.link.at > k.linkedUntil() {
		out = k.withhold(k.handOver(*g.link, false, g.unlogged))
		k.applied++ // the next transitions are also caused by the link, not by time
	}
	return append(out, k.takeResponse(k.key, g.link.at)...)
}

// replayLink applies a logged link during a backfill.
func (k *keyAudit) replayLink(n loggedLink) {
	switch {
	case !n.repeated:
		k.applyLink(n.link, false)
	case n.at > k.linkedUntil():
		k.handOver(n.link, false, false)
	}
}
