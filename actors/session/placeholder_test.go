package session_test

import (
	"errors"
	"testing"

	"github.com/usher-audiences/usher/actors/session"
	"github.com/usher-audiences/usher/rules"
	"github.com/usher-audiences/usher/rules/membership"
)

const anyEvent = "audience: seen\nwhen: {event: \"*\", within: lifetime}\n"

func TestPlaceholderKeyIsRejectedUnderItsRevision(t *testing.T) {
	t.Parallel()
	guest, err := membership.NewPlaceholders("guest")
	if err != nil {
		t.Fatal(err)
	}
	before, after := compileYAML(t, 1, anyEvent), compileYAML(t, 2, anyEvent).WithPlaceholders(guest)
	for key, rejectedUnder := range map[membership.UserKey]*rules.RuleSet{"undefined": before, "Guest": after} {
		s, ev, seq := session.New(key, before, session.Config{}), rules.NewEvaluator(), uint64(0)
		step := func(in rules.Input) error {
			seq++
			in.At, in.Seq = start, seq
			_, err := s.Step(ev, in)
			return err
		}
		body := []byte(`{"type":"track","event":"A","userId":"` + key + `","anonymousId":"a","traits":{"plan":"pro"}}`)
		for _, rs := range []*rules.RuleSet{before, after} {
			event, eventErr := rs.DecodeEvent(body, membership.JSON)
			update, updateErr := rules.DecodeTraits(body, membership.JSON)
			if err := errors.Join(eventErr, updateErr, step(rules.Input{Kind: rules.RulesInput, Rules: rs})); err != nil {
				t.Fatal(err)
			}
			for _, in := range []rules.Input{{Event: event}, {Kind: rules.TraitsInput, Traits: update}} {
				var r *membership.Rejection
				err := step(in)
				if got := errors.As(err, &r) && r.Reason == membership.ReasonPlaceholder; got != (rs == rejectedUnder) {
					t.Errorf("key %q, revision %d, input %d: got %v", key, rs.Revision(), in.Kind, err)
				}
			}
		}
		if view := s.View(); view.Traits["plan"] != "pro" {
			t.Errorf("key %q: got traits %v, want those that were accepted", key, view.Traits)
		}
	}
}

func TestPlaceholderIsNotMerged(t *testing.T) {
	t.Parallel()
	p := newPeople(t, compileYAML(t, 1, anyEvent))
	out := p.event("u", `{"type":"alias","userId":"u","anonymousId":"null","previousId":"undefined"}`)
	if len(out.Transfers) != 0 || out.Left != nil || p.keys["u"].View().AnonymousID != "" {
		t.Errorf("got %+v and %+v, want no transfer and no anonymous id", out, p.keys["u"].View())
	}
}
