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
		month   = "the edit loses 27d of history, from before 1970-04-08 00:00 UTC"
		inAny   = `; to keep it, leave this condition as it is, in an "any" group with one for the other spellings`
		inAll   = `; to keep it, leave this condition as it is, in an "all" group with one for the other spellings`
		again   = "; to restore it, import the history again after the edit"
	)
	ignoreCase := audience.EditChange{Path: strings.Fields("when where plan ci"), Value: true}
	for name, c := range map[string]struct {
		stored, draft string
		change        audience.EditChange
		want          string
	}{
		"a long window":  {paid + "30d}", "", ignoreCase, month + inAny},
		"no event":       {paid + "30d, count: 0}", "", ignoreCase, month + inAll},
		"two events":     {paid + "30d, count: 2}", "", ignoreCase, month + again},
		"one event only": {paid + "30d, count: {eq: 1}}", "", ignoreCase, month + again},
		"fewer values":   {"audience: a\nwhen: {event: A, where: {plan: {neq: pro}}, within: 30d}", "", ignoreCase, month + again},
		"since": {
			"audience: a\nwhen: {event: B, since: {event: A, where: {plan: pro}}, within: 30d}", "",
			audience.EditChange{Path: strings.Fields("when since where plan ci"), Value: true}, month + again,
		},
		"a short window":  {paid + "1d}", "", ignoreCase, nothing},
		"an added name":   {paid + "30d}", "", audience.EditChange{Path: strings.Fields("when event"), Value: []any{"A", "a"}}, nothing},
		"marked as meant": {paid + "30d}", "", audience.EditChange{Path: ignoreCase.Path, Value: false}, nothing},
		"lost anyway":     {"audience: a\nwhen: {event: B, within: 30d}", paid + "30d}", ignoreCase, nothing},
		"not stored":      {"audience: b\nwhen: {event: B}", paid + "30d}", ignoreCase, ""},
		"a reference": {
			"audience: a\nwhen: {all: [{event: A, where: {plan: pro}, within: 5d}, {audience: b}]}\n---\n{audience: b, when: {event: B}}", "",
			audience.EditChange{Path: strings.Fields("when all 0 where plan ci"), Value: true}, "the edit loses 2d of history, from before 1970-04-08 00:00 UTC" + inAny,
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

func TestSuggestedEditSaysThatItLosesImports(t *testing.T) {
	t.Parallel()
	const paid = "\nwhen: {event: A, where: {plan: pro}, within: "
	ignoreCase := audience.EditChange{Path: strings.Fields("when where plan ci"), Value: true}
	addName := audience.EditChange{Path: strings.Fields("when event"), Value: []any{"A", "a"}}
	for name, c := range map[string]struct {
		within, draft string
		change        audience.EditChange
		want          bool
	}{
		"a stored condition":   {"lifetime", "audience: a" + paid + "lifetime}", ignoreCase, true},
		"a draft inherits it":  {"90d", "audience: a" + paid + "100d}", ignoreCase, true},
		"a new one shares it":  {"lifetime", "audience: b" + paid + "lifetime}", ignoreCase, true},
		"an added name":        {"lifetime", "audience: a" + paid + "lifetime}", addName, false},
		"outside their window": {"30d", "audience: a" + paid + "30d}", ignoreCase, false},
	} {
		stored, draft := "audience: a"+paid+c.within+"}", parse(t, c.draft)
		h := apply(t, fresh(t), 1, stored)
		h.addImport(&Import{Received: map[uint64]Period{h.set.Lookbacks()[0].ID: {50 * day, 60 * day}}}, 1, 60*day)
		edit := &audience.Edit{Definition: draft[0].Audience, Changes: []audience.EditChange{c.change}}
		if got := h.reviewEdits(parse(t, stored), draft, 100*day, 0).loss(edit); strings.Contains(got, importsLoss) != c.want {
			t.Errorf("%s: got %q, want the loss of the import: %v", name, got, c.want)
		}
	}
}
