package partition

import (
	"testing"

	"github.com/usher-audiences/usher/internal/wire/activity"
)

func TestErasureBlockFollowsTheNoActivityOfTheEventsTime(t *testing.T) {
	x := newIndexer(t)
	x.cfg.NoActivityBefore = []activity.Period{{Until: 5, Names: []string{"Heartbeat"}}}
	x.readTicksUpTo(4)
	for _, want := range []bool{false, true} {
		x.read(Message{Kind: EventMessage, Payload: []byte(`{"userId":"erased","event":"Heartbeat"}`)})
		if got, _ := x.eraser.list.Find("erased", x.seq+1); got.Open != want {
			t.Errorf("at %d ms: the block has ended: %t, want %t", x.seq, got.Open, want)
		}
	}
}
