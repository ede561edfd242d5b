package sizing

import (
	"encoding/json"
	"maps"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/usher-audiences/usher/actors/dryrun"
	"github.com/usher-audiences/usher/actors/session"
	"github.com/usher-audiences/usher/internal/testutil"
	"github.com/usher-audiences/usher/rules"
	"github.com/usher-audiences/usher/rules/audience"
	"github.com/usher-audiences/usher/rules/membership"
)

const (
	short = 5 * Day
	idle  = Day / 48
	start = int64(1_800_000_000_000)
)

func sessionConfig() session.Config { return session.Config{Idle: idle, Forget: 365 * Day} }

func compile(t *testing.T, text string) (*rules.RuleSet, []*audience.Definition) {
	t.Helper()
	defs, err := rules.Parse("test.yaml", []byte(text))
	testutil.Must(t, err)
	var versioned []audience.Versioned
	for _, d := range defs {
		versioned = append(versioned, audience.Versioned{Definition: d, Version: 1})
	}
	set, err := rules.Compile(1, versioned)
	testutil.Must(t, err)
	return set.WithRows(nil).WithForgetAnonymous(30 * Day).WithForgetBlank(short), defs
}

// keeperCases are definitions with the descriptions of their keepers. A visitor who sends A, and then B, meets each.
func keeperCases() map[string][]string {
	const (
		everybody = "x keeps every anonymous visitor for 30d, because "
		entrants  = "x keeps anonymous visitors who enter it "
	)
	return map[string][]string{
		"audience: x\nwhen: {event: A, within: 5d}":                                                       nil,
		"audience: x\nwhen: {all: [{event: A}, {session: pages, gte: 0}]}\nlinger: 1d":                    nil,
		"audience: x\nwhen: {all: [{trait: plan, eq: pro}, {none: [{event: C}]}]}":                        nil,
		"audience: x\nwhen: {all: [{event: A}, {bucket: {percent: 50}}]}":                                 nil,
		"audience: x\nwhen: {none: [{event: C}]}\nstatus: paused":                                         nil,
		"entity: o\nid: id\nevents: [A]\n---\naudience: x\nscope: o\nwhen: {event: A}":                    nil,
		"audience: x\nwhen: {session: number, eq: 1}":                                                     {everybody + "it reads the session's number"},
		"audience: x\nwhen: {event: C}\ncarry: {n: {session: number}}":                                    {everybody + "it reads the session's number"},
		"audience: x\nwhen: {context: locale, eq: de}\nstatus: paused":                                    {everybody + "it remembers a context value"},
		"audience: x\nwhen: {event: C}\ncarry: {l: {context: locale, trusted_only: true}}":                {"x keeps anonymous visitors whose trusted events have that context for 30d, because it remembers a context value"},
		"audience: x\nwhen: {none: [{event: A, within: 1d}]}":                                             {everybody + "its rule is true without any event"},
		"audience: y\nwhen: {event: A}\n---\naudience: x\nwhen: {not: {audience: y}}":                     {everybody + "its rule is true without any event"},
		"audience: x\nwhen: {all: [{event: C}, {held: {none: [{event: A}]}, for: 1h}]}":                   {everybody + "its held condition is true without any event"},
		"audience: x\nwhen: {bucket: {percent: 99.99}}":                                                   {"x keeps anonymous visitors in its bucket for 30d, because its rule is true without any event"},
		"audience: x\nwhen: {event: A, within: lifetime, count: 9}":                                       {"x keeps anonymous visitors with event A for 30d, because it counts over a lifetime"},
		"audience: x\nwhen: {formula: n > 9.0, with: {n: {event: A, within: 14d}}}":                       {"x keeps anonymous visitors with event A for up to 14d, because its window is that long"},
		"attribute: x\nvalue: {event: A, within: 45d}":                                                    {"attribute:x keeps anonymous visitors with event A for up to 45d, because its window is that long"},
		"audience: x\nwhen: {sequence: [{event: C}, {event: D}], lasts: 9d}":                              {"x keeps every anonymous visitor for up to 10d, because their sessions can matter that long"},
		"audience: x\nwhen: {event: A, since: B}":                                                         {"x keeps anonymous visitors with event B for 30d, because `since` remembers that event"},
		"audience: x\nwhen: {event: A}\nmax_entries: {count: 1, per: day}":                                {entrants + "for 30d, because max_entries counts their entries"},
		"audience: x\nwhen: {event: A, within: 4d}\nlinger: 3d":                                           {entrants + "for up to 7d, because its linger or cooldown is still running"},
		"audience: x\nwhen: {event: A, within: 1d}\ncooldown: 9d":                                         {entrants + "for up to 10d, because its linger or cooldown is still running"},
		"audience: x\nwhen: {event: A}\nholdout: {percent: 10}":                                           {entrants + "until its measurement ends, because they are enrolled"},
		"entity: x\nid: id\nevents: [A]\nowned: true":                                                     {"entity:x keeps anonymous visitors who own one until that expires, because their erasure must reach it"},
		"audience: x\nwhen: {event: C}\ngoal: {event: A, within: 1d}\nstatus: shadow":                     {"x keeps anonymous visitors with event A for 30d, because its goal counts that event"},
		"audience: y\nwhen: {event: A}\n---\ncap: x\naudiences: [y]\nmax_entries: {count: 1, within: 1d}": {"cap:x keeps anonymous visitors who enter one of its audiences for 30d, because it counts their entries"},
	}
}

