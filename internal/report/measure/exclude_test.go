package measure

import (
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/usher-audiences/usher"
	"github.com/usher-audiences/usher/bus"
	"github.com/usher-audiences/usher/rules"
	"github.com/usher-audiences/usher/rules/audience"
	"github.com/usher-audiences/usher/rules/membership"
)

const excludable = `
- {audience: offer, when: {event: Viewed}, holdout: {percent: 50}, goal: {event: Bought, within: 1d, sum: {formula: properties.total}}}
- {audience: staff, when: {trait: staff, eq: true}}
- {audience: team, when: {audience: staff}}
- {audience: listed, when: {trait: list_listed, eq: tag}}
- {audience: either, when: {any: [{audience: listed}, {audience: staff}]}}
- {attribute: orders, value: {event: Bought}}
- {audience: buyers, when: {attribute: orders, gte: 1}}
- {audience: follower, when: {audience: offer}}
- {audience: second, when: {audience: follower}}
- {audience: paused, when: {trait: staff, eq: true}, status: paused}
- {audience: sampled, when: {trait: staff, eq: true}, holdout: {percent: 10}}
- {entity: order, id: order_id, events: [Bought]}
- {audience: large, scope: order, when: {event: Bought}}
`

func parseExcludable(t *testing.T) []*audience.Definition {
	t.Helper()
	all, err := rules.Parse("", []byte(excludable))
	if err != nil {
		t.Fatal(err)
	}
	return all
}

func TestAudiencesThatCannotBeExcluded(t *testing.T) {
	t.Parallel()
	all := parseExcludable(t)
	for key, want := range map[membership.AudienceKey]error{
		"team": nil, "buyers": nil, "missing": bus.ErrUnknownAudience, "attribute:orders": bus.ErrUnknownAudience,
		"offer": ErrNotExcludable, "second": ErrNotExcludable, "paused": ErrNotExcludable, "sampled": ErrNotExcludable, "large": ErrNotExcludable,
	} {
		if _, err := newExcluded(all, all[0], key); !errors.Is(err, want) {
			t.Errorf("%s: got %v, want %v", key, err, want)
		}
	}
}

func TestMembershipAtTheEnrollmentDecides(t *testing.T) {
	t.Parallel()
	const enrolled = 100
	type history = []memberTransition
	enter := func(at int64, cause membership.Cause) memberTransition {
		return memberTransition{Type: usher.Entered, Key: "u", At: time.UnixMilli(at), Cause: cause}
	}
	exit := func(at int64, cause membership.Cause) memberTransition {
		return memberTransition{Type: usher.Exited, Key: "u", At: time.UnixMilli(at), Cause: cause}
	}
	const traits, edit, changed, merged = membership.CauseTraits, membership.CauseRuleChanged, membership.CauseChanged, membership.CauseMerge
	imported, signIn := enter(150, traits), history{enter(50, traits), exit(150, merged), enter(150, merged)}
	imported.Imported = true
	signIn[0].Key, signIn[1].Key, signIn[2].MergedWith = "guest", "guest", "guest"
	all := parseExcludable(t)
	for name, c := range map[string]struct {
		of      membership.AudienceKey
		history history
		want    Exclusion
	}{
		"a member":                    {"staff", history{enter(50, traits)}, Exclusion{HeldOut: 1}},
		"by the same event":           {"staff", history{enter(enrolled, traits)}, Exclusion{HeldOut: 1}},
		"left afterwards":             {"staff", history{enter(50, traits), exit(150, traits)}, Exclusion{HeldOut: 1}},
		"left before":                 {"staff", history{enter(50, traits), exit(60, traits)}, Exclusion{}},
		"a carried value changed":     {"staff", history{enter(50, traits), exit(60, changed), enter(60, changed)}, Exclusion{HeldOut: 1}},
		"a member as a guest":         {"staff", signIn, Exclusion{HeldOut: 1}},
		"joined later":                {"staff", history{enter(150, traits)}, Exclusion{Later: 1}},
		"joined later, then an edit":  {"staff", history{enter(150, traits), exit(160, edit), enter(170, edit)}, Exclusion{Later: 1}},
		"a new audience":              {"team", history{enter(150, edit)}, Exclusion{HeldOut: 1, Assumed: 1}},
		"an import":                   {"staff", history{imported}, Exclusion{HeldOut: 1, Assumed: 1}},
		"an upload":                   {"listed", history{enter(150, traits)}, Exclusion{HeldOut: 1, Assumed: 1}},
		"an upload or another trait":  {"either", history{enter(150, traits)}, Exclusion{Later: 1}},
		"a new audience of behaviour": {"buyers", history{enter(150, edit)}, Exclusion{Later: 1}},
	} {
		x, err := newExcluded(all, all[0], c.of)
		if err != nil {
			t.Fatal(err)
		}
		collected := newCollector(all[0])
		collected.set("u", rules.Enrollment{At: enrolled, HeldOut: true}, true)
		collected.set("other", rules.Enrollment{At: enrolled, HeldOut: true}, true)
		m := newMembers(collected, x)
		for i := range c.history {
			m.add(&c.history[i])
		}
		c.want.Audience = c.of
		got := m.remove()
		if left := collected.report(time.UnixMilli(enrolled)).HeldOut.Enrolled; *got != c.want || left != 2-c.want.HeldOut {
			t.Errorf("%s: got %+v and %d users left, want %+v", name, *got, left, c.want)
		}
	}
}

func TestReportNamesTheFailuresOfAFormula(t *testing.T) {
	t.Parallel()
	r := newReport(parseExcludable(t)[0], []rules.Enrollment{{Converted: true, Revenue: 5, FormulaFailures: 2}, {HeldOut: true, FormulaFailures: 1}}, time.UnixMilli(1))
	var text strings.Builder
	if err := r.WriteText(&text); err != nil {
		t.Fatal(err)
	}
	if r.FormulaFailures != 3 || !strings.Contains(text.String(), "no amount for 3 ") || !strings.Contains(text.String(), "REVENUE") {
		t.Errorf("got %d failures and:\n%swant 3, in a report with revenue", r.FormulaFailures, &text)
	}
}
