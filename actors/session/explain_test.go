package session_test

import (
	"strings"
	"testing"

	"github.com/usher-audiences/usher/actors/session"
	"github.com/usher-audiences/usher/rules"
	"github.com/usher-audiences/usher/rules/audience"
	"github.com/usher-audiences/usher/rules/membership"
)

// TestEveryKindIsExplained checks that every kind of condition is named, and that a false one states its
// unmet requirement.
func TestEveryKindIsExplained(t *testing.T) {
	for _, when := range audience.Examples() {
		set := compileYAML(t, 1, "audience: a\nwhen: "+when+"\n---\naudience: buyers\nwhen: {event: Order Completed}\n---\nattribute: views\nvalue: {event: Product Viewed}\n---\nmodel: account\n")
		s, ev := session.New("u", set, session.Config{}), rules.NewEvaluator()
		event, err := set.DecodeEvent([]byte(`{"event":"Other","userId":"u"}`), membership.JSON)
		if err != nil {
			t.Fatal(err)
		}
		if _, err := s.Step(ev, rules.Input{Kind: rules.EventInput, At: start, Seq: 1, Event: event}); err != nil {
			t.Fatal(err)
		}
		x, ok := s.Explain(start+1, "a", nil)
		if !ok || x.When.Condition == "" {
			t.Errorf("%s: got %+v", when, x)
		}
		leaf := len(x.When.Of) == 0 && len(x.When.Steps) == 0
		if !x.When.True && leaf && x.When.Missing == "" {
			t.Errorf("%s: it is false, and says nothing of what it lacks: %+v", when, x.When)
		}
	}
}

// TestLastingIsExplained checks that a sequence with `lasts` reports its own end, not the session's.
func TestLastingIsExplained(t *testing.T) {
	const minute = 60 * 1000
	for when, ends := range map[string]int64{
		"{sequence: [{event: A}, {event: B}], lasts: 1h}":                         start + 61*minute,
		"{sequence: [{event: A}, {event: B}], within: 2h, lasts: 1h}":             start + 61*minute,
		"{sequence: [{event: A}, {absent: C, for: 1m}], lasts: 1h}":               start + 61*minute,
		"{not: {sequence: [{event: A}, {event: B}], lasts: 1h}}":                  start + 61*minute,
		"{sequence: [{event: A}, {event: B}], within: 2h}":                        start + 31*minute,
		"{any: [{sequence: [{event: A}, {event: B}], lasts: 1h}, {event: None}]}": start + 61*minute,
	} {
		set := compileYAML(t, 1, "audience: a\nwhen: "+when+"\n")
		s, ev := session.New("u", set, session.Config{}), rules.NewEvaluator()
		for i, name := range []string{"A", "B"} {
			event, err := set.DecodeEvent([]byte(`{"event":"`+name+`","userId":"u"}`), membership.JSON)
			if err != nil {
				t.Fatal(err)
			}
			if _, err := s.Step(ev, rules.Input{Kind: rules.EventInput, At: start + int64(i)*minute, Seq: uint64(i + 1), Event: event}); err != nil {
				t.Fatal(err)
			}
		}
		x, ok := s.Explain(start+minute+1, "a", nil)
		if !ok || x.When.Changes == nil || *x.When.Changes != ends || x.Changes == nil || *x.Changes != ends {
			t.Errorf("%s: changes %v and %v, want %d", when, x.When.Changes, x.Changes, ends)
		}
		for _, c := range s.View().Conditions {
			if c.Changes != nil && *c.Changes != ends {
				t.Errorf("%s: inspected, %s changes at %d, want %d", when, c.Condition, *c.Changes, ends)
			}
		}
	}
}

func TestInvalidZoneOfMaxEntriesIsExplained(t *testing.T) {
	const (
		invalid = " (the trait z is not an IANA time zone)"
		counted = "entries are counted per day in Asia/Tokyo" + invalid
	)
	set := compileYAML(t, 1, "{audience: a, when: {trait: in, eq: 1}, max_entries: {count: 1, per: day, tz: {trait: z, else: Asia/Tokyo}}}")
	s, ev := session.New("u", set, session.Config{}), rules.NewEvaluator()
	for i, step := range []struct{ traits, want string }{
		{`"in":0`, ""},
		{`"z":"Mars"`, counted},
		{`"in":1`, counted},
		{`"in":0`, "entered 1 of 1 times per day in Asia/Tokyo" + invalid},
		{`"z":"Asia/Seoul"`, "entered 1 of 1 times per day in Asia/Seoul"},
	} {
		event, err := set.DecodeEvent([]byte(`{"type":"identify","userId":"u","traits":{`+step.traits+`}}`), membership.JSON)
		if err != nil {
			t.Fatal(err)
		}
		at := start + int64(i)
		if _, err := s.Step(ev, rules.Input{Kind: rules.EventInput, At: at, Seq: uint64(i + 1), Event: event}); err != nil {
			t.Fatal(err)
		}
		x, _ := s.Explain(at, "a", nil)
		var texts []string
		for _, gate := range x.Gates {
			texts = append(texts, gate.Text)
		}
		if got := strings.Join(texts, "; "); got != step.want {
			t.Errorf("after %s: got %q, want %q", step.traits, got, step.want)
		}
	}
}
