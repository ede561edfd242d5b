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
		if got := s.RetentionStart() + int64(cfg.Forget) - start; got != day {
			t.Errorf("message %d: got a purge %d ms after the event, want %d", in.Seq, got, day)
		}
	}
	if !session.NewProbe(cfg).Unaffected("a", s.Encode(nil), s.Rules(), edit(4)) {
		t.Error("the next edit: got the empty snapshot rewritten, want it skipped")
	}
}

func TestSignedInAsExpiresAsInAnExplanation(t *testing.T) {
	t.Parallel()
	const day = 24 * 60 * 60 * 1000
	set := compileYAML(t, 1, "audience: a\nwhen: {event: Never}")
	cfg, ev := session.Config{Forget: 10 * day}, rules.NewEvaluator()
	device := session.New("device", set, cfg)
	link := rules.Transfer{Kind: rules.LinkTransfer, From: "ann", To: "device", Link: rules.Link{User: "ann", At: start}}
	if _, err := device.Step(ev, rules.Input{Kind: rules.TransferInput, At: start, Seq: 2, Transfer: &link}); err != nil {
		t.Fatal(err)
	}
	for days, want := range map[int64]membership.UserKey{0: "ann", 9: "ann", 11: ""} {
		now := start + days*day
		x, _ := device.Explain(now, "a", nil)
		if got := device.SignedInAsAt(ev, now); got != want || got != x.SignedInAs {
			t.Errorf("after %d days: got %q, want %q; the explanation has %q", days, got, want, x.SignedInAs)
		}
	}
}
