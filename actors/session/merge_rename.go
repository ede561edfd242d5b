package session

import (
	"slices"

	"github.com/usher-audiences/usher/rules"
	"github.com/usher-audiences/usher/rules/audience"
	"github.com/usher-audiences/usher/rules/membership"
)

// rename is the latest alias call that concerns a key, by event time. If the key was its previousId, later
// messages with the key as their user id belong to the new id. Messages that use it only as an anonymous id
// do not, so that users of a shared device stay separate.
//
// A renamed key forwards by writing a link with a later instant to its own log, and hands over when it reads
// that link. A backfill cannot know of a rename before its span, but it reads the same links in the same
// order, so both give each event to the same user.
type rename struct {
	to membership.UserKey // empty if the key was the call's userId: it is a current id
	at int64
}

// renames reports whether a call renames key, one of the ids that it merges.
func renames(e *rules.Event, key membership.UserKey) bool {
	return e.Call == audience.Alias && !e.Public && string(key) == e.PreviousID
}

// noteAlias ends the key's rename if a later call renames another id to it. So renames
// form no cycle, whatever the order in which calls and links arrive.
func (s *Session) noteAlias(e *rules.Event, others []membership.UserKey, eventTime int64) {
	if eventTime > s.links().rename.at && slices.ContainsFunc(others, func(key membership.UserKey) bool { return renames(e, key) }) {
		ls := s.links() // escapes, so it is declared only here
		ls.rename = rename{at: eventTime}
		s.linked = &ls
	}
}

// recordRename records the link of an alias call, and reports whether it is the key's latest.
func (st *step) recordRename(l rules.Link) bool {
	ls := st.s.links()
	if l.At < ls.rename.at {
		return false
	}
	ls.rename = rename{l.User, l.At}
	st.s.linked = &ls
	return true
}

// forwardRenamed makes a renamed key link itself to its new id up to the instant until, unless a link already
// covers the instant at. Arriving history is forwarded only up to its own link's instant, which bounds its
// path even if renames of one instant form a cycle.
func (st *step) forwardRenamed(at, until int64) {
	s := st.s
	ls := s.links()
	if ls.rename.to == "" || s.inBackfill || at <= ls.latest() {
		return
	}
	pending := func(ref linkRef) bool { return ref.key == s.key && ref.at >= at }
	if s.wait != nil && slices.ContainsFunc(s.wait.awaited, pending) {
		return
	}
	st.await(linkRef{s.key, until})
	st.send(newSelfLink(s.key, rules.Link{User: ls.rename.to, At: until}))
}

// applySelfLink handles a link that the key wrote to its own log.
func (st *step) applySelfLink(l rules.Link) {
	ref := linkRef{st.s.key, l.At}
	st.stopAwaiting(ref)
	if l.At > st.s.links().latest() {
		st.handOver(l, false)
	}
	st.applyResponse(ref)
}

// latest returns the instant of the latest link, 0 if there is none.
func (ls links) latest() int64 {
	if len(ls.known) == 0 {
		return 0
	}
	return ls.known[len(ls.known)-1].At
}
