package why

import (
	"testing"

	"github.com/usher-audiences/usher/internal/broker/intake"
	"github.com/usher-audiences/usher/internal/destination"
)

func TestHeldMessageSaysWhyAndUntilWhen(t *testing.T) {
	t.Parallel()
	const cause = ": a log is full, so an event that cancels it may still arrive."
	for _, c := range []struct {
		state destination.State
		open  bool
		want  string
	}{
		{destination.StateRunning, false, "but held until 10:22" + cause},
		{destination.StateRunning, true, "but held until 10:22 at the latest" + cause},
		{destination.StatePaused, true, "but sending is paused."},
	} {
		f := play(t, reminder, "10:00 Checkout", clock("10:20").UnixMilli())
		f.State, f.entries[0].Outcome = c.state, destination.OutcomePending
		f.entries[0].Hold = &intake.Hold{Reason: "a log is full", Until: clock("10:22"), Open: c.open}
		if got, want := sentence(f), "pending: Due since 10:15, "+c.want; got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}
