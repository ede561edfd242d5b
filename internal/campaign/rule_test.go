package campaign

import (
	"os"
	"strings"
	"testing"

	"github.com/usher-audiences/usher/rules"
	"github.com/usher-audiences/usher/rules/audience"
	"github.com/usher-audiences/usher/rules/membership"
)

func parseDefinitions(t *testing.T, text string) map[membership.AudienceKey]*audience.Definition {
	t.Helper()
	parsed, err := rules.Parse("rule.yaml", []byte(text))
	if err != nil {
		t.Fatal(err)
	}
	all := make(map[membership.AudienceKey]*audience.Definition)
	for _, d := range parsed {
		all[d.Audience] = d
	}
	return all
}

func TestOnlyAShortAbsenceWithoutAHoldFiresOnBacklog(t *testing.T) {
	t.Parallel()
	const absence = "{sequence: [{event: A}, {absent: B, for: 15m}]}"
	const others = "{audience: bare, when: " + absence + "}, {audience: waits, hold_for: 5m, when: " + absence + "}"
	for _, c := range []struct {
		when string
		want bool
	}{
		{absence, true},
		{absence + ", hold_for: 5m", false},
		{"{held: " + absence + ", for: 5m}", false},
		{"{all: [{event: C}, " + absence + "]}", true},
		{"{none: [" + absence + "]}", false},
		{"{sequence: [{event: A}, {event: B}]}", false},
		{"{sequence: [{event: A}, {absent: B, for: 1d}], lasts: 1d}", true},
		{"{sequence: [{event: A}, {absent: B, for: 14d}], lasts: 1d}", false},
		{"{audience: bare}", true},
		{"{audience: bare, is: not_member}", false},
		{"{audience: waits}", false},
		{"{audience: elsewhere}", false},
	} {
		all := parseDefinitions(t, "["+others+", {audience: a, when: "+c.when+"}]")
		if got := FiresOnBacklog(all["a"], all); got != c.want {
			t.Errorf("%s: got %t, want %t", c.when, got, c.want)
		}
	}
}

func TestOnlyAChangeThatCanRecurGoesUnsent(t *testing.T) {
	t.Parallel()
	const anyChange = "{changed: x, within: 1d}"
	changed := func(sides string) string { return "{changed: x, " + sides + ", within: 1d}" }
	for when, want := range map[string]string{
		anyChange:                                "x",
		changed("to: [free, trial]"):             "x",
		changed("to: {gte: 10}"):                 "x",
		changed("from: [a, b], to: [b, c]"):      "x",
		"{all: [{event: A}, " + anyChange + "]}": "x",
		"{audience: inner}":                      "x",

		changed("to: free"):                                           "",
		changed("to: [free]"):                                         "",
		changed("from: pro"):                                          "",
		changed("from: {exists: false}"):                              "",
		changed("to: {exists: false}"):                                "",
		changed("from: {lt: 10}, to: {gte: 10}"):                      "",
		changed("from: [pro, team], to: [free, trial]"):               "",
		changed("from: {not_in: [a, b]}, to: [a, b]"):                 "",
		"{none: [" + anyChange + "]}":                                 "",
		"{audience: inner, is: not_member}":                           "",
		"{all: [" + anyChange + ", {not: {changed: x, within: 1s}}]}": "",
	} {
		all := parseDefinitions(t, "[{audience: inner, when: "+anyChange+"}, {audience: a, when: "+when+"}]")
		if got := UnsentChanges(all["a"], all); got != want {
			t.Errorf("%s: got %q, want %q", when, got, want)
		}
	}
}

func TestRecipesSuitATrigger(t *testing.T) {
	t.Parallel()
	page, err := os.ReadFile("../../docs/reference/recipes.md")
	if err != nil {
		t.Fatal(err)
	}
	blocks := strings.Split(string(page), "```yaml\n")[1:]
	if len(blocks) == 0 {
		t.Fatal("the page has no recipes")
	}
	for _, block := range blocks {
		text, _, _ := strings.Cut(block, "```")
		all := parseDefinitions(t, text)
		for key, d := range all {
			if FiresOnBacklog(d, all) {
				t.Errorf("%s needs hold_for", key)
			}
			if d.IsAudience() && UnsentChanges(d, all) != "" {
				t.Errorf("%s sends only the first of several changes", key)
			}
			if d.IsAudience() && CountsUnsentEntries(d) {
				t.Errorf("%s needs new_entries_only", key)
			}
		}
	}
}
