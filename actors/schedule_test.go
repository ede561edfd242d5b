package actors

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/usher-audiences/usher/actors/partition"
)

// A deadline without an output gets no tick once the user is saved, and does not make the user seem behind.
func TestOmittedDeadlineGetsNoTick(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newTestBus(t, 1, "{audience: pro-viewer, when: {all: [{event: View, within: 10m}, {trait: plan, eq: pro}]}}")
		n := begin(t, config(b, 1))
		b.event(t, "user", "View")
		pass(20 * time.Minute)
		for _, m := range b.log(0) {
			if m.Kind == partition.TickMessage {
				t.Errorf("got the tick %s, want none", m.Payload)
			}
		}
		if got, err := n.UserProgress(t.Context(), "user", n.Status().Partitions[0].Seq, b.now().UnixMilli()); err != nil || got != CaughtUp {
			t.Errorf("progress: got %v, %v; want %v", got, err, CaughtUp)
		}
		drain(t, n)
	})
}
