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
	slots []rules.Slot     // of a user: the messages that count towards the limits of channels

	// The other fields are an entity's. Its owner's ids are those of the header.
	since   int64    // event time of the owner's claim
	trusted bool     // a server or a verified visitor made the claim
	owners  []uint64 // hashes of the keys that are or were its owner, whose ids its transitions may hold
	erasing bool     // an owner was erased
	retired bool     // the entity's declaration was deleted

	ingested  int64   // when the owner's log received a claim under created_by; 0 for any other
	wrote     []int64 // the event times of an untrusted owner's latest events under created_by
	transient bool    // only anonymous visitors have written to it, with public keys

	contact rules.Traits // see keepContact
}

// wroteMax bounds the events that can be retracted.
const wroteMax = 1024

// keyMax bounds a key, in bytes.
const keyMax = 256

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

func declaresOwner(e *audience.Entity) bool { return e != nil && len(e.CreatedBy) > 0 }

// isEmptyOwnedEntity reports whether the key is an owned entity that has expired, or whose created_by has ignored all
// its events. A backfill gives no owner, so it must not create such an entity: no erasure would reach it.
func (s *Session) isEmptyOwnedEntity() bool {
	entity := s.Entity()
	return entity != nil && entity.Owned && !s.state.Known()
}

// admitDeclared applies the claim of a copy to an entity with created_by, and reports whether the copy counts. Here a
// verified visitor is a page like any other: the token says who sends, but not whose the entity is.
func (st *step) admitDeclared(t *rules.Transfer, creates bool) bool {
	s, o := st.s, st.s.owning()
	fromServer := !t.Event.Public
	moreTrusted := fromServer && !o.trusted
	earlierWithSameTrust := fromServer == o.trusted && t.Ingested < o.ingested
	outranks := creates && (moreTrusted || earlierWithSameTrust)
	created := !fromServer && len(t.Counted) > 0 // with an event that is in transit, or precedes a backfill
	switch {
	case s.sentByOwner(t):
		if creates && fromServer {
			s.claim(t.Sender, true)
		}
	case len(o.owners) == 0 && (creates || created), outranks:
		st.replaceOwner(t)
	default:
		return fromServer || t.Ingested == 0
	}
	next := s.owning()
	next.ingested = o.ingested
	if len(o.owners) == 0 || outranks {
		next.ingested = t.Ingested
	}
	if !fromServer && !next.trusted {
		kept := next.wrote[max(0, len(next.wrote)-wroteMax+1):]
		next.wrote = append(slices.Clip(kept), min(t.Link.At, st.in.At))
	}
	s.ownership = &next
	return true
}

// sentByOwner reports whether a copy is from the owner's user id or device, or from a user into whom the owner was merged.
func (s *Session) sentByOwner(t *rules.Transfer) bool {
	same := t.Sender.AnonymousID != "" && t.Sender.AnonymousID == s.anonymousID
	if t.Sender.UserID != "" && (s.userID != "" || t.Event.Public) { // the device may be shared
		same = t.Sender.UserID == s.userID
	}
	return same || slices.ContainsFunc(t.Counted, s.isOwner)
}

func (s *Session) isOwner(writer uint64) bool { return slices.Contains(s.owning().owners, writer) }

// replaceOwner makes a copy's sender the only owner, and retracts what an untrusted predecessor wrote.
func (st *step) replaceOwner(t *rules.Transfer) {
	s, o := st.s, st.s.owning()
	s.userID, s.anonymousID = "", ""
	s.recordIDs(t.Sender.UserID, t.Sender.AnonymousID)
	owners := slices.Compact(append(slices.Clone(t.Counted), WriterHash(t.Sender.Key())))
	s.ownership = &ownership{since: t.Sender.At, trusted: !t.Event.Public, owners: owners, erasing: o.erasing}
	if !o.trusted && len(o.wrote) > 0 {
		st.ev.Retract(o.wrote)
		st.evaluate(st.onMessage(membership.CauseEvent))
	}
}

// hasOtherOwner reports whether a backfill has counted a stranger's events, because the owner's claim precedes its span.
func (s *Session) hasOtherOwner(rs *rules.RuleSet, b *rules.Backfill) bool {
	stranger := func(writer uint64) bool { return !s.isOwner(writer) && writer != hashID(s.anonymousID) }
	return declaresOwner(rs.EntityOf(s.key)) && len(s.owning().owners) > 0 && slices.ContainsFunc(b.Claimants, stranger)
}

// owner returns an entity's owner, or the zero value.
func (s *Session) owner() rules.Owner {
	if o := s.owning(); len(o.owners) > 0 {
		return rules.Owner{UserID: s.userID, AnonymousID: s.anonymousID, At: o.since}
	}
	return rules.Owner{}
}

