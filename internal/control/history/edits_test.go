package history

import (
	"strings"
	"testing"

	"github.com/usher-audiences/usher/rules/audience"
)

func TestSuggestedEditSaysWhatItLoses(t *testing.T) {
	t.Parallel()
	const (
		paid    = "audience: a\nwhen: {event: A, where: {plan: pro}, within: "
		nothing = "the edit loses no history"
	)
	ignoreCase := audience.EditChange{Path: strings.Fields("when where plan ci"), Value: true}
	for name, c := range map[string]struct {
		stored, draft string
		change        audience.EditChange
		want          string
	}{
		"a long window":   {paid + "30d}", "", ignoreCase, "the edit loses 27d of history, from before 1970-04-08 00:00 UTC"},
		"a short window":  {paid + "1d}", "", ignoreCase, nothing},
		"an added name":   {paid + "30d}", "", audience.EditChange{Path: strings.Fields("when event"), Value: []any{"A", "a"}}, nothing},
		"marked as meant": {paid + "30d}", "", audience.EditChange{Path: ignoreCase.Path, Value: false}, nothing},
		"lost anyway":     {"audience: a\nwhen: {event: B, within: 30d}", paid + "30d}", ignoreCase, nothing},
		"not stored":      {"audience: b\nwhen: {event: B}", paid + "30d}", ignoreCase, ""},
		"a reference": {
			"audience: a\nwhen: {all: [{event: A, where: {plan: pro}, within: 5d}, {audience: b}]}\n---\n{audience: b, when: {event: B}}", "",
			audience.EditChange{Path: strings.Fields("when all 0 where plan ci"), Value: true}, "the edit loses 2d of history, from before 1970-04-08 00:00 UTC",
		},
		"a change": {
			"audience: a\nwhen: {changed: plan, to: pro, within: 1d}", "",
			audience.EditChange{Path: strings.Fields("when to ci"), Value: true}, "the edit forgets the trait's earlier changes",
		},
		"a goal": {
			"audience: a\nwhen: {event: B}\ngoal: {event: A, where: {plan: pro}, within: 1d}", "",
			audience.EditChange{Path: strings.Fields("goal where plan ci"), Value: true}, "the edit ends the measurement",
		},
	} {
		review := apply(t, fresh(t), 1, c.stored).reviewEdits(parse(t, c.stored), parse(t, c.draft), 100*day, 0)
		if got := review.loss(&audience.Edit{Definition: "a", Changes: []audience.EditChange{c.change}}); got != c.want {
			t.Errorf("%s: got %q, want %q", name, got, c.want)
		}
	}
}
