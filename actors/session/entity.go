package session

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/usher-audiences/usher/internal/wire/address"
	"github.com/usher-audiences/usher/rules"
	"github.com/usher-audiences/usher/rules/audience"
	"github.com/usher-audiences/usher/rules/membership"
)

// An entity, such as an account or an order, is a key with a declared prefix. The step of a user's event sends
// it a copy, which counts there like an event of its own (rule 28). An entity merges and copies nothing, and
// its ids are those of its owner, if it has one.

// Entity returns the declaration of the key's entity, or nil if the key is a user.
func (s *Session) Entity() *audience.Entity { return s.set.EntityOf(s.key) }

// admitScoped keeps users and entities apart. It removes the ids of a message to an entity, and the ids of a
// user's message that name an entity. The original event or update is not modified.
func (st *step) admitScoped() *membership.Rejection {
	scopes, in := st.s.set.Scopes(), &st.in
	if len(scopes) == 0 {
		return nil
	}
	entity, public := scopes.Of(st.s.key), false
	switch {
	case in.Kind == rules.EventInput && entity == "":
		st.dropReservedIDs(scopes)
	case in.Kind == rules.EventInput:
		e := *in.Event
		e.UserID, e.AnonymousID, e.PreviousID = "", "", ""
		in.Event, public = &e, e.Public
	case in.Kind == rules.TraitsInput && entity != "":
		u := *in.Traits
		u.UserID, u.AnonymousID = "", ""
		in.Traits, public = &u, u.Public
	}
	if in.Kind == rules.EventInput || in.Kind == rules.TraitsInput {
		st.s.setTransient(false)
	}
	if public {
		return &membership.Rejection{Reason: membership.ReasonReservedKey, Detail: fmt.Sprintf(
			"the key %q belongs to the entity %s: a public write key cannot send as one", st.s.key, entity)}
	}
	return nil
}

// dropReservedIDs removes an event's secondary ids that name entities, and refuses their merge.
func (st *step) dropReservedIDs(scopes membership.Scopes) {
	reserved := func(id string) bool { return scopes.Of(membership.UserKey(id)) != "" }
	if !reserved(st.in.Event.AnonymousID) && !reserved(st.in.Event.PreviousID) {
		return
	}
	e := *st.in.Event
	merged, _ := Config{LinkCalls: st.s.linkCalls}.SignsIn(&e)
	for _, id := range [...]*string{&e.AnonymousID, &e.PreviousID} {
		if !reserved(*id) {
			continue
		}
		if key := membership.UserKey(*id); slices.Contains(merged, key) {
			st.refuse(membership.ReasonSignIn, "the id %q belongs to the entity %s: it is not merged", key, scopes.Of(key))
		}
		*id = ""
	}
	st.in.Event = &e
}

// refuse reports a part of the input that is not applied, unless another part is already reported.
func (st *step) refuse(reason, format string, args ...any) {
	st.refused = cmp.Or(st.refused, &membership.Rejection{Reason: reason, Detail: fmt.Sprintf(format, args...)})
}

// sendCopies sends an event that has counted to its entities. A backfill sends none, because the entities'
// logs hold the originals' copies.
func (st *step) sendCopies(e *rules.Event) {
	s := st.s
	if s.inBackfill || len(s.set.Scopes()) == 0 {
		return
	}
	eventTime := min(e.Timestamp, st.in.At)
	copies := s.set.Copies(e, eventTime)
	for i := range copies {
		switch c := &copies[i]; {
		case c.Rejection != nil:
			st.refused = cmp.Or(st.refused, c.Rejection)
		case c.Key == "":
			st.uncopied++
		default:
			t := rules.NewCopy(c, e, eventTime)
			t.Ingested = st.in.At
			if c.Entity.Owned {
				t.Counted = st.listWritten(c, e, eventTime)
				t.Contact = st.guestContact(c, e, eventTime)
			}
			st.send(t)
		}
	}
}

// routeTransfer applies a transfer of any kind. One that does not fit the key's scope was sent before an
// entity was declared or deleted, and has no effect.
func (st *step) routeTransfer(t *rules.Transfer) *membership.Rejection {
	switch entity := st.s.Entity(); {
	case address.IsKey(st.s.key):
		return st.applyToAddress(t)
	case t.Kind == rules.ErasureTransfer && t.Link.User != "":
		st.applyHandOver(t)
	case t.Kind == rules.ErasureTransfer:
		st.applyErasure(t, entity)
	case t.Kind == rules.CopyTransfer:
		if entity != nil {
			return st.applyCopy(t, entity)
		}
	case entity != nil:
		if isLink(t) {
			st.respond(linkRef{t.From, t.Link.At})
		}
	case t.Kind == rules.OwnedTransfer:
		st.joinOwned(t)
	case t.Kind == rules.SlotTransfer:
		st.applySlots(t)
	default:
		st.applyTransfer(t)
	}
	return nil
}

// applyCopy counts the copy of a user's event. Its messageId is not checked: the sender has done that, and two
// senders may use the same one.
func (st *step) applyCopy(t *rules.Transfer, entity *audience.Entity) *membership.Rejection {
	s := st.s
	transient := t.Event.Public && !t.SignedIn && t.Ingested > 0 && (!s.state.Known() || s.owning().transient)
	previousOwner := s.owner().Key()
	if declaresOwner(entity) {
		if !st.admitDeclared(t, rules.Creates(entity, t.Event)) {
			return nil
		}
	} else if entity.Owned {
		s.claim(t.Sender, !t.Link.Public)
	}
	if s.owner().Key() != previousOwner {
		st.notifyIfUnaware(t)
	}
	st.keepContact(t)
	s.lastMessageAt = st.in.At
	s.setTransient(transient)
	st.duplicate = st.ev.Deduplicate(t.Event, st.in.Seq, st.in.Partition)
	if st.duplicate {
		return nil
	}
	return st.applyNewEvent(t.Event)
}

func (s *Session) setTransient(transient bool) {
	if s.owning().transient != transient {
		o := s.owning()
		o.transient = transient
		s.ownership = &o
	}
}

// changeScope evaluates a key that a rule change has turned into an entity, or back. Its exits have its old ids,
// and it keeps neither those nor its links.
func (st *step) changeScope() {
	s, before := st.s, len(st.out)
	s.wait = nil
	st.evaluate(st.onMessage(membership.CauseRuleChanged))
	for i := before; i < len(st.out); i++ {
		if t := &st.out[i]; t.Kind == membership.Entered {
			t.UserID, t.AnonymousID = "", ""
		}
	}
	s.userID, s.anonymousID = "", ""
	s.linked = nil
	s.forgetOwnership()
	if s.Entity() == nil {
		s.ownership = &ownership{erasing: s.erasing(), retired: true}
	}
}

// retiredUnder reports whether the key belongs to an entity that is deleted in a rule set, and has had no message
// since. A backfill must not turn its earlier trait updates and events into a user.
func (s *Session) retiredUnder(rs *rules.RuleSet) bool {
	if rs.ScopeOf(s.key) != "" {
		return false
	}
	if s.Entity() != nil {
		return true
	}
	return s.owning().retired && !s.state.Known()
}
