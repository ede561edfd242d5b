package session

import (
	"github.com/usher-audiences/usher/internal/wire/address"
	"github.com/usher-audiences/usher/rules"
	"github.com/usher-audiences/usher/rules/membership"
)

// RetentionStart returns the ingestion time from which the user's retention counts: that of their last event or trait
// update, or the end of a later cooldown. It is membership.Never while the user is a member of an audience,
// is enrolled in a measurement, or has a deadline.
//
// After Config.Forget of silence the state has expired, and the next input of any kind is applied to an empty
// state. The result is therefore the same whether or not the snapshot still exists, and purging it needs no
// message in the log.
//
// An anonymous visitor counts as silent from Config.Forget before their own expiry.
func (s *Session) RetentionStart() int64 {
	if s.state.Enrolled() {
		return membership.Never
	}
	silent := s.silentSince()
	if expiry := s.storedExpiry(); silent != membership.Never && expiry != membership.Never {
		return min(silent, expiry-int64(s.retention))
	}
	return silent
}

// silentSince is [Session.RetentionStart] regardless of enrollments, which outlive the rest.
func (s *Session) silentSince() int64 {
	if address.IsKey(s.key) {
		return s.addressRetentionStart()
	}
	if s.next != membership.Never {
		return membership.Never
	}
	return max(s.lastMessageAt, s.state.FreeSince(s.set), s.keptUntil()-int64(s.retention))
}

// keptUntil returns the instant before which the state does not expire, however short its retention: it outlives
// its session and its listed entities.
func (s *Session) keptUntil() int64 {
	if s.retention == 0 {
		return s.listedUntil()
	}
	return max(s.listedUntil(), s.state.SessionEnd(s.idle))
}

// expireIfSilent resets the state if its retention has ended (see [Session.RetentionStart]).
func (st *step) expireIfSilent() {
	s := st.s
	if s.retention == 0 || st.in.At-s.lastMessageAt < int64(s.retention) {
		return
	}
	s.next = st.deadline()
	if silent := s.silentSince(); silent == membership.Never || st.in.At-silent < int64(s.retention) {
		return
	}
	st.reset()
}

// reset discards the user's state, except their enrollments.
func (st *step) reset() {
	s := st.s
	st.ev.Forget()
	s.userID, s.anonymousID = "", ""
	s.messageIDs = dedupRing{}
	s.linked = nil
	s.forgetOwnership()
	if s.state.Enrolled() {
		s.lastMessageAt = 0 // nothing is left to expire
	}
	st.wasReset = true
}

// expired reports whether an input at now would find the state expired.
func (s *Session) expired(now int64) bool {
	silent := s.RetentionStart()
	if silent == membership.Never {
		return false
	}
	pastRetention := s.retention > 0 && now-silent >= int64(s.retention)
	return pastRetention || s.anonymousExpiry(s.at, now) != membership.Never
}

// withOwnDeadlines returns the next deadline, given that of the rules.
func (s *Session) withOwnDeadlines(next int64) int64 {
	return s.withErasureRetry(s.withAnonymousExpiry(s.withExpiry(next)))
}

// withExpiry returns the next deadline, given that of the rules. An enrolled user's snapshot is never purged,
// so a deadline must expire everything but the enrollments.
func (s *Session) withExpiry(next int64) int64 {
	if next != membership.Never || !s.state.Enrolled() || s.retention == 0 || s.lastMessageAt == 0 {
		return next
	}
	free := s.state.FreeSince(s.set)
	if free == membership.Never {
		return next
	}
	return max(max(s.lastMessageAt, free)+int64(s.retention), s.keptUntil(), s.at+1)
}

// An anonymous visitor expires at an instant that follows from their state and the rule set.
// That instant is a deadline only if something must happen then: an exit, the end of other
// deadlines, or the reduction of an enrolled visitor's snapshot. Most visitors need no timer.
// Their next input finds them expired, whether or not their snapshot was purged meanwhile.
// A blank visitor expires after the shorter retention, and never needs a timer for that.

// expiresVisitors reports whether a rule set has either retention of anonymous visitors.
func expiresVisitors(rs *rules.RuleSet) bool { return rs.ForgetAnonymous() > 0 || rs.ForgetBlank() > 0 }

