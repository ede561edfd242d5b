package actors

import "github.com/usher-audiences/usher/rules/membership"

// enteredAt returns the time of a member's entry as its transition has it, and so as the member index does. The
// state's own time is earlier if the membership came from a merged id, because limits count that id's entry.
func (m *inspectUser) enteredAt(audience membership.AudienceKey, inState int64) int64 {
	for _, r := range m.Registers {
		if r.Audience == audience && r.Kind == membership.Entered {
			return max(inState, r.Position.At)
		}
	}
	return inState
}
