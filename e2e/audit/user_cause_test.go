package audit

import (
	"testing"

	"github.com/usher-audiences/usher/rules/audience"
	"github.com/usher-audiences/usher/rules/membership"
)

func TestUpdateThatNamesAGuestBeginsTheirWait(t *testing.T) {
	known := &audience.Definition{Audience: "known", When: &audience.User{Known: true}, HoldFor: 5000}
	for imported, want := range map[bool]membership.Cause{true: membership.CauseImport, false: membership.CauseDeadline} {
		k := newKeyAudit("ann", &Config{}, newRuleSet(nil, 1, 0, 0, []audience.Versioned{{Version: 1, Definition: known}}, nil))
		k.apply(step{message: &Message{Seq: 1}, at: 1, body: &body{key: "ann", anonymousID: "ann", timestamp: 1}})
		k.apply(step{message: &Message{Seq: 2}, at: 2, body: &body{
			key: "ann", userID: "ann", update: true, loaded: imported, traits: map[string]any{"plan": "pro"}, timestamp: 2,
		}})
		k.advanceTo(10_000)
		if len(k.out) != 1 || k.out[0].Cause != want {
			t.Errorf("imported %t: got %+v, want one entry by %s", imported, k.out, want)
		}
	}
}
