package session_test

import (
	"testing"

	"github.com/usher-audiences/usher/actors/session"
	"github.com/usher-audiences/usher/rules"
	"github.com/usher-audiences/usher/rules/membership"
)

func TestEditsDoNotPostponeThePurgeOfAnExpiredVisitor(t *testing.T) {
	t.Parallel()
	const day = 24 * 60 * 60 * 1000
	edit := func(revision uint64) rules.Input {
		set := compileYAML(t, revision, never).WithForgetAnonymous(day)
		return rules.Input{Kind: rules.RulesInput, At: start + int64(revision)*day, Seq: revision, Rules: set}
	}
	cfg := session.Config{Forget: 365 * day}
	s := session.New("a", edit(1).Rules, cfg)
	event, err := s.Rules().DecodeEvent([]byte(`{"event":"A","anonymousId":"a"}`), membership.JSON)
	if err != nil {
		t.Fatal(err)
	}
	for _, in := range []rules.Input{{At: start, Seq: 1, Event: event}, edit(2), edit(3)} {
		if _, err := s.Step(rules.NewEvaluator(), in); err != nil {
			t.Fatal(err)
		}
		if got := s.Silent() + int64(cfg.Forget) - start; got != day {
			t.Errorf("message %d: got a purge %d ms after the event, want %d", in.Seq, got, day)
		}
	}
	if !session.NewProbe(cfg).Unaffected("a", s.Encode(nil), s.Rules(), edit(4)) {
		t.Error("the next edit: got the empty snapshot rewritten, want it skipped")
	}
}
