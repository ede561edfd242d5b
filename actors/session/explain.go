package session

import (
	"github.com/usher-audiences/usher/rules"
	"github.com/usher-audiences/usher/rules/membership"
)

// Explain shows why the user is or is not a member of an audience at now, which is clamped to the time from
// the last applied input to just before the next deadline. It returns false if the active rule set lacks the
// audience.
//
// by is the evaluator that has stepped the state, and knows which values were incomparable. It may be nil.
func (s *Session) Explain(now int64, audience membership.AudienceKey, by *rules.Evaluator) (membership.Explanation, bool) {
	now = max(s.at, min(now, s.next-1))
	if s.expired(now) {
		return rules.Explain(&rules.State{}, s.key, s.set, s.idle, now, audience, by)
	}
	x, ok := rules.Explain(&s.state, s.key, s.set, s.idle, now, audience, by)
	x.SignedInAs = s.SignedInAs()
	return x, ok
}
