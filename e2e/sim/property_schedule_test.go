package sim

import (
	"bytes"
	"fmt"
	"testing"

	"github.com/usher-audiences/usher/actors/session"
	"github.com/usher-audiences/usher/e2e/generate"
	"github.com/usher-audiences/usher/rules"
	"github.com/usher-audiences/usher/rules/audience"
	"github.com/usher-audiences/usher/rules/membership"
)

// checkSchedule compares what a save would store in a snapshot's head with the future of a copy of the state.
func checkSchedule(s *session.Session, forget audience.Millis, seen map[string]int) error {
	ev, before := rules.NewEvaluator(), s.Encode(nil)
	next, silent := s.Schedule(ev)
	if !bytes.Equal(s.Encode(nil), before) {
		return fmt.Errorf("%q: Schedule changed the state", s.Key())
	}
	loaded, err := s.Copy()
	if err != nil {
		return err
	}
	if gotNext, gotSilent := loaded.Schedule(ev); gotNext != next || gotSilent != silent {
		return fmt.Errorf("%q after a load: got the schedule %d and %d, want %d and %d", s.Key(), gotNext, gotSilent, next, silent)
	}
	if next == s.Next() {
		return nil
	}
	until, kind := next-1, "deadline postponed"
	if next == membership.Never {
		until, kind = silent+int64(forget), "no deadline left"
	}
	if next == membership.Never && silent == membership.Never {
		until, kind = s.Next()+int64(audience.DurationMax), "member without a deadline"
	}
	seen[kind]++
	out, err := loaded.Step(ev, rules.Input{Kind: rules.TickInput, At: until})
	if err != nil || len(out.Transitions)+len(out.HeldOut) > 0 || ev.PublicTouched() {
		return fmt.Errorf("%q up to %d: got %s, a public update %t and %w, want no output", s.Key(), until, transitions(out.Transitions), ev.PublicTouched(), err)
	}
	if kind == "no deadline left" && loaded.Baseline().Known {
		return fmt.Errorf("%q at %d, when its snapshot may be purged: got a history, want none", s.Key(), until)
	}
	return nil
}

// TestPropertyOmittedDeadlines checks after every step that the deadlines which a save omits have no output, and that
// the snapshot is not purged before its state has expired.
func TestPropertyOmittedDeadlines(t *testing.T) {
	t.Parallel()
	seen := make(map[string]int)
	cases := propertyCases()
	for _, seed := range cases[:1+len(cases)/4] {
		c := drawManyEdits(seed)
		cfg := session.Config{Forget: idleRetention, NoActivity: generate.NoActivity()}
		d := newDriverOf(nil, cfg, compileWithRetentions(t, c, seed))
		d.stepped = func(s *session.Session, _ *session.Output) error { return checkSchedule(s, cfg.Forget, seen) }
		for i := range c.log {
			if err := d.read(&c.log[i], c.applied[c.log[i].Seq]); err != nil {
				t.Fatalf("case %d: %v", seed, err)
			}
		}
	}
	t.Log(seen)
	if len(cases) > 1 {
		checkCovered(t, "schedule", seen, []string{"deadline postponed", "no deadline left", "member without a deadline"})
	}
}
