package session

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/usher-audiences/usher/rules"
	"github.com/usher-audiences/usher/rules/membership"
)

// An identity merge moves a guest's history to a user. For example, in TestTourOfOneSignIn the audience buyer needs an
// order, and coupon needs the free plan and no order:
//
//	10:00  a1   The guest orders, and enters buyer.
//	10:05  ann  An identify call sets her plan to free, and names a1. She postpones her decisions (awaitMerges),
//	            and sends a1 a link: "What you did up to 10:05 is mine" (sendLinks).
//	10:05  a1   It stores the link, sends the order to ann, and exits buyer (handOver).
//	10:05  ann  She adds the order to her state (mergeHistory), and only now decides (applyResponse).
//
// So ann enters buyer. Without the wait, she would also have entered coupon for a moment.
//
// The stored link lets a1 sort the events that arrive afterwards. One that happened at 10:00 goes on to ann
// (forwardLate). One that happened at 10:09 stays with a1, because somebody else may be using the device.
//
// docs/internals/sign-in.md continues with a chain of sign-ins and a missing response.

// linksMax is the number of links that a key remembers. The oldest are dropped.
const linksMax = 32

// Rule is a set of the rules in docs/internals/protocol.md that govern transfers between users.
type Rule uint8

// The rules that Config.Without can disable, with their numbers. Each comment describes the fault that
// results.
const (
	// RuleRank (17): history follows any link of its key, regardless of the route it came by.
	RuleRank Rule = 1 << iota
	// RuleLate (18): a late event stays with the merged key.
	RuleLate
	// RuleCounted (18): a key forgets its messageIds when it transfers its history.
	RuleCounted
	// RuleOvertaken (24): a history loses a condition's state if the condition is edited while the history is
	// in transit.
	RuleOvertaken
	// RuleRepeated (20): a backfill counts a duplicate whose original lies before its span.
	RuleRepeated
	// RuleHeirs (24): an edited condition inherits no state, and starts from the log alone.
	RuleHeirs
)

// links is a key's record of identity merges: to which user its events belong, and until when. A stored value
// is never modified, so that a step can roll back.
type links struct {
	known []rules.Link // sorted by At
	// droppedUntil is the instant of the latest link that was dropped at linksMax, or 0. The key's owner
	// until then is unknown, so late events from that time are not forwarded.
	droppedUntil int64
	rank         int64 // the highest rank seen in links and transfers
	// mergedKeys are the keys whose history was merged into this one, oldest first.
	mergedKeys []membership.UserKey
	rename     rename
	standing   []standingLink // of this key as a user, oldest first
	withholder linkRef        // the standing link to this key; zero if there is none
	overdue    overdue
	aside      aside
	grants     grants

	subscriptions []subscription // of this key as a guest
	addresses     addressHistory // of this key as a user
}

// SignedInAs returns the user into which the key was last merged, or "" if it never was.
func (s *Session) SignedInAs() membership.UserKey {
	if ls := s.links().known; len(ls) > 0 {
		return ls[len(ls)-1].User
	}
	return ""
}

// Links returns the key's remembered identity links in order of time, and the instant of the latest link that
// was dropped, or 0.
func (s *Session) Links() (known []rules.Link, since int64) {
	ls := s.links()
	return slices.Clone(ls.known), ls.droppedUntil
}

// Holder follows a key's last identity merge, and any later merges of that user, and returns the key that now
// holds the history. It returns "" if that is the key itself, which was renamed back, or a user who has been
// erased since.
//
// linksOf returns a key's links, and the instant up to which its data is unknown.
func Holder(key membership.UserKey, linksOf func(membership.UserKey) ([]rules.Link, int64, error)) (membership.UserKey, error) {
	known, _, err := linksOf(key)
	if err != nil || len(known) == 0 {
		return "", err
	}
	holder, l := key, known[len(known)-1]
	outgoing, follows := route{}.extend(key, l)
	for ; follows; l, outgoing, follows = (links{known: known}).follow(holder, l.At, outgoing) {
		var unknownUntil int64
		holder = l.User
		if known, unknownUntil, err = linksOf(holder); err != nil || l.At <= unknownUntil {
			return "", err
		}
	}
	if holder == key {
		return "", nil
	}
	return holder, nil
}

