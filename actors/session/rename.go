package session

import (
	"slices"

	"github.com/usher-audiences/usher/rules"
	"github.com/usher-audiences/usher/rules/audience"
	"github.com/usher-audiences/usher/rules/membership"
)

// rename is the latest alias call that concerns a key, by event time. If the key was its
// previousId, whatever reaches the key as a user id from then on belongs to the new id.
// What names it only as an anonymous id does not, so shared devices stay separate people.
//
// A renamed key forwards by repeating its link with a later instant. The ranks of links
// then order forwarded history like any other, also in backfills.
type rename struct {
	to membership.UserKey // empty if the key was the call's userId: it is a current id
	at int64
}

// renames reports whether a call renames one of the keys that it signs in.
func renames(e *rules.Event, key membership.UserKey) bool {
	return e.Call == audience.Alias && !e.Public && string(key) == e.PreviousID
}

// noteAlias ends the key's rename if a later call renames another id to it. So renames
// form no cycle, whatever the order in which calls and links arrive.
func (s *Session) noteAlias(e *rules.Event, others []membership.UserKey, o int64) {
	if o > s.links().rename.at && slices.ContainsFunc(others, func(key membership.UserKey) bool { return renames(e, key) }) {
		ls := s.links() // escapes, so it is declared only here
		ls.rename = rename{at: o}
		s.linked = &ls
	}
}

// renamed takes the link of an alias call. It returns until when the key's history is the
// user's: that of a user id includes what arrived between the call and the link.
func (st *step) renamed(l rules.Link) (until int64) {
	ls := st.s.links()
	if l.At < ls.rename.at {
		return l.At
	}
	ls.rename = rename{l.User, l.At}
	if st.s.linked = &ls; st.s.userID == "" {
		return l.At
	}
	return max(l.At, st.in.At)
}

// forward extends the link of a renamed key to an instant. It does so once per instant,
// which bounds the path of a past even if renames of one instant form a cycle.
func (st *step) forward(at int64) {
	s := st.s
	ls := s.links()
	if ls.rename.to == "" || at <= ls.latest() {
		return
	}
	if s.state.Known() { // the user gets two pasts, and must wait for the second
		st.await(linkRef{s.key, at})
	}
	l := rules.Link{User: ls.rename.to, At: at}
	st.handOver(l, at)
	st.transfer(&rules.Transfer{Kind: rules.LinkTransfer, To: s.key, From: s.key, Link: l})
}

// forwarded takes the copy of a repeated link that the key wrote to its own log. It ends
// the wait that forward began, and informs a backfill whose span begins after the alias call.
func (st *step) forwarded(l rules.Link) {
	if st.s.replayed && l.At > st.s.links().latest() {
		st.handOver(l, l.At)
	}
	st.answered(linkRef{st.s.key, l.At})
}

// latest returns the instant of the latest link, 0 if there is none.
func (ls links) latest() int64 {
	if len(ls.known) == 0 {
		return 0
	}
	return ls.known[len(ls.known)-1].At
}
