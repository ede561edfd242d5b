package audit

import (
	"testing"

	"github.com/usher-audiences/usher/rules/audience"
)

// TestRenameLeavesIgnoredUpdate renames a user whose only later message is a public trait update. If a server
// owns its trait, the old id has no history, and enters nothing when its wait times out.
func TestRenameLeavesIgnoredUpdate(t *testing.T) {
	everyone := &audience.Definition{Audience: "all", When: &audience.Bucket{Percent: 100}}
	for trait, want := range map[string]bool{"plan": false, "age": true} {
		k := newKeyAudit("old", &Config{}, newRuleSet(nil, 1, 0, 0, []audience.Versioned{{Version: 1, Definition: everyone}}, nil))
		k.apply(step{message: &Message{Seq: 1}, at: 1, body: &body{
			key: "old", userID: "old", update: true, traits: map[string]any{"plan": "pro"}, timestamp: 1,
		}})
		k.apply(step{message: &Message{Seq: 2}, at: 3, body: &body{
			key: "old", anonymousID: "old", update: true, public: true, traits: map[string]any{trait: "10"}, timestamp: 3,
		}})
		k.receive(transfer{from: "new", to: "old", link: &link{to: "new", at: 2, rename: true}}, 4, 3)
		if k.wait == nil {
			t.Fatalf("public %s: the old id does not wait for its own link", trait)
		}
		k.advanceTo(4 + mergeTimeout)
		if got := k.audiences["all"].member; got != want {
			t.Errorf("public %s: member %t, want %t", trait, got, want)
		}
	}
}