// HolderAt returns the key that holds the events which key had at an instant; that may be key itself. It
// returns "" if they no longer exist or their holder is unknown. See [Holder] for linksOf.
func HolderAt(key membership.UserKey, at int64, linksOf func(membership.UserKey) ([]rules.Link, int64, error)) (membership.UserKey, error) {
	for incoming, linkedAt := (route{}), at; ; {
		known, unknownUntil, err := linksOf(key)
		if err != nil || linkedAt <= unknownUntil {
			return "", err
		}
		l, outgoing, follows := (links{known: known}).follow(key, at, incoming)
		if !follows {
			return key, nil
		}
		key = l.User
		incoming = outgoing
		linkedAt = l.At
	}
}

// withMergedKey returns a copy of the links that lists key as the newest merged key.
func (ls links) withMergedKey(key membership.UserKey) *links {
	ls.mergedKeys = append(slices.DeleteFunc(slices.Clone(ls.mergedKeys), func(k membership.UserKey) bool { return k == key }), key)
	ls.mergedKeys = ls.mergedKeys[max(0, len(ls.mergedKeys)-linksMax):]
	return &ls
}

// observeRank records a rank seen in a transfer or backfill, so that no later link ranks below it (rule 17).
func (s *Session) observeRank(rank int64) {
	if ls := s.links(); rank > ls.rank {
		ls.rank = rank
		s.linked = &ls
	}
}

// links returns the key's links, or the zero value if it has none.
func (s *Session) links() links {
	if s.linked == nil {
		return links{}
	}
	return *s.linked
}

// with returns a copy of the links with l added. Beyond linksMax, two consecutive links to the same user
// collapse into the later one, although that user may have been merged onwards between them. Without such a
// pair, the oldest link is dropped.
func (ls links) with(l rules.Link) *links {
	at := len(ls.known)
	for at > 0 && ls.known[at-1].At > l.At {
		at--
	}
	known := slices.Concat(ls.known[:at], []rules.Link{l}, ls.known[at:])
	if len(known) > linksMax {
		drop := 0
		for drop < linksMax && known[drop].User != known[drop+1].User {
			drop++
		}
		if drop == linksMax {
			drop, ls.droppedUntil = 0, known[0].At
		}
		known = slices.Delete(known, drop, drop+1)
	}
	ls.known, ls.rank = known, max(ls.rank, l.Rank)
	return &ls
}

// dropped reports whether the link that covered an instant may have been dropped.
func (ls links) dropped(at int64) bool { return ls.droppedUntil > 0 && at <= ls.droppedUntil }

// follow returns the link along which key forwards history from an instant that arrived by a route, and the
// extended route. It reports false if the history stays with key.
func (ls links) follow(key membership.UserKey, at int64, incoming route) (rules.Link, route, bool) {
	for _, l := range ls.known {
		if l.At < at || ls.dropped(at) {
			continue
		}
		if outgoing, follows := incoming.extend(key, l); follows {
			return l, outgoing, true
		}
	}
	return rules.Link{}, route{}, false
}

// route is the path by which history reached a key: the rank of its last link, and the keys that it has
// passed at that rank. It is zero for the key's own events.
type route struct {
	rank   int64
	passed []membership.UserKey
}

// extend extends the route by a link of key, and reports whether history follows that link. It follows any
// link of a higher rank. Links of the same rank, such as those of one instant, lead to the end of their
// chain, in whatever order they arrived. In a cycle the history rests at the first key by name, wherever it
// entered.
func (r route) extend(key membership.UserKey, l rules.Link) (route, bool) {
	if l.Rank != r.rank {
		return route{l.Rank, []membership.UserKey{key}}, l.Rank > r.rank
	}
	i := slices.Index(r.passed, l.User)
	firstOfCycle := i >= 0 && slices.Min(r.passed[i:]) >= key
	stays := firstOfCycle || len(r.passed) > linksMax
	return route{l.Rank, append(slices.Clip(r.passed), key)}, !stays
}

// dropPublicLinks marks the key as a user id, by dropping its public links: a browser cannot merge a user away.
func (s *Session) dropPublicLinks() {
	public := func(l rules.Link) bool { return l.Public }
	if s.linked == nil || !slices.ContainsFunc(s.linked.known, public) {
		return
	}
	ls := *s.linked
	ls.known, ls.droppedUntil = slices.DeleteFunc(slices.Clone(ls.known), public), 0 // links that public ones displaced are lost
	s.linked = &ls
}

// SignsIn returns the other ids that an event merges into its key. The rejection explains why an id that the
// event names is not merged, and is nil if all are.
func (c Config) SignsIn(e *rules.Event) ([]membership.UserKey, *membership.Rejection) {
	if repeatable(e) && !c.LinkCalls && !asksToLink(e) {
		return nil, nil
	}
	return e.Others()
}

