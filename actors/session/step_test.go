package session_test

import (
	"bytes"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/usher-audiences/usher/actors/session"
	"github.com/usher-audiences/usher/rules"
	"github.com/usher-audiences/usher/rules/audience"
	"github.com/usher-audiences/usher/rules/membership"
)

// TestPlainEventDoesNotAllocate applies events of a known user that change no membership.
// It is not parallel because allocations are counted for the whole process.
func TestPlainEventDoesNotAllocate(t *testing.T) {
	rs := compileYAML(t, 1, "audience: buyer\nwhen: {event: Order, within: lifetime}\n")
	event, err := rs.DecodeEvent([]byte(`{"event":"Order","userId":"ada"}`), membership.JSON)
	if err != nil {
		t.Fatal(err)
	}
	s, ev, scratch := session.New("ada", rs, session.Config{}), rules.NewEvaluator(), &session.Scratch{}
	in := rules.Input{At: start, Event: event}
	apply := func() {
		in.At, in.Seq = in.At+1, in.Seq+1
		if out, err := s.StepIn(scratch, ev, in); err != nil || out.Skipped {
			t.Fatalf("got %+v, %v, want the event applied", out, err)
		}
	}
	if n := testing.AllocsPerRun(1000, apply); n != 0 {
		t.Errorf("got %v allocations per event, want 0", n)
	}
}

func TestChangedFieldEntersAgain(t *testing.T) {
	t.Parallel()
	r := newValuesRun(t, `
- audience: list
  when: {trait: subscribed, eq: true}
  cooldown: 1d
  carry: {email: {trait: email, on_change: true}, name: {trait: name, on_exit: true}}
- {audience: other, when: {audience: list}, carry: {email: {trait: email}}}
`, session.Config{})
	for _, c := range []struct {
		call string
		want []string
	}{
		{`"traits":{"email":"a","name":"Ann"}`, nil},
		{`"traits":{"email":"b","subscribed":true}`, []string{"list entered event map[email:b name:Ann]", "other entered event map[email:b]"}},
		{`"traits":{"email":"b","name":"Anna"}`, nil},
		{`"traits":{"email":"c"}`, []string{"list exited changed map[email:b name:Anna]", "list entered changed map[email:c name:Anna]"}},
		{`"traits":{"email":null}`, []string{"list exited changed map[email:c name:Anna]", "list entered changed map[name:Anna]"}},
		{`"origin":"public","traits":{"email":"stranger"}`, nil},
		{`"traits":{"email":"d"}`, []string{"list exited changed map[name:Anna]", "list entered changed map[email:d name:Anna]"}},
		{`"traits":{"email":"e","subscribed":false}`, []string{"list exited event map[name:Anna]", "other exited event map[]"}},
	} {
		r.restart()
		var got []string
		for _, x := range r.send(`"type":"identify",%s`, c.call) {
			got = append(got, fmt.Sprintf("%s %s %s %v", x.Audience, x.Kind, x.Cause, x.Data))
		}
		if !slices.Equal(got, c.want) {
			t.Errorf("%s: got %q, want %q", c.call, got, c.want)
		}
	}
	_, err := audience.Parse("a.yaml", []byte(`{audience: a, when: {event: A}, carry: {x: {context: ip, on_change: true}}}`))
	if err == nil || !strings.Contains(err.Error(), "on_change") {
		t.Errorf("on_change on a context value: got %v", err)
	}
}

func TestImportedEntries(t *testing.T) {
	t.Parallel()
	const (
		order  = `{"event":"Order","userId":"u","timestamp":%q}`
		signIn = `{"type":"identify","userId":"u","anonymousId":"a","traits":{"plan":"free"},"timestamp":%q}`
	)
	for age, want := range map[time.Duration]bool{0: false, 23 * time.Hour: false, 25 * time.Hour: true} {
		at := membership.FormatTime(start - age.Milliseconds())
		fresh := func() *userSet {
			return newUserSet(t, compileYAML(t, 1, "audience: any\nwhen: {any: [{event: Order, within: 30d}, {trait: plan, eq: free}]}\n"))
		}
		check := func(name string, out session.Output) {
			t.Helper()
			if len(out.Transitions) != 1 || out.Transitions[0].Imported != want {
				t.Errorf("%s, %v old: got %+v", name, age, out.Transitions)
			}
		}
		check("an event", fresh().event("u", fmt.Sprintf(order, at)))

		p := fresh()
		check("a sign-in without history", p.give(p.give(p.event("u", fmt.Sprintf(signIn, at)))))

		p = fresh()
		p.event("a", fmt.Sprintf(`{"event":"Order","anonymousId":"a","timestamp":%q}`, membership.FormatTime(start-48*time.Hour.Milliseconds())))
		check("a sign-in with history", p.give(p.give(p.event("u", fmt.Sprintf(signIn, at)))))
	}
}

