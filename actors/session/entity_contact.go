package session

import (
	"slices"

	"github.com/usher-audiences/usher/internal/wire/sharedid"
	"github.com/usher-audiences/usher/rules"
)

// A guest's history, and with it their entities, goes to whoever signs in next on the device. That may be another
// person. So an entity that a server creates for a guest keeps the guest's addresses and consents, where a sender can
// compare them with those of the history's holder. No condition reads them.

// guestContact returns the traits that the copy of an event gives to an owned entity, or nil.
func (st *step) guestContact(c *rules.Copy, e *rules.Event, eventTime int64) rules.Traits {
	s := st.s
	if e.Public || e.UserID != "" || s.userID != "" || sharedid.Is(e.AnonymousID) || !rules.Creates(c.Entity, e) {
		return nil
	}
	owned, firstWrite := s.owning().owned, eventTime
	if i := indexOwned(owned, rules.OwnedKey{Key: c.Key, Writer: WriterHash(s.key)}); i >= 0 {
		firstWrite = min(firstWrite, owned[i].At)
	}
	if firstWrite <= s.links().latest() {
		return nil // the buyer's traits have left at a sign-in, and the present ones may be the next person's
	}
	return s.set.ContactTraits(s.state.Traits)
}

// keepContact stores the first contact that an entity's owner sends. Another owner starts without one.
func (st *step) keepContact(t *rules.Transfer) {
	s, o := st.s, st.s.owning()
	ownedByGuest := s.userID == "" && s.anonymousID == t.Sender.AnonymousID
	if len(t.Contact) > 0 && len(o.contact) == 0 && ownedByGuest && !s.inBackfill {
		next := o // escapes, so it is declared only here
		next.contact, s.ownership = t.Contact, &next
	}
}

// applyHandOver removes a merged id from an entity's owners, so that the id's erasure spares it. If the id is the
// present owner, the user who holds its history takes its place, and lists the entity under their own key.
func (st *step) applyHandOver(t *rules.Transfer) {
	s, o := st.s, st.s.owning()
	leaves := func(writer uint64) bool { return slices.Contains(t.Counted, writer) }
	if !slices.ContainsFunc(o.owners, leaves) {
		return
	}
	o.owners = slices.DeleteFunc(slices.Clone(o.owners), leaves)
	if leaves(WriterHash(s.owner().Key())) {
		owner := rules.Owner{UserID: string(t.Link.User), At: min(t.Link.At, st.in.At)}
		s.userID, s.anonymousID = s.cloneID(owner.UserID), ""
		o.owners = append(o.owners, WriterHash(owner.Key()))
		o.since, o.transient = owner.At, false
		st.send(st.ownerNotice(owner))
	}
	if leaves(hashID(s.anonymousID)) {
		s.anonymousID = ""
	}
	s.ownership = &o
}

// HeldTraits are all the traits in which a key's state can hold a person's address.
type HeldTraits struct {
	User    rules.Traits
	Aside   []rules.Traits // of the guests whom a page has signed in as the user
	Contact rules.Traits   // of the guest for whom a server created the entity
}

// HeldTraits returns the key's traits as of now: none once the state has expired. They are valid until the next step.
func (s *Session) HeldTraits(now int64) HeldTraits {
	s = s.asOf(nil, now)
	if s.expired(max(now, s.at)) {
		return HeldTraits{}
	}
	held := s.heldTraits()
	if s.Entity() != nil {
		held.User = nil
	}
	return held
}

func (s *Session) heldTraits() HeldTraits {
	ls := s.links()
	return HeldTraits{User: s.state.Traits, Aside: ls.aside.traits(), Contact: s.owning().contact}
}

// DecodeHeldTraits returns the traits in a snapshot. It needs no rule set, so User may have an entity's traits.
func DecodeHeldTraits(state []byte) (HeldTraits, error) {
	var s Session
	r := rules.NewSnapshotReader(state)
	s.readHead(r)
	s.state.ReadThroughTraits(r)
	return s.heldTraits(), r.Err()
}

// showHeldTraits adds the traits that no condition reads to a view.
func (s *Session) showHeldTraits(v *View) {
	held := s.heldTraits()
	for _, traits := range held.Aside {
		v.SetAside = append(v.SetAside, traits.Map())
	}
	if len(held.Contact) > 0 {
		v.Contact = held.Contact.Map()
	}
}