// awaitMerges returns the other ids to which a call must send links, and makes the key wait for their history.
func (st *step) awaitMerges(e *rules.Event, eventTime int64) (others []membership.UserKey) {
	others, st.rejected = Config{LinkCalls: st.s.linkCalls}.SignsIn(e)
	if repeatable(e) {
		others = slices.DeleteFunc(others, func(key membership.UserKey) bool { return st.withhold(key, e.Public, eventTime) })
	}
	for _, key := range others {
		st.await(linkRef{key, eventTime})
	}
	return others
}

// sendLinks sends a link to each id that the call merges.
func (st *step) sendLinks(e *rules.Event, others []membership.UserKey, eventTime int64) {
	l := rules.Link{User: st.s.key, At: eventTime, Public: e.Public}
	for _, key := range others {
		if repeatable(e) {
			st.send(newStandingLink(key, l))
			continue
		}
		t := newLink(key, l)
		t.Rename = renames(e, key)
		st.send(t)
	}
}

// transferInitial is the capacity that a transfer's encoding starts with, beside a copied event.
const transferInitial = 96

func (st *step) send(t *rules.Transfer) {
	t.Imported = st.importing && t.Kind != rules.ResponseTransfer
	t.Overdue = st.s.marksOverdue(t)
	payload := st.s.set.AppendTransfer(make([]byte, 0, transferInitial+len(t.Body())), t)
	for len(payload) > rules.TransferMax && st.ev.ShrinkTransfer(t) {
		payload = st.s.set.AppendTransfer(payload[:0], t)
	}
	st.transfers = append(st.transfers, rules.EncodedTransfer{To: t.To, Payload: payload})
}

// forwardLate forwards a message that predates one of the key's links but was logged after it, and reports
// whether it did. The messageId, if any, then counts for both the key and the user, because a producer's
// retry may name either. If the message is a copy of an imported event, original lists that.
func (st *step) forwardLate(eventTime int64, messageID string, original *rules.ImportLedger, apply func()) bool {
	l, outgoing, merged := st.s.links().follow(st.s.key, eventTime, route{})
	if !merged || st.s.without&RuleLate != 0 {
		st.endStandingLinkFor(eventTime)
		return false
	}
	var counted []uint64
	if messageID != "" {
		counted = []uint64{hashID(messageID)}
	}
	st.sendHistory(st.ev.OnEmptyState(apply), l, outgoing, counted, original, true)
	return true
}

// sendHistory sends history to a link's user, with its messageIds and its ledger of imported events.
func (st *step) sendHistory(history *rules.State, l rules.Link, outgoing route, counted []uint64, imports *rules.ImportLedger, late bool) {
	if history == nil {
		return
	}
	var t *rules.Transfer
	if st.deferResponse(l) {
		t = st.s.newPartialHistory(l, history)
	} else {
		t = st.s.newHistory(l, history)
	}
	t.Counted = counted
	t.Imports = imports
	t.Late = late
	t.Passed = outgoing.passed[:len(outgoing.passed)-1]
	st.send(t)
}

// applyTransfer applies a transfer of an identity merge. merge_transfer.go says what each one means.
func (st *step) applyTransfer(t *rules.Transfer) {
	st.ev.EndLapsedWaits()
	from := linkRef{t.From, t.Link.At}
	switch {
	case isSelfLink(t):
		st.trackOverdue(t)
		st.applySelfLink(t.Link)
	case isLink(t):
		if !st.applyLink(t) && !st.deferResponse(t.Link) {
			st.respond(from)
		}
		st.noteLink(t)
	case isStandingLinkEnd(t):
		st.applyStandingLinkEnd(t)
	case isEmptyResponse(t):
		st.trackOverdue(t)
		st.applyResponse(from)
	case t.Recalled: // a history from a backfill, for which nobody waits
		st.mergeHistory(t)
	case isPartialHistory(t):
		st.trackOverdue(t)
		st.await(from)
		st.mergeHistory(t)
	default: // a complete history
		st.trackOverdue(t)
		st.mergeHistory(t)
		st.applyResponse(from)
	}
}

