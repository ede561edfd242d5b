package session_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/usher-audiences/usher/actors/session"
	"github.com/usher-audiences/usher/rules"
	"github.com/usher-audiences/usher/rules/membership"
)

func TestFormulaConditionsShowTheirValues(t *testing.T) {
	t.Parallel()
	const when = "{formula: cart > 1.5 * usual, with: {cart: {sum: n, of: A}, usual: {trait: usual}}}"
	set := compileYAML(t, 1, "- {audience: a, when: "+when+"}\n- {audience: b, when: {not: "+when+"}}")
	s := session.New("u", set, session.Config{})
	event, err := set.DecodeEvent([]byte(`{"event":"A","userId":"u","properties":{"n":16}}`), membership.JSON)
	if err != nil {
		t.Fatal(err)
	}
	out, err := s.Step(rules.NewEvaluator(), rules.Input{Kind: rules.EventInput, At: start, Seq: 1, Event: event})
	if err != nil || len(out.Transitions) != 1 {
		t.Fatalf("got %v, %v; want the entry into b", out.Transitions, err)
	}
	if got, want := fmt.Sprint(out.Transitions[0].Because[0].Observed), "map[cart:16 usual:<nil>]"; got != want {
		t.Errorf("because: got %s, want %s", got, want)
	}
	const want = "usual is not set"
	if x, _ := s.Explain(start, "a", nil); !strings.Contains(x.When.Missing, want) || x.When.Unread != "" {
		t.Errorf("got %+v, want only the shortfall %q", x.When, want)
	}
	if x, _ := s.Explain(start, "b", nil); !strings.Contains(x.When.Of[0].Unread, want) {
		t.Errorf("negated: got %+v, want %q", x.When.Of[0], want)
	}
	if got := set.Attributes(); len(got) > 0 {
		t.Errorf("attributes: got %v, want none", got)
	}
}
