package session_test

import (
	"testing"

	"github.com/usher-audiences/usher/actors/session"
	"github.com/usher-audiences/usher/internal/wire/activity"
	"github.com/usher-audiences/usher/rules"
	"github.com/usher-audiences/usher/rules/membership"
)

func TestEventsKeepTheNoActivityOfTheirTime(t *testing.T) {
	set := compileYAML(t, 1, "audience: here\nwhen: {session: events, gte: 1}\n")
	cfg := session.Config{NoActivityBefore: []activity.Period{{Until: start}, {Until: start + 10, Names: []string{"Tab *"}}}}
	for after, want := range map[int64]bool{0: true, 1: false, 10: false, 11: true} {
		s, err := session.New("a", set, cfg).Copy() // which must keep the lists
		if err != nil {
			t.Fatal(err)
		}
		event, err := set.DecodeEvent([]byte(`{"userId":"a","event":"Tab Open"}`), membership.JSON)
		if err != nil {
			t.Fatal(err)
		}
		if _, err := s.Step(rules.NewEvaluator(), rules.Input{Kind: rules.EventInput, At: start + after, Seq: 1, Event: event}); err != nil {
			t.Fatal(err)
		}
		if got := s.View().Session != nil; got != want {
			t.Errorf("%d ms after the first change: starts a session: %t, want %t", after, got, want)
		}
	}
}