// mergeHistory merges another key's history into this one, and forwards the parts that this key's own links
// cover.
func (st *step) mergeHistory(t *rules.Transfer) {
	s := st.s
	pastRetention := s.retention > 0 && st.in.At-t.Link.At >= int64(s.retention)
	if t.Recalled && (!s.state.Known() || pastRetention) {
		return // it may be a duplicate of history that has expired together with its links
	}
	t = t.For(s.set)
	if s.without&RuleOvertaken != 0 {
		t = t.Heirless(s.set)
	}
	if known := s.links().known; t.Recalled && len(known) > 0 {
		// Events from before the key's last rename may also be duplicates, whose originals were forwarded.
		st.ev.CutTransfer(t, 0, known[len(known)-1].At)
	}
	if !t.Recalled {
		st.endStandingLink()
		s.dropPublicLinks()
		s.recordIDs(string(s.key), "")
	}
	s.observeRank(t.Link.Rank)
	if !t.Recalled {
		st.forwardRenamed(t.Link.At, t.Link.At)
	}
	ls := s.links()
	incoming := route{t.Link.Rank, append(slices.Clip(t.Passed), t.From)}
	if s.without&RuleRank != 0 {
		incoming = route{}
	}
	overlap := st.ev.MergeImports(t, s.messageIDs.hashes)
	for _, l := range ls.known {
		if outgoing, follows := incoming.extend(s.key, l); follows && !t.Recalled {
			st.sendHistory(st.ev.CutTransfer(t, ls.droppedUntil, l.At), l, outgoing, t.Counted, t.Imports.Between(ls.droppedUntil, l.At), t.Late)
		}
	}
	s.messageIDs.hashes = slices.Clone(s.messageIDs.hashes) // a rollback can undo only one add in place
	s.messageIDs.addNew(t.Counted)
	st.rejected = overlap
	if t.Nothing() {
		return
	}
	if !t.Recalled {
		s.linked = s.links().withMergedKey(t.From)
	}
	old := !t.Late && st.imported(t.Link.At)
	switch {
	case t.Recalled:
		st.ev.SetWaitCause(rules.RuleChangeWait)
	case old && !st.importing:
		st.ev.SetWaitCause(rules.OldEventWait)
	}
	st.rejected = cmp.Or(st.ev.MergeHistory(t), overlap)
	st.setAside(t)
	on := st.onMessage(membership.CauseMerge)
	if t.Late {
		on.cause = membership.CauseEvent
	}
	on.imported = old
	on.other = t.From
	if t.Recalled && s.wait != nil {
		on.trigger = trigger{} // the pending merge keeps its own cause
	}
	st.evaluate(on)
}

// applyLink handles a link from the user into whom this key is merged, and reports whether it sent history. A
// public key cannot merge one user into another.
func (st *step) applyLink(t *rules.Transfer) (sent bool) {
	s, l := st.s, t.Link
	if l.User == s.key || s.links().dropped(l.At) {
		return false
	}
	if s.isShared() {
		st.rejected = &membership.Rejection{Reason: membership.ReasonSignIn, Detail: fmt.Sprintf(
			"strangers share the anonymous id %q, so it is not merged into %q", s.key, l.User)}
		return false
	}
	if l.Public && s.userID != "" {
		st.rejected = &membership.Rejection{Reason: membership.ReasonSignIn, Detail: fmt.Sprintf(
			"a call with a public key cannot merge the user %q into %q: renaming a user requires a server key", s.key, l.User)}
		return false
	}
	return st.handOver(l, t.Rename && st.recordRename(l) && s.userID != "")
}

// handOver sends the key's history up to a link to the link's user, and reports whether there was any. The
// key keeps its later events, unless it is a renamed user id, which forwards those too.
func (st *step) handOver(l rules.Link, renamed bool) (sent bool) {
	s, since := st.s, st.s.links().droppedUntil
	l = s.addLink(l)
	outgoing, _ := route{}.extend(s.key, l)
	if renamed {
		st.forwardRenamed(st.in.At, st.in.At)
	}
	s.rememberGrants(nil)
	s.rememberSubscriptions()
	history := st.ev.Cut(since, l.At)
	st.sendHistory(history, l, outgoing, s.messageIDs.inOrder(), st.ev.Ledger().Between(since, l.At), false)
	if history != nil {
		st.handOverSlots(l, outgoing)
	}
	if s.without&RuleCounted != 0 {
		s.messageIDs = dedupRing{}
	}
	on := st.onMessage(membership.CauseMerge)
	on.other = l.User
	if history == nil && s.wait != nil {
		on.trigger = trigger{} // nothing was merged
	}
	st.evaluate(on)
	return history != nil
}

// addLink ranks a link (rule 17) and stores it.
func (s *Session) addLink(l rules.Link) rules.Link {
	ls := s.links()
	l.Rank = l.At
	if l.At < ls.rank {
		l.Rank = ls.rank + 1
	}
	ls.aside = aside{} // see setsAside
	s.linked = ls.with(l)
	return l
}
