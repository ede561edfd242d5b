package audit

import (
	"github.com/usher-audiences/usher/rules/audience"
	"github.com/usher-audiences/usher/rules/membership"
)

// renames reports whether a message renames a key that it signs in.
func (b *body) renames(key membership.UserKey) bool {
	return b.call == audience.Alias && !b.public && b.previousID == string(key)
}

// rename takes the link of an alias call, and returns until when the key's list goes along it.
func (k *keyAudit) rename(l link) (until int64) {
	if !l.rename || l.at < k.aliasAt {
		return l.at
	}
	if k.renamedTo, k.aliasAt = l.to, l.at; k.userID == "" {
		return l.at
	}
	return max(l.at, k.now)
}

// linkedUntil is the instant of the latest link.
func (k *keyAudit) linkedUntil() int64 {
	if len(k.links) == 0 {
		return 0
	}
	return k.links[len(k.links)-1].at
}

// forward has a renamed key sign in again, because something of an instant reaches it as a user.
func (k *keyAudit) forward(at int64) []gift {
	if k.renamedTo == "" || at <= k.linkedUntil() {
		return nil
	}
	if len(k.list) > 0 {
		k.await(k.key, at)
	}
	gone, _ := k.list.split(k.since, at)
	sure := k.matters(gone)
	l := link{to: k.renamedTo, at: at}
	gifts := k.handOver(l, at, false)
	if len(gifts) > 0 && !sure {
		gifts[0].slight = true
		k.doubtAll()
	}
	return append(gifts, gift{from: k.key, to: k.key, link: &l, given: k.now}) // for backfills
}

// rehear has a backfill take what stood in the key's log besides its own messages.
func (k *keyAudit) rehear(n signedIn) {
	switch {
	case n.past:
		k.forward(n.at)
	case !n.repeated:
		k.signIn(n.link, false)
	case n.at > k.linkedUntil():
		k.handOver(n.link, n.at, false)
	}
}
