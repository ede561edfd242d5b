package control

import (
	"testing"
	"time"

	"github.com/usher-audiences/usher/rules/membership"
)

// editedTo returns a resource of the first audience after it was given the others, at the seconds 1, 2 and so on.
func editedTo(audiences ...membership.AudienceKey) *Resource {
	var r *Resource
	for i, key := range audiences {
		next := &Resource{Version: uint64(i + 1), Rule: Rule{Version: 3}}
		if key != "" {
			next.Audiences = append(next.Audiences, key)
		}
		if r != nil {
			edit := Edit{Before: r, After: next}
			next.Reach, next.Rule = edit.reach(time.Unix(int64(i), 0)), edit.ruleAfter()
		}
		r = next
	}
	return r
}

func TestAudiencesStartAtTheEditThatAddsThem(t *testing.T) {
	t.Parallel()
	type keys = []membership.AudienceKey
	for _, c := range []struct {
		audiences keys
		position  string
		starts    map[membership.AudienceKey]int64 // 0 for no limit
	}{
		{keys{"a", "a"}, "a", map[membership.AudienceKey]int64{"a": 0}},
		{keys{"a", "", ""}, "a", map[membership.AudienceKey]int64{"a": 0, "b": 1}},
		{keys{"", "a"}, "", map[membership.AudienceKey]int64{"a": 0}},
		{keys{"", "a", ""}, "", map[membership.AudienceKey]int64{"a": 0, "b": 2}},
		{keys{"a", "", "b", ""}, "a", map[membership.AudienceKey]int64{"a": 3, "b": 1, "c": 3}},
		{keys{"a", "", "b", "a"}, "a@4", map[membership.AudienceKey]int64{"a": 0}},
	} {
		r := editedTo(c.audiences...)
		if got := r.Position(); got != c.position {
			t.Errorf("%q: got the position %q, want %q", c.audiences, got, c.position)
		}
		for key, want := range c.starts {
			if got := max(r.Reach.Start(key).Unix(), 0); got != want {
				t.Errorf("%q: %s starts at %d, want %d", c.audiences, key, got, want)
			}
		}
	}
}

func TestWidenedTriggerKeepsTheRuleOfItsAudience(t *testing.T) {
	t.Parallel()
	rule := editedTo("a", "").Rule
	if !rule.Precedes("a", 2) || rule.Precedes("a", 3) || rule.Precedes("b", 2) {
		t.Errorf("got %+v, want it to skip only the versions of a before 3", rule)
	}
}