// claimImported gives an owned entity the owner that an import or a sync names, and has that user list it.
func (st *step) claimImported(owner *rules.Owner) {
	s := st.s
	if entity := s.Entity(); owner == nil || entity == nil || !entity.Owned || s.inBackfill || s.set.ScopeOf(owner.Key()) != "" {
		return
	}
	if key := owner.Key(); len(key) > keyMax || s.set.Placeholders().Has(string(key)) {
		st.refuse(membership.ReasonEntityID, "the owner %q is no user id", audience.ClipWord(string(key)))
		return
	}
	claim := *owner
	claim.At = min(claim.At, st.in.At)
	if o := s.owning(); declaresOwner(s.Entity()) && !o.trusted && claim.Key() != "" && claim.Key() != s.owner().Key() {
		s.ownership = &ownership{erasing: o.erasing} // the page's events stay, since they may be the entity's only ones
		s.userID, s.anonymousID = "", ""
	}
	s.claim(claim, true)
	if claim.Key() != "" {
		st.send(st.ownerNotice(claim))
	}
}

// notifyIfUnaware follows a copy's claim, in case its sender did not expect that. For example, a clerk's Order Paid is
// in transit while created_by is removed. The clerk has not listed the order, so the clerk's erasure would miss it.
func (st *step) notifyIfUnaware(t *rules.Transfer) {
	s := st.s
	if s.inBackfill || !s.set.Level().NotifiesUnawareOwners() || slices.Contains(t.Counted, WriterHash(t.Sender.Key())) {
		return
	}
	notice := st.ownerNotice(t.Sender)
	entry := &notice.Owned[0]
	entry.Untrusted = t.Link.Public
	entry.Until = st.expiryOf(s.key, t.Event.Public && !t.SignedIn)
	st.send(notice)
}

// ownerNotice returns the transfer that has an owner list the entity.
func (st *step) ownerNotice(owner rules.Owner) *rules.Transfer {
	entry := rules.OwnedKey{Key: st.s.key, Writer: WriterHash(owner.Key()), Until: st.expiryOf(st.s.key, false)}
	link := rules.Link{User: membership.UserKey(owner.UserID), At: owner.At}
	return &rules.Transfer{Kind: rules.OwnedTransfer, To: owner.Key(), Link: link, Owned: []rules.OwnedKey{entry}}
}

// applyErasure marks an entity for erasure if the erased user is or was its owner. An entity that has expired or
// whose declaration is deleted has no owner any more, but its stored transitions may name one.
func (st *step) applyErasure(t *rules.Transfer, entity *audience.Entity) {
	s, o := st.s, st.s.owning()
	wrote := func(owner uint64) bool { return slices.Contains(t.Counted, owner) }
	declaredOwned := entity != nil && entity.Owned
	vacant := len(o.owners) == 0 && s.userID == "" && (!s.state.Known() || declaredOwned)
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

// WriterHash returns the hash by which [rules.OwnedKey] names a key.
func WriterHash(key membership.UserKey) uint64 { return hashID(string(key)) }

// DecodeOwnership returns the owned keys in a user's snapshot, or the owner in an entity's. It needs no rule set,
// and reads only the start of the snapshot.
func DecodeOwnership(state []byte) (owned []rules.OwnedKey, owner rules.Owner, err error) {
	var s Session
	r := rules.NewSnapshotReader(state)
	s.readHead(r)
	return s.owning().owned, s.owner(), r.Err()
}

// The number of stored fields, now and in evaluation 17.
const ownershipFields, ownershipFields17 = 9, 6

func (o *ownership) write(w *rules.SnapshotWriter) {
	optional := min(len(o.slots), 1) // last fields, which are the slots and the contact
	if len(o.contact) > 0 {
		optional = 2
	}
	w.List(ownershipFields + optional)
	rules.WriteOwned(w, o.owned)
	w.Int(o.since)
	w.Bool(o.trusted)
	w.Bool(o.erasing)
	w.Bool(o.retired)
	w.List(len(o.owners))
	for _, hash := range o.owners {
		w.Uint(hash)
	}
	w.Int(o.ingested)
	w.Bool(o.transient)
	w.List(len(o.wrote))
	for _, at := range o.wrote {
		w.Int(at)
	}
	if optional > 0 {
		rules.WriteSlots(w, o.slots)
	}
	if optional > 1 {
		rules.WriteTraits(w, o.contact)
	}
}

func readOwnership(r *rules.SnapshotReader) *ownership {
	fields := r.List()
	o := &ownership{owned: rules.ReadOwned(r), since: r.Int(), trusted: r.Bool(), erasing: r.Bool(), retired: r.Bool()}
	for range r.List() {
		o.owners = append(o.owners, r.Uint())
	}
	if fields >= ownershipFields && fields <= ownershipFields+2 {
		o.ingested, o.transient = r.Int(), r.Bool()
		for range r.List() {
			o.wrote = append(o.wrote, r.Int())
		}
	} else if fields != ownershipFields17 {
		r.Fail("an ownership of %d fields", fields)
	}
	if fields > ownershipFields {
		o.slots = rules.ReadSlots(r)
	}
	if fields > ownershipFields+1 {
		o.contact = rules.ReadTraits(r)
	}
	return o
}
