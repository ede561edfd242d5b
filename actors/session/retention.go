package session

import "github.com/usher-audiences/usher/rules/membership"

// An anonymous visitor expires at an instant that follows from their state and the rule set.
// That instant is a deadline only if something must happen then: an exit, the end of other
// deadlines, or the reduction of an enrolled visitor's snapshot. Most visitors need no timer.
// Their next input finds them expired, whether or not their snapshot was purged meanwhile.

// anonymous reports whether the key is subject to the retention of anonymous visitors. An id that
// was merged into a user is not: its links and messageIds route and deduplicate late events.
func (s *Session) anonymous() bool {
	if s.set.ForgetAnonymous() == 0 || s.userID != "" || s.heard == 0 || s.wait != nil {
		return false
	}
	return len(s.links().known) == 0 && !s.state.HasServerTraits()
}

// anonymousExpiry returns when an anonymous visitor expires, if that is at or before limit, and
// otherwise membership.Never. The result is after last, the latest instant that was evaluated.
func (s *Session) anonymousExpiry(last, limit int64) int64 {
	at := max(s.heard+int64(s.set.ForgetAnonymous()), last+1)
	if at > limit || !s.anonymous() {
		return membership.Never
	}
	if at = max(at, s.state.NeededUntil(s.set, s.heard+int64(s.idle))); at > limit {
		return membership.Never
	}
	return at
}

// withAnonymousExpiry returns the next deadline, given the one that ignores this expiry.
func (s *Session) withAnonymousExpiry(next int64) int64 {
	if s.set.ForgetAnonymous() == 0 || next == membership.Never && !s.state.Enrolled() && s.state.FreeSince(s.set) != membership.Never {
		return next
	}
	return min(next, s.anonymousExpiry(s.at, next))
}

// expire ends an anonymous visitor's memberships and discards their state.
func (st *step) expire(at int64) {
	if st.s.state.Known() { // an expired visitor expires again at each input
		st.expired = at
	}
	st.ev.At(at)
	st.emit(&evaluation{at: at, trigger: trigger{cause: membership.CauseExpired}}, st.ev.Dismiss())
	st.reset()
}
