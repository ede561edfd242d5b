package session_test

import (
	"testing"

	"github.com/usher-audiences/usher/actors/session"
	"github.com/usher-audiences/usher/rules"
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
