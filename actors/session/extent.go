package session

import "github.com/usher-audiences/usher/rules"

// Extent returns the extent of the key's session after an input, whether that was applied or skipped.
func (s *Session) Extent(in *rules.Input) rules.Extent {
	x, ls := s.state.Extent(s.idle, in.At), s.linked
	if ls == nil {
		return x
	}
	x.Merged = ls.mergedKeys
	if in.Transfer != nil {
		received := len(ls.mergedKeys) > 0 || isHistory(in.Transfer)
		passedThrough := received && len(ls.known) > 0
		listFull := len(ls.mergedKeys) == linksMax
		if passedThrough || listFull {
			x.Unlisted = in.At
		}
	}
	return x
}
