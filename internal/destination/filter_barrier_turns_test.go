package destination

import (
	"sync/atomic"
	"testing"
	"time"

	"github.com/usher-audiences/usher/internal/wire/work"
)

// Rule 44b.
func TestBuyerWhoseExitWaitsGetsNoMessage(t *testing.T) {
	simulateJobs(t, jobFields+", mode: trigger", func(c *jobCluster) {
		var stored atomic.Bool
		c.playBarrier(func() CaughtUp {
			if stored.Load() {
				return CaughtUp{}
			}
			return CaughtUp{Behind: BehindUser}
		})
		c.start("a")
		c.toggle("buyer", "browser")
		c.expectNoWork(time.Minute)

		c.toggle("buyer") // the exit's turn has come
		pass(time.Second)
		stored.Store(true)
		pass(time.Second)
		c.reply(c.take("browser entered"), work.Ack)
		c.expectNoWork(10 * time.Second)
	})
}