func TestKeepersSayWhomTheyKeepAndWhy(t *testing.T) {
	t.Parallel()
	for text, want := range keeperCases() {
		t.Run("", func(t *testing.T) {
			t.Parallel()
			set, _ := compile(t, text)
			var got []string
			for _, k := range Distinct(set.Keepers(short, idle), set) {
				got = append(got, Describe(&k, set))
			}
			if !slices.Equal(got, want) {
				t.Errorf("%s:\n got %q\nwant %q", text, got, want)
			}
			fields := map[string]any{"properties": map[string]any{"id": "1"}, "context": map[string]any{"locale": "de"}}
			visit := []audience.TestInput{{Call: "track", Name: "A", Event: fields}, {At: 1000, Call: "track", Name: "B", Event: fields}}
			if kept := checkAgreement(t, text, set, visit); (len(kept) > 0) != (len(want) > 0) {
				t.Errorf("%s: got %d keepers of a visitor, want %d", text, len(kept), len(want))
			}
			checkPasserBy(t, text, set)
		})
	}
}

func TestAnnouncementIsNotAdvisedToDropItsLimit(t *testing.T) {
	t.Parallel()
	const limited = "audience: x\nwhen: {event: A}\nmax_entries: {count: 1, per: lifetime, new_entries_only: true}\n"
	for schedule, want := range map[string]string{
		"schedule: {start: 2090-01-01}":                 "cooldown",
		"schedule: {start: 2090-01-01, announce: true}": "user: known",
	} {
		set, _ := compile(t, limited+schedule)
		if got := set.Keepers(short, idle); len(got) != 1 || !strings.Contains(got[0].Remedy, want) {
			t.Errorf("%s: got %+v, want one remedy with %q", schedule, got, want)
		}
	}
}

// TestKeepersAgreeWithTheEngineOnTheRecipes sends each beginning of each recipe's tests as an anonymous visitor.
func TestKeepersAgreeWithTheEngineOnTheRecipes(t *testing.T) {
	t.Parallel()
	page, err := os.ReadFile("../../../docs/reference/recipes.md")
	testutil.Must(t, err)
	var kept, blank int
	for _, part := range strings.Split(string(page), "\n## ")[1:] {
		name, _, _ := strings.Cut(part, "\n")
		_, rest, _ := strings.Cut(part, "```yaml\n")
		text, _, _ := strings.Cut(rest, "```")
		set, defs := compile(t, text)
		checkPasserBy(t, name, set)
		for _, d := range defs {
			for _, test := range d.Tests {
				visit := slices.DeleteFunc(slices.Clone(test.Timeline), func(in audience.TestInput) bool { return in.Call != "track" && in.Call != "page" })
				for n := range visit {
					if len(checkAgreement(t, name+": "+test.Name, set, visit[:n+1])) > 0 {
						kept++
					} else {
						blank++
					}
				}
			}
		}
	}
	if kept < 20 || blank < 20 {
		t.Errorf("got %d kept and %d blank visitors, want at least 20 of each", kept, blank)
	}
}

// checkPasserBy checks that a visitor with ordinary events is kept by exactly the broad keepers' definitions.
func checkPasserBy(t *testing.T, name string, set *rules.RuleSet) {
	t.Helper()
	inApp := map[string]any{"context": map[string]any{"app": map[string]any{"version": "99.0.0"}}}
	kept := checkAgreement(t, name+": a passer-by", set, []audience.TestInput{
		{Call: "page", Name: "Other"},
		{At: 1000, Call: "track", Name: "Other"},
		{At: 2000, Call: "screen", Name: "Other", Event: inApp},
	})
	broad := slices.ContainsFunc(set.Keepers(short, idle), func(k rules.Keeper) bool { return k.Broad })
	if got := slices.ContainsFunc(kept, func(k *rules.Keeper) bool { return k.Broad }); got != broad {
		t.Errorf("%s: a broad keeper keeps a passer-by: got %t, want %t", name, got, broad)
	}
}

// checkAgreement compares the keepers of a visitor with the expiry that the engine gives them, and returns them.
func checkAgreement(t *testing.T, name string, set *rules.RuleSet, visit []audience.TestInput) []*rules.Keeper {
	t.Helper()
	run := dryrun.New(set, sessionConfig(), func(*membership.Published) {})
	for i, in := range visit {
		event := make(map[string]any)
		maps.Copy(event, in.Event)
		delete(event, "userId")
		delete(event, "timestamp")
		maps.Copy(event, map[string]any{"type": in.Call, "event": in.Name, "name": in.Name, "anonymousId": "visitor"})
		body, err := json.Marshal(event)
		testutil.Must(t, err)
		testutil.Must(t, run.Apply(dryrun.Message{Kind: rules.EventInput, At: start + int64(in.At), Seq: uint64(i + 1), Body: body}))
	}
	user := run.Session("visitor")
	heard := user.LastRenewal()
	future, err := NewFollower(sessionConfig(), short, set.Keepers(short, idle)).Follow(user, nil)
	testutil.Must(t, err)
	stay, longest := min(audience.Millis(future.Expires-heard), Horizon), short
	for _, k := range future.KeptBy {
		longest = max(longest, Stay(k, set))
	}
	const tolerance = Day / 24 // a member's short linger is added to any expiry
	if (stay > short) != (len(future.KeptBy) > 0) || stay > longest+tolerance {
		t.Errorf("%s, after %d events: the engine keeps the visitor for %v, but %d keepers say up to %v", name, len(visit), stay, len(future.KeptBy), longest)
	}
	return future.KeptBy
}
