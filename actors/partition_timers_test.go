package actors

import (
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/usher-audiences/usher/actors/partition"
	"github.com/usher-audiences/usher/rules/membership"
)

func TestDeadlineTimerIsDue(t *testing.T) {
	c := partitionTimers{at: 5000, reported: 3000}
	for now, want := range map[int64]bool{3000: false, 4999: false, 5000: true, 9000: true, 2999: true} {
		if got := c.due(now); got != want {
			t.Errorf("at %d, told %d, armed for %d: due %v, want %v", now, c.reported, c.at, got, want)
		}
	}
}

// TestDeadlineByTheServersClock checks that a node whose clock is behind still fires an exit on time.
func TestDeadlineByTheServersClock(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newTestBus(t, 1, soon)
		b.ahead.Store(int64(20 * time.Second))
		c := config(b, 1)
		c.Now = b.now
		n := begin(t, c)
		b.event(t, "user", "Seen")
		pass(25*time.Second + 10*time.Millisecond)
		if got := b.byKey()["user"]; len(got) != 2 || got[1].Kind != membership.Exited {
			t.Errorf("10 ms after the deadline: got %+v, want an entry and an exit", got)
		}
		drain(t, n)
	})
}

// TestLogAhead sets the clock a day ahead for a moment. Ingestion time stays there and raises one alarm, and
// later users still enter by recent events and exit by time.
func TestLogAhead(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newTestBus(t, 1, soon)
		c := config(b, 1)
		c.Now = b.now
		n := begin(t, c)
		b.event(t, "before", "Seen")
		pass(time.Minute)
		if got := n.Status().Alarms[partition.LogAhead]; got != 0 {
			t.Errorf("got %d alarms while the clock is right", got)
		}
		b.ahead.Store(int64(24 * time.Hour))
		b.event(t, "meanwhile", "Seen")
		pass(10 * time.Second)
		b.ahead.Store(0)
		pass(time.Minute)
		if got := n.Status().Alarms[partition.LogAhead]; got != 1 {
			t.Errorf("got %d alarms after the clock was set right, want 1", got)
		}
		b.append(0, partition.EventMessage, fmt.Appendf(nil, `{"type":"track","event":"Seen","userId":"after","timestamp":%q}`,
			b.now().Add(-2*time.Second).Format(time.RFC3339)))
		pass(20 * time.Second)
		if got := b.byKey()["after"]; len(got) != 1 {
			t.Errorf("got %+v 20 s after the clock was set right, want an entry", got)
		}
		pass(10 * time.Second)
		if got := b.byKey()["after"]; len(got) != 2 || got[1].Position.At-got[0].Position.At != 23_000 {
			t.Errorf("got %+v 30 s after the clock was set right, want an exit 25 s after what happened", got)
		}
		drain(t, n)
	})
}
