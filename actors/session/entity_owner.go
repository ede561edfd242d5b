package session

import (
	"slices"

	"github.com/usher-audiences/usher/rules"
	"github.com/usher-audiences/usher/rules/audience"
	"github.com/usher-audiences/usher/rules/membership"
)

// ownership links users and their owned entities, so that a user's erasure reaches those (rule 29). A stored
// value is never modified, so that a step can roll back.
type ownership struct {
	owned []rules.OwnedKey // of a user, by the time of the last write

	// The other fields are an entity's. Its owner's ids are those of the header.
	since   int64    // event time of the owner's claim
	trusted bool     // a server or a verified visitor made the claim
	owners  []uint64 // hashes of the keys that are or were its owner, whose ids its transitions may hold
	erasing bool     // an owner was erased
	retired bool     // the entity's declaration was deleted
}

// erasureRetry is how often an entity whose owner was erased requests its own erasure, in milliseconds.
const erasureRetry = 10_000

// owning returns the key's ownership, or the zero value if it has none.
func (s *Session) owning() ownership {
	if s.ownership == nil {
		return ownership{}
	}
	return *s.ownership
}

// claim lets the sender of an event become an owned entity's owner. The first user id wins, and until then the
// first anonymous id. Anyone can send any id with a public key, so such a claim yields to a trusted one, and
// replaces a trusted one only if it knows its anonymous id.
func (s *Session) claim(sender rules.Owner, trusted bool) {
	o := s.owning()
	sameUser := sender.UserID != "" && sender.UserID == s.userID
	sameDevice := sender.AnonymousID != "" && sender.AnonymousID == s.anonymousID
	switch {
	case sender.Key() == "":
		return
	case sameUser, sameDevice && sender.UserID == "":
		if trusted && !o.trusted && (sameUser || s.userID == "") {
			confirmed := o // escapes, so it is declared only here
			confirmed.trusted, s.ownership = true, &confirmed
		}
		return
	case len(o.owners) == 0, trusted && !o.trusted:
	case s.userID == "" && sender.UserID != "" && (sameDevice || trusted == o.trusted):
	default:
		return
	}
	s.userID, s.anonymousID = "", ""
	s.recordIDs(sender.UserID, sender.AnonymousID)
	s.ownership = &ownership{since: sender.At, trusted: trusted, owners: append(slices.Clip(o.owners), hashID(string(sender.Key()))), erasing: o.erasing}
}

// claimImported gives an owned entity the owner that an import names, and has that user list it.
func (st *step) claimImported(owner *rules.Owner) {
	s := st.s
	if entity := s.Entity(); owner == nil || entity == nil || !entity.Owned || s.inBackfill || s.set.ScopeOf(owner.Key()) != "" {
		return
	}
	claim := *owner
	claim.At = min(claim.At, st.in.At)
	if s.claim(claim, true); claim.Key() != "" {
		entry := rules.OwnedKey{Key: s.key, Writer: hashID(string(claim.Key())), Until: st.expiryOf(s.key)}
		link := rules.Link{User: membership.UserKey(claim.UserID), At: claim.At}
		st.send(&rules.Transfer{Kind: rules.OwnedTransfer, To: claim.Key(), Link: link, Owned: []rules.OwnedKey{entry}})
	}
}

// expiryOf returns when an entity expires if this input is its last.
func (st *step) expiryOf(entity membership.UserKey) int64 {
	retention := st.s.set.ForgetAnonymous()
	if retention == 0 {
		retention = st.s.retention
	}
	if retention == 0 {
		return membership.Never
	}
	return st.in.At + int64(max(retention, st.s.set.LongestWindow(entity)))
}

// listWritten lists an owned entity to which the key writes, and reports whether there was room. The first write
// decides to which user of a shared device the entity belongs.
func (st *step) listWritten(entity membership.UserKey, e *rules.Event, eventTime int64) bool {
	entry := rules.OwnedKey{Key: entity, Writer: hashID(string(st.s.key)), At: eventTime, Until: st.expiryOf(entity), Untrusted: e.Public && !e.Verified}
	owned := st.s.owning().owned
	if i := indexOwned(owned, entry); i >= 0 && owned[i].Until > st.in.At {
		entry.At, entry.Forwarded = owned[i].At, owned[i].Forwarded
	}
	return st.list(entry)
}

func indexOwned(owned []rules.OwnedKey, entry rules.OwnedKey) int {
	return slices.IndexFunc(owned, func(o rules.OwnedKey) bool { return o.Key == entry.Key && o.Writer == entry.Writer })
}

