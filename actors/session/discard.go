package session

import "github.com/usher-audiences/usher/rules"

// Loses reports whether the key would lose history, and a pending wait, if its rule set were changed at now: see
// [rules.Discard.Affects].
func (s *Session) Loses(d *rules.Discard, now, since int64) (history, wait bool) {
	if s.expired(now) || (d.Partly && s.lastMessageAt <= since) {
		return false, false
	}
	return d.Affects(&s.state, now, since)
}
