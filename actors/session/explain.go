package session

import (
	"github.com/usher-audiences/usher/rules"
	"github.com/usher-audiences/usher/rules/membership"
)

// Explain explains, as of now, why the key is or is not a member of an
// audience. Now lies in the time that is known: an instant before the last
// applied input counts as that, and one at or after the next deadline, which
// nothing has brought yet, as just before it. It returns false if the rule
// set in force does not have the audience. By is the evaluator that has stepped
// the session, which knows what could not be compared; it may be nil.
func (s *Session) Explain(now int64, audience membership.AudienceKey, by *rules.Evaluator) (membership.Explanation, bool) {
	now = max(s.at, min(now, s.next-1))
	if s.expired(now) {
		return rules.Explain(&rules.State{}, s.key, s.set, s.idle, now, audience, by)
	}
	x, ok := rules.Explain(&s.state, s.key, s.set, s.idle, now, audience, by)
	x.SignedInAs = s.SignedInAs()
	return x, ok
}
