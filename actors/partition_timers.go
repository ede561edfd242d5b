package actors

import (
	"time"

	"github.com/asynkron/protoactor-go/actor"

	"github.com/usher-audiences/usher/actors/partition"
	"github.com/usher-audiences/usher/rules/membership"
)

const (
	// napMax bounds how long the deadline timer sleeps before it rereads the clock. Deadlines follow the
	// servers' clock, and a Go timer does not notice when that is adjusted.
	napMax = 10 * time.Second
	// aheadMax is how far ingestion time may be ahead of the servers' clock without an alarm.
	aheadMax = 5 * time.Second
)

// alarmClock wakes a partition actor at the instant that its machine requested, and at each checkpoint
// interval. It has one timer for each, regardless of the number of deadlines.
type alarmClock struct {
	wake       *time.Timer
	checkpoint *time.Timer
	at         int64 // Unix milliseconds; membership.Never if unarmed
	told       int64 // the time last reported to the machine
	now        func() time.Time
	ahead      int // consecutive checks that found ingestion time ahead
}

func newAlarmClock(root *actor.RootContext, self *actor.PID, now func() time.Time) alarmClock {
	c := alarmClock{
		wake:       time.AfterFunc(time.Hour, func() { root.Send(self, clockDue{}) }),
		checkpoint: time.AfterFunc(time.Hour, func() { root.Send(self, checkpointDue{}) }),
		at:         membership.Never,
		told:       now().UnixMilli(),
		now:        now,
	}
	c.stop()
	return c
}

// arm sets the deadline timer to at, replacing the previous setting.
func (c *alarmClock) arm(at int64) {
	c.at = at
	if at == membership.Never {
		c.wake.Stop()
		return
	}
	c.wake.Reset(min(time.UnixMilli(at).Sub(c.now()), napMax))
}

// rang handles the deadline timer. It reports the time to the machine if that is due, and else rearms.
func (c *alarmClock) rang(ctx actor.Context, a *partitionActor) {
	now := c.now().UnixMilli()
	if !c.due(now) {
		c.arm(c.at)
		return
	}
	c.at, c.told = membership.Never, now
	a.feed(ctx, partition.Clock{Now: now})
}

// due reports whether the armed instant has come. It is also true if the clock was set back, because the
// machine chose that instant by the old time.
func (c *alarmClock) due(now int64) bool { return now >= c.at || now < c.told }

// compare returns how far a log's ingestion time is ahead of the servers' clock, and whether to raise an
// alarm. It reports a lead once, on the second consecutive check, because the offset to a clock that was just
// adjusted is measured a little later.
func (c *alarmClock) compare(logTime int64) (lead time.Duration, report bool) {
	lead = time.UnixMilli(logTime).Sub(c.now())
	if lead <= aheadMax {
		c.ahead = 0
		return lead, false
	}
	c.ahead++
	return lead, c.ahead == 2
}

// checkpointIn schedules the next checkpoint. It is called when the previous one starts, so that they never
// pile up.
func (c *alarmClock) checkpointIn(d time.Duration) { c.checkpoint.Reset(d) }

func (c *alarmClock) stop() {
	if c.wake != nil {
		c.wake.Stop()
		c.checkpoint.Stop()
	}
}