// heardOnce is a session that was given one event, at start.
func heardOnce(t *testing.T, rs *rules.RuleSet, cfg session.Config) *session.Session {
	t.Helper()
	s := session.New("u", rs, cfg)
	e, err := rs.DecodeEvent([]byte(`{"type":"track","event":"A","userId":"u","messageId":"m"}`), membership.JSON)
	if err != nil {
		t.Fatal(err)
	}
	if _, err := s.Step(rules.NewEvaluator(), rules.Input{At: start, Seq: 1, Event: e}); err != nil {
		t.Fatal(err)
	}
	return s
}

const never = "audience: never\nwhen: {event: B}\n"

// TestFailedStepForgetsNothing checks that a rejected message does not expire the state, although a valid one
// would have.
func TestFailedStepForgetsNothing(t *testing.T) {
	rs, ev := compileYAML(t, 0, never), rules.NewEvaluator()
	s := heardOnce(t, rs, session.Config{Forget: 2_000_000})
	at := start + 3_600_000
	if _, err := s.Step(ev, rules.Input{Kind: rules.TickInput, At: at - 1_700_000, Seq: 2}); err != nil {
		t.Fatal(err)
	}
	before := s.Encode(nil)
	for name, in := range poisons(t, rs, at, 9) {
		var rejection *membership.Rejection
		if _, err := s.Step(ev, in); !errors.As(err, &rejection) {
			t.Errorf("%s: got %v, want a rejection", name, err)
		}
		if got := s.Encode(nil); !bytes.Equal(got, before) {
			t.Errorf("%s: the state is %x, want %x", name, got, before)
		}
	}
	if out, err := s.Step(ev, rules.Input{Kind: rules.TickInput, At: at, Seq: 9}); err != nil || !out.Anew {
		t.Errorf("got %+v, %v, want a key that restarts empty", out, err)
	}
}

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

func TestEditDoesNotMoveLastMessage(t *testing.T) {
	t.Parallel()
	p := newUserSet(t, compileYAML(t, 1, anyEvent))
	p.event("u", `{"type":"track","event":"A","userId":"u"}`)
	s := p.keys["u"]
	before := s.View()
	edit := rules.Input{Kind: rules.RulesInput, Rules: compileYAML(t, 2, anyEvent), At: before.At + 1000, Seq: before.Seq + 1}
	if _, err := s.Step(rules.NewEvaluator(), edit); err != nil {
		t.Fatal(err)
	}
	if got := s.View(); got.At != edit.At || got.LastMessage != before.At {
		t.Errorf("got the last input at %d and the last message at %d, want %d and %d", got.At, got.LastMessage, edit.At, before.At)
	}
}

func TestPlaceholderIsNotMerged(t *testing.T) {
	t.Parallel()
	p := newUserSet(t, compileYAML(t, 1, anyEvent))
	out := p.event("u", `{"type":"alias","userId":"u","anonymousId":"null","previousId":"undefined"}`)
	if len(out.Transfers) != 0 || out.Left != nil || p.keys["u"].View().AnonymousID != "" {
		t.Errorf("got %+v and %+v, want no transfer and no anonymous id", out, p.keys["u"].View())
	}
}

// TestUserTraitsExpire: a search must not find a user whose snapshot has expired and is not purged yet.
func TestUserTraitsExpire(t *testing.T) {
	t.Parallel()
	s := session.New("ann", compileYAML(t, 1, ""), session.Config{Forget: oneDay})
	update := &rules.TraitUpdate{Key: "ann", Traits: map[string]any{"email": "ann@example.com"}}
	if _, err := s.Step(rules.NewEvaluator(), rules.Input{Kind: rules.TraitsInput, At: start, Seq: 1, Traits: update}); err != nil {
		t.Fatal(err)
	}
	for now, want := range map[int64]any{start + oneDay - 1: "ann@example.com", start + oneDay: nil} {
		if _, got := s.UserTraits(now).Lookup("email"); got != want {
			t.Errorf("after %d ms: got %v, want %v", now-start, got, want)
		}
	}
}
