package audit

import (
	"fmt"
	"strconv"
	"strings"

	"github.com/usher-audiences/usher/rules/audience"
	"github.com/usher-audiences/usher/rules/membership"
)

// reasons returns the result of each distinct leaf condition of an audience, in source order. That of a count
// includes the number of events.
func (k *keyAudit) reasons(when audience.Condition) []membership.Reason {
	var out []membership.Reason
	known := make(map[string]bool)
	var visit func(c audience.Condition)
	visit = func(c audience.Condition) {
		id, reason := k.rules.identity[c], membership.Reason{}
		switch c := c.(type) {
		case *audience.Group, *audience.AtLeast, *audience.Not:
			for _, member := range membersOf(c) {
				visit(member)
			}
			return
		case *audience.Membership: // of which not_member is the opposite
			id, reason.True = "audience "+string(c.Audience), k.audiences[c.Audience].isMember()
		case *audience.Count:
			reason.Observed = len(k.counted(c, &c.Match, c.Within, c.Since))
			reason.True = k.truth(c)
		case *audience.ModelRows:
			reason.Observed = len(k.matchingCurrentRows(c, readsAll))
			reason.True = k.truth(c)
		default:
			reason.True = k.truth(c)
		}
		if audience.PerOf(c) != nil {
			reason.Observed = len(k.groups(c))
		}
		if !known[id] {
			known[id] = true
			out = append(out, reason)
		}
	}
	visit(when)
	return out
}

// wrongReason describes the first wrong reason of a transition, or returns "". A nil want accepts any
// reasons.
func wrongReason(want, got []membership.Reason) string {
	if want == nil {
		return ""
	}
	if len(want) != len(got) {
		return fmt.Sprintf("because has %d conditions, want %d", len(got), len(want))
	}
	for i := range want {
		n, counted := want[i].Observed.(int)
		switch {
		case want[i].True != got[i].True:
			return fmt.Sprintf("because: %s is %t, want %t", got[i].Condition, got[i].True, want[i].True)
		case counted && !got[i].Inexact && !observes(got[i].Observed, n):
			return fmt.Sprintf("because: %s observed %v, want %d", got[i].Condition, got[i].Observed, n)
		}
	}
	return ""
}

// observes reports whether an observed value agrees with n. It may be a lower bound, such as 3+, where a
// higher count would not matter.
func observes(observed any, n int) bool {
	text := fmt.Sprint(observed)
	least, isBound := strings.CutSuffix(text, "+")
	m, err := strconv.Atoi(least)
	return err == nil && (m == n || isBound && m <= n)
}