// anonymous reports whether the key is subject to the retention of anonymous visitors. An id that
// was merged into a user is not: its links and messageIds route and deduplicate late events.
// An entity is only while it is transient, unless its definitions need it for longer.
func (s *Session) anonymous() bool {
	if s.userID != "" || s.lastMessageAt == 0 || s.wait != nil || address.IsKey(s.key) {
		return false
	}
	if s.Entity() != nil {
		return s.owning().transient && !s.set.Outlasts(s.key)
	}
	return len(s.links().known) == 0 && !s.state.HasServerTraits()
}

// anonymousExpiry returns when an anonymous visitor expires, if that is at or before limit, and
// otherwise membership.Never. The result is after last, the latest instant that was evaluated.
func (s *Session) anonymousExpiry(last, limit int64) int64 {
	return min(s.fullExpiry(last, limit), s.blankExpiry(last, limit))
}

// blankExpiry is anonymousExpiry under the retention of blank visitors. It follows the last deadline, because a state
// is not blank before that. A tick does not move it: one at or after it finds the visitor expired.
func (s *Session) blankExpiry(last, limit int64) int64 {
	at := max(s.lastMessageAt+int64(s.set.ForgetBlank()), last+1)
	if s.set.ForgetBlank() == 0 || at > limit || !s.anonymous() || s.hasLastingHeader() {
		return membership.Never
	}
	at = max(at, s.state.BlankFrom(s.set, s.idle, s.lastMessageAt))
	if at > limit {
		return membership.Never
	}
	return at
}

// hasLastingHeader reports whether anything outside the rules' state keeps a visitor from being blank. A slot does not
// keep one who has expired already: it is no message, and would be dropped if the snapshot had been purged.
func (s *Session) hasLastingHeader() bool {
	o := s.owning()
	hasSlots := len(o.slots) > 0 && s.state.Known()
	isEntity := s.Entity() != nil || o.retired || o.erasing
	return isEntity || s.linked != nil || s.imported != nil || len(o.owned) > 0 || hasSlots
}

// fullExpiry is anonymousExpiry under the retention of all anonymous visitors.
func (s *Session) fullExpiry(last, limit int64) int64 {
	at := max(s.lastMessageAt+int64(s.set.ForgetAnonymous()), last+1)
	if s.set.ForgetAnonymous() == 0 || at > limit || !s.anonymous() {
		return membership.Never
	}
	at = max(at, s.state.NeededUntil(s.set, s.lastMessageAt+int64(s.idle)), s.listedUntil(), s.awaitedUntil())
	if at > limit {
		return membership.Never
	}
	return at
}

// storedExpiry returns when an anonymous visitor's snapshot expires. For a state that is empty already, that
// may be in the past: otherwise each rule change would postpone its purge.
func (s *Session) storedExpiry() int64 {
	if !s.state.Known() {
		return s.anonymousExpiry(0, membership.Never)
	}
	return s.anonymousExpiry(s.at, membership.Never)
}

// awaitedUntil returns the instant after an entity's last deadline, so that an appointment outlives its reminder
// however early it was booked. It ignores deadlines beyond the retention of users, and is 0 for a user.
func (s *Session) awaitedUntil() int64 {
	if s.Entity() == nil {
		return 0
	}
	limit := membership.Never
	if s.retention > 0 {
		limit = s.lastMessageAt + int64(s.retention)
	}
	return s.state.LastDeadline(s.set, limit) + 1
}

// withAnonymousExpiry returns the next deadline, given the one that ignores this expiry.
func (s *Session) withAnonymousExpiry(next int64) int64 {
	if s.set.ForgetAnonymous() == 0 {
		return next
	}
	if next == membership.Never && !s.state.Enrolled() && s.state.FreeSince(s.set) != membership.Never {
		return next
	}
	return min(next, s.fullExpiry(s.at, next))
}

// expire ends an anonymous visitor's memberships and discards their state.
func (st *step) expire(at int64) {
	if st.s.state.Known() { // an expired visitor expires again at each input
		st.expired = at
	}
	st.ev.At(at)
	st.emit(&evaluation{at: at, trigger: trigger{cause: membership.CauseExpired}}, st.ev.ExitAll())
	st.reset()
}
