package session

import (
	"cmp"
	"slices"
	"strings"

	"github.com/usher-audiences/usher/rules"
	"github.com/usher-audiences/usher/rules/membership"
)

// mergeWait is the state of a key between an identity merge and the arrival of the other id's history. Messages
// count as usual, but nothing is decided: the key is evaluated once, after the last response or at the
// deadline. A stored value is never modified, so that a step can roll back.
type mergeWait struct {
	until   int64     // the deadline, which only an import's next message extends
	awaited []linkRef // links whose response is outstanding
	// owed are links along which this key may still forward history. It responds to them when its own wait
	// ends, so that the last key of a chain is also evaluated once.
	owed []linkRef
	// trigger is reported by the transitions that were deferred: the latest import,
	// else the latest merge, else the latest message.
	trigger trigger
}

// linkRef identifies a link by the key at its other end and its instant.
type linkRef struct {
	key membership.UserKey
	at  int64
}

// withRef adds a link to a set that keeps the newest linksMax.
func withRef(refs []linkRef, ref linkRef) []linkRef {
	if slices.Contains(refs, ref) {
		return refs
	}
	ref.key = membership.UserKey(strings.Clone(string(ref.key))) // it may share memory with a message
	return append(slices.Clone(refs[max(0, len(refs)-linksMax+1):]), ref)
}

// Waiting reports whether the user's decisions are deferred, as during an identity merge.
func (s *Session) Waiting() bool { return s.wait != nil }

// deadline returns the next instant at which time alone can change the state.
func (st *step) deadline() int64 {
	if w := st.s.wait; w != nil {
		return min(w.until, st.ev.Deadline())
	}
	return st.ev.Deadline()
}

// await defers the key's decisions until a link's response arrives.
func (st *step) await(ref linkRef) {
	if st.s.inBackfill {
		return
	}
	w := mergeWait{until: st.in.At + rules.MergeTimeout}
	if st.s.wait != nil {
		w = *st.s.wait
	}
	if len(w.awaited) == linksMax && !slices.Contains(w.awaited, ref) {
		st.giveUp(w.awaited[0], st.in.At) // withRef drops it
	}
	w.awaited = withRef(w.awaited, ref)
	st.s.wait = &w
}

// deferResponse postpones the response to a link while this key waits, and reports whether it did. A user for
// whom this key is waiting gets the response at once, or the two would deadlock.
func (st *step) deferResponse(l rules.Link) bool {
	isUser := func(ref linkRef) bool { return ref.key == l.User }
	if st.s.wait == nil || len(st.s.wait.awaited) == 0 || slices.ContainsFunc(st.s.wait.awaited, isUser) {
		return false
	}
	w := *st.s.wait
	w.owed = withRef(w.owed, linkRef{l.User, l.At})
	st.s.wait = &w
	return true
}

// respond notifies a link's user that no further history will follow.
func (st *step) respond(ref linkRef) {
	st.send(newEmptyResponse(st.s.key, ref))
}

// stopAwaiting stops waiting for a link. Decisions stay deferred until [step.applyResponse].
func (st *step) stopAwaiting(ref linkRef) {
	if st.s.wait == nil {
		return
	}
	w := *st.s.wait
	w.awaited = slices.DeleteFunc(slices.Clone(w.awaited), func(other linkRef) bool { return other == ref })
	st.s.wait = &w
}

// applyResponse handles the response to a link. The last response ends the wait; one after the deadline
// changes no decision.
func (st *step) applyResponse(ref linkRef) {
	st.stopAwaiting(ref)
	w := st.s.wait
	if w == nil || len(w.awaited) > 0 {
		return
	}
	on := st.onMessage("")
	on.imported = st.imported(ref.at)
	st.resume(on)
	for _, owed := range w.owed {
		st.respond(owed)
	}
}

// resume ends the wait and makes the deferred decisions. At the deadline, owed responses are dropped: only a
// message can emit transfers, and the waiting users have deadlines of their own. The links that are still
// awaited become overdue.
func (st *step) resume(e evaluation) {
	for _, ref := range st.s.wait.awaited {
		st.giveUp(ref, e.at)
	}
	e.trigger = cmp.Or(st.s.wait.trigger, e.trigger)
	st.s.wait = nil
	st.ev.Resume()
	st.evaluate(e)
}

// decide evaluates the key, or defers that while it waits.
func (st *step) decide(e *evaluation) []rules.Change {
	st.ev.SetIdentified(st.s.Identified())
	if st.s.wait == nil {
		st.ev.SetBulk(e.imported || e.cause == membership.CauseRuleChanged || e.cause == membership.CauseImport)
		return st.ev.Evaluate()
	}
	w := *st.s.wait
	// Finalizing or a load must not silence a deferred message. The entries that they cause have the cause of their waits.
	byMessage := e.cause != "" && e.cause != membership.CauseSessionEnd && !e.keepsCause
	if byMessage && precedence(e.cause) >= precedence(w.trigger.cause) {
		w.trigger = trigger{e.cause, membership.UserKey(strings.Clone(string(e.other))), strings.Clone(e.messageID), strings.Clone(e.eventName)}
		st.s.wait = &w
	}
	return st.ev.Defer(w.until)
}

// precedence orders the causes that deferred transitions may report.
func precedence(cause membership.Cause) int {
	return slices.Index([]membership.Cause{membership.CauseMerge, membership.CauseImport}, cause)
}