// list adds an owned key to the user's list or renews it, and reports whether there was room. An entry makes
// room if it has expired or another user lists it too. An untrusted one also does for a trusted one, so that a
// stranger cannot fill the list.
func (st *step) list(entry rules.OwnedKey) bool {
	o := st.s.owning()
	drop := indexOwned(o.owned, entry)
	switch {
	case drop >= 0:
		entry.Until, entry.Untrusted = max(entry.Until, o.owned[drop].Until), entry.Untrusted && o.owned[drop].Untrusted
	case len(o.owned) == rules.OwnedMax:
		drop = slices.IndexFunc(o.owned, func(old rules.OwnedKey) bool { return old.Forwarded || old.Until <= st.in.At })
		if drop < 0 && !entry.Untrusted {
			drop = slices.IndexFunc(o.owned, func(old rules.OwnedKey) bool { return old.Untrusted })
		}
		if drop < 0 {
			st.refuse(membership.ReasonOwnedLimit, "%q is left out: the user has reached the limit of %d unexpired owned entities", entry.Key, rules.OwnedMax)
			return false
		}
	}
	if drop < 0 {
		o.owned = append(slices.Clip(o.owned), entry)
	} else {
		o.owned = slices.Concat(o.owned[:drop], o.owned[drop+1:], []rules.OwnedKey{entry})
	}
	st.s.ownership = &o
	return true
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

// applyErasure marks an entity for erasure if the erased user is or was its owner. An entity that has expired or
// whose declaration is deleted has no owner any more, but its stored transitions may name one.
func (st *step) applyErasure(t *rules.Transfer, entity *audience.Entity) {
	s, o := st.s, st.s.owning()
	wrote := func(owner uint64) bool { return slices.Contains(t.Counted, owner) }
	vacant := len(o.owners) == 0 && s.userID == "" && (!s.state.Known() || entity != nil && entity.Owned)
	if vacant || slices.ContainsFunc(o.owners, wrote) {
		o.erasing = true
		s.ownership = &o
	}
}

// erasing reports whether the key waits for its erasure.
func (s *Session) erasing() bool { return s.ownership != nil && s.ownership.erasing }

// withErasureRetry returns the next deadline, given the one that ignores a pending erasure. The deadline repeats
// the request if the partition's owner has lost it.
func (s *Session) withErasureRetry(next int64) int64 {
	if s.erasing() {
		return min(next, s.at+erasureRetry)
	}
	return next
}

// forgetOwnership discards the owner or the owned keys, but not a pending erasure.
func (s *Session) forgetOwnership() {
	if s.erasing() {
		s.ownership = &ownership{erasing: true}
	} else {
		s.ownership = nil
	}
}

// ownedKeys returns the distinct keys on the user's list, sorted.
func (s *Session) ownedKeys() (keys []membership.UserKey) {
	for _, entry := range s.owning().owned {
		keys = append(keys, entry.Key)
	}
	slices.Sort(keys)
	return slices.Compact(keys)
}

// WriterHash returns the hash by which [rules.OwnedKey] names a key.
func WriterHash(key membership.UserKey) uint64 { return hashID(string(key)) }

// DecodeOwnership returns the owned keys in a user's snapshot, or the owner in an entity's. It needs no rule set,
// and reads only the start of the snapshot.
func DecodeOwnership(state []byte) (owned []rules.OwnedKey, owner rules.Owner, err error) {
	var s Session
	r := rules.NewSnapshotReader(state)
	s.readHead(r)
	o := s.owning()
	if len(o.owners) > 0 {
		owner = rules.Owner{UserID: s.userID, AnonymousID: s.anonymousID, At: o.since}
	}
	return o.owned, owner, r.Err()
}

func (o *ownership) write(w *rules.SnapshotWriter) {
	w.List(6)
	rules.WriteOwned(w, o.owned)
	w.Int(o.since)
	w.Bool(o.trusted)
	w.Bool(o.erasing)
	w.Bool(o.retired)
	w.List(len(o.owners))
	for _, hash := range o.owners {
		w.Uint(hash)
	}
}

func readOwnership(r *rules.SnapshotReader) *ownership {
	r.Fields(6)
	o := &ownership{owned: rules.ReadOwned(r), since: r.Int(), trusted: r.Bool(), erasing: r.Bool(), retired: r.Bool()}
	for range r.List() {
		o.owners = append(o.owners, r.Uint())
	}
	return o
}
