package session

import (
	"slices"
	"strings"

	"github.com/usher-audiences/usher/rules"
	"github.com/usher-audiences/usher/rules/audience"
	"github.com/usher-audiences/usher/rules/membership"
)

// With Config.LinkCalls, every click of Ann names her device a1, which has nothing more to merge after the first
// one. So only the first click sends a1 a link. It is a standing link: for one session timeout, Ann withholds the
// links of her further clicks, and only notes the time of the latest.
//
// If a1 then gets an anonymous event, or Bob signs in on it, a1 ends the standing link: it tells Ann to send links
// again. She sends the latest one that she withheld, if any, and her next click links as usual.
//
// If a1 was erased, it no longer knows that it must tell Ann. The timeout bounds the delay of the next merge then.

// standingMax is the number of a user's standing links. The oldest are ended.
const standingMax = 8

// standingLink is a user's record of a link whose repetitions it withholds.
type standingLink struct {
	linkRef
	public bool
	sentAt int64 // ingestion time
	latest int64 // instant of the latest withheld link, or else of the link itself
}

// repeatable reports whether a call merges only because of Config.LinkCalls or [asksToLink].
func repeatable(e *rules.Event) bool { return e.Call != audience.Identify && e.Call != audience.Alias }

// asksToLink reports whether a call repeats its anonymousId as its previousId. A source without identify calls
// marks its events so, and each then merges as it would with Config.LinkCalls.
func asksToLink(e *rules.Event) bool { return e.PreviousID != "" && e.PreviousID == e.AnonymousID }

// withhold reports whether a call's link to key repeats a standing link. Otherwise the caller must send it, and
// it becomes one.
func (st *step) withhold(key membership.UserKey, public bool, eventTime int64) bool {
	ls, idle := st.s.links(), int64(st.s.idle)
	ls.standing, st.s.linked = slices.Clone(ls.standing), &ls
	i := slices.IndexFunc(ls.standing, func(l standingLink) bool { return l.key == key && l.public == public })
	if i >= 0 {
		if l := &ls.standing[i]; l.at <= eventTime && eventTime-l.at < idle && st.in.At-l.sentAt < idle {
			l.latest = max(l.latest, eventTime)
			return true
		}
	} else if len(ls.standing) == standingMax {
		i = 0
	}
	if i >= 0 {
		st.sendWithheld(ls.standing[i])
		ls.standing = slices.Delete(ls.standing, i, i+1)
	}
	key = membership.UserKey(strings.Clone(string(key))) // it may share memory with a message
	ls.standing = append(ls.standing, standingLink{linkRef{key, eventTime}, public, st.in.At, eventTime})
	return false
}

// sendWithheld sends the latest link that was withheld, if any. The user does not wait for the response,
// because its call was evaluated long ago.
func (st *step) sendWithheld(l standingLink) {
	if l.latest > l.at {
		st.send(newLink(l.key, rules.Link{User: st.s.key, At: l.latest, Public: l.public}))
	}
}

// applyStandingLinkEnd ends the standing links to an id, and then responds to it. See [step.endStandingLink].
func (st *step) applyStandingLinkEnd(t *rules.Transfer) {
	ls := st.s.links()
	var ended, kept []standingLink
	for _, l := range ls.standing {
		if l.key == t.From {
			ended = append(ended, l)
		} else {
			kept = append(kept, l)
		}
	}
	if len(ended) > 0 {
		ls.standing, st.s.linked = kept, &ls
	}
	if len(ended) == 2 && ended[1].latest < ended[0].latest { // a public link and a server's: history follows the earlier
		slices.Reverse(ended)
	}
	for _, l := range ended {
		st.sendWithheld(l)
	}
	if awaitedAt := t.Link.Rank; awaitedAt > 0 {
		st.respond(linkRef{t.From, awaitedAt})
	}
}

// noteLink follows the handling of a link from a user. It ends any other user's standing link. A new standing
// link is kept if it is the key's latest link and has left the key empty. Otherwise it ends at once.
func (st *step) noteLink(t *rules.Transfer) {
	s, ref := st.s, linkRef{t.Link.User, t.Link.At}
	if s.links().withholder.key != ref.key {
		st.endStandingLink()
	}
	if !isStandingLink(t) {
		return
	}
	ls := s.links()
	ls.withholder, s.linked = ref, &ls
	if s.userID != "" || s.state.Known() || ls.latest() != ref.at || s.SignedInAs() != ref.key {
		st.endStandingLink()
	}
}

// endStandingLink tells the user with a standing link, if there is one, to stop withholding.
func (st *step) endStandingLink() { st.sendStandingLinkEnd(0) }

// endStandingLinkFor is [step.endStandingLink] for a message that the key keeps. If a withheld link may cover the
// message's event time, the key defers its decisions, so that it enters no audience on the user's event.
func (st *step) endStandingLinkFor(eventTime int64) {
	user := st.s.links().withholder
	if user.key == "" || eventTime <= 0 || eventTime-user.at >= int64(st.s.idle) {
		st.endStandingLink()
		return
	}
	ref := linkRef{user.key, eventTime}
	if w := st.s.wait; w != nil && slices.Contains(w.awaited, ref) {
		// The message merges that user into this key. A response to the standing link's end would pass for
		// the one to the message's link, and end the wait before the user's history arrives.
		st.endStandingLink()
		return
	}
	st.await(ref)
	st.sendStandingLinkEnd(eventTime)
}

// sendStandingLinkEnd forgets the standing link, if there is one, and sends [newStandingLinkEnd] to its user.
func (st *step) sendStandingLinkEnd(awaitedAt int64) {
	if st.s.links().withholder.key == "" {
		return
	}
	ls := st.s.links() // escapes, so it is declared only here
	user := ls.withholder
	ls.withholder, st.s.linked = linkRef{}, &ls
	st.send(newStandingLinkEnd(st.s.key, user, awaitedAt))
}

// writeStanding writes the links' standing and withholder.
func (ls *links) writeStanding(w *rules.SnapshotWriter) {
	w.List(2 + 5*len(ls.standing))
	w.Text(string(ls.withholder.key))
	w.Int(ls.withholder.at)
	for _, l := range ls.standing {
		w.Text(string(l.key))
		w.Int(l.at)
		w.Bool(l.public)
		w.Int(l.sentAt)
		w.Int(l.latest)
	}
}

func (ls *links) readStanding(r *rules.SnapshotReader) {
	n := r.List()
	if n%5 != 2 || n/5 > standingMax {
		r.Fail("standing links of %d fields", n)
		return
	}
	ls.withholder = linkRef{membership.UserKey(r.Text()), r.Int()}
	for range n / 5 {
		ls.standing = append(ls.standing, standingLink{linkRef{membership.UserKey(r.Text()), r.Int()}, r.Bool(), r.Int(), r.Int()})
	}
}
