package audience

import (
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/usher-audiences/usher/rules/membership"
)

// checkParsed reads definitions that must be well formed.
func checkParsed(t *testing.T, texts ...string) []*Definition {
	t.Helper()
	defs, err := Parse("set.yaml", []byte(strings.Join(texts, "\n---\n")))
	if err != nil {
		t.Fatal(err)
	}
	return defs
}

// checkMessages returns the first lines of an error's diagnostics.
func checkMessages(t *testing.T, err error) []string {
	t.Helper()
	if err == nil {
		return nil
	}
	var ds Diagnostics
	if !errors.As(err, &ds) {
		t.Fatalf("got a %T, want Diagnostics", err)
	}
	var out []string
	for _, d := range ds {
		out = append(out, fmt.Sprintf("%d: %s", d.Line, d.Message))
	}
	return out
}

func TestCheckSetAcceptsSoundSets(t *testing.T) {
	sound := checkParsed(t,
		"audience: a\nwhen: {event: X}",
		"audience: b\nwhen: {all: [{audience: a}, {audience: c}]}",
		"audience: c\nwhen: {any: [{audience: a}, {event: Y}]}",
		"audience: d\nwhen: {none: [{event: Y}]}",
	)
	if err := CheckSet(sound); err != nil {
		t.Error(err)
	}
	if err := CheckSet(nil); err != nil {
		t.Error(err)
	}
}

func TestCheckSetFindsEverything(t *testing.T) {
	for _, c := range []struct {
		name  string
		texts []string
		want  []string
	}{
		{"a key twice", []string{"audience: a\nwhen: {event: X}", "audience: a\nwhen: {event: Y}"}, []string{`4: audience "a" is defined twice`}},
		{"an unknown reference", []string{"audience: buyers\nwhen: {event: X}", "audience: b\nwhen: {audience: buyer}"}, []string{`5: there is no audience "buyer"`}},
		{"itself", []string{"audience: a\nwhen: {audience: a}"}, []string{"2: circular audience references: a -> a"}},
		{
			"a circle of three, entered from outside",
			[]string{
				"audience: a\nwhen: {any: [{event: X}, {audience: c}]}", "audience: b\nwhen: {audience: d}",
				"audience: c\nwhen: {held: {audience: b}, for: 1m}", "audience: d\nwhen: {at_least: {n: 1, of: [{audience: c}]}}",
			},
			[]string{"11: circular audience references: c -> b -> d -> c"},
		},
		{
			"two circles and a lone none",
			[]string{
				"audience: a\nwhen: {audience: b}", "audience: b\nwhen: {audience: a}",
				"audience: c\nwhen: {none: [{event: X}]}", "audience: d\nwhen: {all: [{audience: d}]}",
			},
			[]string{
				"5: circular audience references: a -> b -> a",
				"11: circular audience references: d -> d",
			},
		},
	} {
		got := checkMessages(t, CheckSet(checkParsed(t, c.texts...)))
		if strings.Join(got, "\n") != strings.Join(c.want, "\n") {
			t.Errorf("%s: got\n%s\nwant\n%s", c.name, strings.Join(got, "\n"), strings.Join(c.want, "\n"))
		}
	}
}

func TestCheckSetNamesTheNearestAudience(t *testing.T) {
	src := "audience: buyers\nwhen: {event: X}\n---\naudience: b\nwhen: {audience: buyer}"
	err := CheckSet(checkParsed(t, src))
	var ds Diagnostics
	if !errors.As(err, &ds) {
		t.Fatalf("got %v", err)
	}
	const want = `set.yaml:5:7: there is no audience "buyer"
    5 | when: {audience: buyer}
      |       ^
  did you mean "buyers"?`
	if got := ds.WithSource("set.yaml", []byte(src)).Error(); got != want {
		t.Errorf("got\n%s\nwant\n%s", got, want)
	}
}

func TestCheckSetRefusesTooManyAudiences(t *testing.T) {
	when := conditionOfText(t, "{event: X}")
	defs := make([]*Definition, AudiencesMax+1)
	for i := range defs {
		defs[i] = &Definition{Audience: membership.AudienceKey(fmt.Sprintf("a%d", i)), When: when}
	}
	if err := CheckSet(defs[:AudiencesMax]); err != nil {
		t.Errorf("at the limit: %v", err)
	}
	if got := checkMessages(t, CheckSet(defs)); len(got) != 1 || got[0] != "0: 100001 audiences: the limit is 100000" {
		t.Errorf("got %q", got)
	}
}

func TestCheckSetFollowsALongCycle(t *testing.T) {
	defs := make([]*Definition, AudiencesMax)
	for i := range defs {
		next := membership.AudienceKey(fmt.Sprintf("a%d", (i+1)%len(defs)))
		defs[i] = &Definition{Audience: membership.AudienceKey(fmt.Sprintf("a%d", i)), When: &Membership{Audience: next}}
	}
	got := checkMessages(t, CheckSet(defs))
	if len(got) != 1 || !strings.HasSuffix(got[0], "a0 -> a1 -> a2 -> a3 -> a4 -> a5 -> a6 -> a7 -> a8 -> a9 -> ... -> a0") {
		t.Errorf("got %q", got)
	}
}
