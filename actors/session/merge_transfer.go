package session

import (
	"github.com/usher-audiences/usher/rules"
	"github.com/usher-audiences/usher/rules/membership"
)

// The transfers of an identity merge have seven meanings, which the log stores as three kinds and the flag Partial.
// This file builds and recognizes each of them, so that no other code in the package reads that flag.

// newLink tells an id: "What you did up to l.At belongs to l.User."
func newLink(to membership.UserKey, l rules.Link) *rules.Transfer {
	return &rules.Transfer{Kind: rules.LinkTransfer, To: to, From: l.User, Link: l}
}

// isLink reports whether t is a link from a user. It may be a standing one.
func isLink(t *rules.Transfer) bool { return t.Kind == rules.LinkTransfer && t.From != t.To }

// newStandingLink is a link that adds: "I will not repeat this for each call." See merge_repeat.go.
func newStandingLink(to membership.UserKey, l rules.Link) *rules.Transfer {
	t := newLink(to, l)
	t.Partial = true
	return t
}

func isStandingLink(t *rules.Transfer) bool { return isLink(t) && t.Partial }

// newSelfLink is the link that a renamed key writes to its own log. See [rename].
func newSelfLink(key membership.UserKey, l rules.Link) *rules.Transfer {
	return &rules.Transfer{Kind: rules.LinkTransfer, To: key, From: key, Link: l}
}

func isSelfLink(t *rules.Transfer) bool { return t.Kind == rules.LinkTransfer && t.From == t.To }

// newHistory tells a link's user: "Here is what I remember." It also serves as the response to the link.
func (s *Session) newHistory(l rules.Link, history *rules.State) *rules.Transfer {
	if l.Public {
		return s.set.NewPublicHistory(s.key, l, history)
	}
	return rules.NewHistory(s.key, l, history)
}

// isHistory reports whether t is a history. It may be a partial one.
func isHistory(t *rules.Transfer) bool { return t.Kind == rules.HistoryTransfer }

// newPartialHistory is a history that adds: "Keep waiting, because I am waiting for another id myself."
func (s *Session) newPartialHistory(l rules.Link, history *rules.State) *rules.Transfer {
	t := s.newHistory(l, history)
	t.Partial = true
	return t
}

func isPartialHistory(t *rules.Transfer) bool { return isHistory(t) && t.Partial }

// newEmptyResponse tells a link's user: "I have nothing more for that link."
func newEmptyResponse(from membership.UserKey, link linkRef) *rules.Transfer {
	l := rules.Link{User: link.key, At: link.at}
	return &rules.Transfer{Kind: rules.ResponseTransfer, To: l.User, From: from, Link: l}
}

func isEmptyResponse(t *rules.Transfer) bool { return t.Kind == rules.ResponseTransfer && !t.Partial }

// newStandingLinkEnd tells a standing link's user: "Send links again." It has that link's instant, so that a user
// who was erased since drops it (rule 19). awaitedAt is the instant that the user's response must name, or 0 if the
// sender needs no response. It travels as the link's rank.
func newStandingLinkEnd(from membership.UserKey, link linkRef, awaitedAt int64) *rules.Transfer {
	t := newEmptyResponse(from, link)
	t.Partial = true
	t.Link.Rank = awaitedAt
	return t
}

func isStandingLinkEnd(t *rules.Transfer) bool { return t.Kind == rules.ResponseTransfer && t.Partial }
