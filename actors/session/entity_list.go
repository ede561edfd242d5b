package session

import (
	"slices"

	"github.com/usher-audiences/usher/rules"
	"github.com/usher-audiences/usher/rules/membership"
)

// A user lists the entities that they may own, so that their erasure reaches those.

// expiryOf returns when an entity expires if this input is its last.
func (st *step) expiryOf(entity membership.UserKey, transient bool) int64 {
	retention := st.s.set.ForgetAnonymous()
	if retention == 0 || !transient || st.s.set.Outlasts(entity) {
		retention = st.s.retention
	}
	if retention == 0 {
		return membership.Never
	}
	return st.in.At + int64(max(retention, st.s.set.LongestWindow(entity)))
}

// listWritten lists an owned entity that an event can claim, or renews its entry, and returns the writers under which
// the key lists it. The first write decides to which user of a shared device the entity belongs.
//
// An expired entry stays listed, but only an event that can claim starts it again. Otherwise a server's report that Bob
// saw Ann's old order would count as the first write, and the order would be erased with Bob, not its next creator.
func (st *step) listWritten(c *rules.Copy, e *rules.Event, eventTime int64) (writers []uint64) {
	entry := rules.OwnedKey{Key: c.Key, Writer: hashID(string(st.s.key)), At: eventTime, Untrusted: e.Public && !e.Verified}
	entry.Until = st.expiryOf(c.Key, e.Public && e.UserID == "")
	owned := st.s.owning().owned
	i := indexOwned(owned, entry)
	current := i >= 0 && owned[i].Until > st.in.At
	if current {
		entry.At, entry.Forwarded = owned[i].At, owned[i].Forwarded
	}
	// Any page's event of an earlier creator can claim a vacant entity: see admitDeclared.
	renewsExpired := i >= 0 && (e.Public || !st.s.set.Level().RelistsOnlyByClaim())
	lists := current || renewsExpired || rules.Creates(c.Entity, e)
	if lists {
		st.list(entry)
	}
	for _, o := range st.s.owning().owned {
		leftExpired := !lists && o.Writer == entry.Writer // omitting it makes a claim notify this key
		if o.Key == c.Key && !leftExpired {
			writers = append(writers, o.Writer)
		}
	}
	return writers
}

func indexOwned(owned []rules.OwnedKey, entry rules.OwnedKey) int {
	return slices.IndexFunc(owned, func(o rules.OwnedKey) bool { return o.Key == entry.Key && o.Writer == entry.Writer })
}

// list adds an owned key to the user's list or renews it. A full list drops an entry that has expired or that
// another user lists too, or else its oldest. An untrusted entry never displaces a trusted one, so that a stranger
// cannot empty the list.
func (st *step) list(entry rules.OwnedKey) {
	o := st.s.owning()
	drop := indexOwned(o.owned, entry)
	switch {
	case drop >= 0:
		entry.Until, entry.Untrusted = max(entry.Until, o.owned[drop].Until), entry.Untrusted && o.owned[drop].Untrusted
	case len(o.owned) == rules.OwnedMax:
		drop = slices.IndexFunc(o.owned, func(old rules.OwnedKey) bool { return old.Forwarded || old.Until <= st.in.At })
		if drop < 0 {
			drop = slices.IndexFunc(o.owned, func(old rules.OwnedKey) bool { return old.Untrusted })
		}
		if drop < 0 && entry.Untrusted {
			return
		}
		drop = max(drop, 0)
	}
	if drop < 0 {
		o.owned = append(slices.Clip(o.owned), entry)
	} else {
		o.owned = slices.Concat(o.owned[:drop], o.owned[drop+1:], []rules.OwnedKey{entry})
	}
	st.s.ownership = &o
}

// forwardOwned sends the owned keys that one of the key's links covers to that link's user, by the route that
// history takes (rule 17). The key keeps them too, because that user may be erased before they arrive.
func (st *step) forwardOwned() {
	s, in := st.s, &st.in
	if s.ownership == nil || len(s.links().known) == 0 || in.Kind == rules.TickInput || in.Kind == rules.RulesInput {
		return
	}
	var incoming route
	if t := in.Transfer; in.Kind == rules.TransferInput && t.Kind == rules.OwnedTransfer {
		incoming = route{t.Link.Rank, append(slices.Clip(t.Passed), t.From)}
	}
	o := *s.ownership
	o.owned = slices.Clone(o.owned)
	var transfers []*rules.Transfer
	for i, entry := range o.owned {
		l, outgoing, covered := s.linked.follow(s.key, entry.At, incoming)
		if !covered || entry.Forwarded {
			continue
		}
		at := slices.IndexFunc(transfers, func(t *rules.Transfer) bool { return t.Link == l })
		if at < 0 {
			at = len(transfers)
			transfers = append(transfers, &rules.Transfer{Kind: rules.OwnedTransfer, To: l.User, From: s.key, Link: l, Passed: outgoing.passed[:len(outgoing.passed)-1]})
		}
		transfers[at].Owned, o.owned[i].Forwarded = append(transfers[at].Owned, entry), true
	}
	for _, t := range transfers {
		s.ownership = &o
		st.send(t)
	}
}

// joinOwned adds the owned keys of a merged id or an import to the user's list.
func (st *step) joinOwned(t *rules.Transfer) {
	if st.s.inBackfill {
		return
	}
	if t.Link.User != "" { // otherwise an import names an anonymous owner
		st.s.dropPublicLinks()
		st.s.recordIDs(string(st.s.key), "")
		st.forwardRenamed(t.Link.At, t.Link.At)
	}
	for _, entry := range t.Owned {
		entry.At = t.Link.At
		st.list(entry)
	}
}

// listedUntil returns when the last of the user's owned entities expires, or 0. The user must not expire first.
func (s *Session) listedUntil() (until int64) {
	for _, entry := range s.owning().owned {
		until = max(until, entry.Until)
	}
	return until
}

// ownedKeys returns the distinct keys on the user's list, sorted.
func (s *Session) ownedKeys() (keys []membership.UserKey) {
	for _, entry := range s.owning().owned {
		keys = append(keys, entry.Key)
	}
	slices.Sort(keys)
	return slices.Compact(keys)
}
