package session

import "github.com/usher-audiences/usher/rules"

// SkipLoad activates a rule set without a step, if it is a load that changes no row which the state names: see
// [rules.RuleSet.Spares]. It reports whether it did. No deadline may be due at the load's time.
func (s *Session) SkipLoad(rs *rules.RuleSet) bool {
	if !rs.Spares(&s.state, s.set) {
		return false
	}
	s.set = rs
	return true
}
