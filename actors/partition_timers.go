package actors

import (
	"time"

	"github.com/asynkron/protoactor-go/actor"

	"github.com/usher-audiences/usher/actors/partition"
	"github.com/usher-audiences/usher/rules/membership"
)

const (
	// sleepMax bounds how long the deadline timer sleeps before it rereads the clock. Deadlines follow the
	// servers' clock, and a Go timer does not notice when that is adjusted.
	sleepMax = 10 * time.Second
	// aheadMax is how far ingestion time may be ahead of the servers' clock without an alarm.
	aheadMax = 5 * time.Second
)

// partitionTimers wakes a partition actor at the instant that its machine requested, and at each checkpoint
// interval. It has one timer for each, regardless of the number of deadlines.
type partitionTimers struct {
	wake       *time.Timer
	checkpoint *time.Timer
	at         int64 // Unix milliseconds; membership.Never if unarmed
	reported   int64 // the time last reported to the machine
	now        func() time.Time
	ahead      int // consecutive checks that found ingestion time ahead
}

func newPartitionTimers(root *actor.RootContext, self *actor.PID, now func() time.Time) partitionTimers {
	c := partitionTimers{
		wake:       time.AfterFunc(time.Hour, func() { root.Send(self, clockDue{}) }),
		checkpoint: time.AfterFunc(time.Hour, func() { root.Send(self, checkpointDue{}) }),
		at:         membership.Never,
		reported:   now().UnixMilli(),
		now:        now,
	}
	c.stop()
	return c
}

// arm sets the deadline timer to at, replacing the previous setting.
func (c *partitionTimers) arm(at int64) {
	c.at = at
	if at == membership.Never {
		c.wake.Stop()
		return
	}
	c.wake.Reset(min(time.UnixMilli(at).Sub(c.now()), sleepMax))
}

// reportTime tells the machine the time, which uses up the armed instant.
func (a *partitionActor) reportTime(ctx actor.Context, now int64) {
	a.timers.at, a.timers.reported = membership.Never, now
	a.feed(ctx, partition.Clock{Now: now})
}

// due reports whether the armed instant has come. It is also true if the clock was set back, because the
// machine chose that instant by the old time.
func (c *partitionTimers) due(now int64) bool { return now >= c.at || now < c.reported }

// checkLead returns how far a log's ingestion time is ahead of the servers' clock, and whether to raise an
// alarm. It reports a lead once, on the second consecutive check, because the offset to a clock that was just
// adjusted is measured a little later.
func (c *partitionTimers) checkLead(logTime int64) (lead time.Duration, report bool) {
	lead = time.UnixMilli(logTime).Sub(c.now())
	if lead <= aheadMax {
		c.ahead = 0
		return lead, false
	}
	c.ahead++
	return lead, c.ahead == 2
}

// checkpointIn schedules the next check of whether a checkpoint is due. It is called when the previous one
// starts, so that they never pile up.
func (c *partitionTimers) checkpointIn(d time.Duration) { c.checkpoint.Reset(d) }

func (c *partitionTimers) stop() {
	if c.wake != nil {
		c.wake.Stop()
		c.checkpoint.Stop()
	}
}
