package actors

import (
	"fmt"
	"math"
	"runtime/debug"
	"strings"
	"time"

	"github.com/asynkron/protoactor-go/actor"

	"github.com/usher-audiences/usher/internal/base/retry"
)

// restartDelay is the delay before a failed partition's first restart. It doubles with each further one.
const restartDelay = 100 * time.Millisecond

// stopFailed stops a failed partition's actor. That may have terminated already, because Terminated overtakes
// the messages that the actor sent before.
func (s *supervisor) stopFailed(ctx actor.Context, m partitionFailed) {
	if p := s.byID[m.id]; p != nil {
		p.failure = m.reason
		ctx.Stop(p.pid)
	}
}

// restartLater schedules a failed partition's restart from its checkpoint. Too many failures fail the node,
// because their cause is probably a message in the log that every replay meets again.
func (s *supervisor) restartLater(ctx actor.Context, p *supervised) {
	cfg := s.node.config
	n := p.countFailure(time.Now(), cfg.RestartsPer)
	if n > cfg.RestartsMax {
		s.node.stats[p.number].set(failed)
		firstLine, _, _ := strings.Cut(p.failure, "\n")
		s.node.fail(fmt.Errorf("%w: partition %d, %d times in %v: %s",
			ErrPartitionFailed, p.number, n, cfg.RestartsPer, firstLine))
		return
	}
	root := ctx.ActorSystem().Root
	self := ctx.Self()
	delay := retry.Backoff(n-1, restartDelay, math.MaxInt64) // bounded by RestartsMax
	p.timer = time.AfterFunc(delay, func() { root.Send(self, restartDue{number: p.number}) })
}

// countFailure records a failure, and returns the number of those within a period before it, itself included.
func (p *supervised) countFailure(now time.Time, period time.Duration) int {
	p.failures = append(p.failures, now)
	for now.Sub(p.failures[0]) > period {
		p.failures = p.failures[1:]
	}
	return len(p.failures)
}

// restart starts a failed partition again, if it is still assigned here.
func (s *supervisor) restart(ctx actor.Context, p *supervised) {
	p.timer = nil
	if s.closed || !p.assigned || p.pid != nil {
		return
	}
	s.node.stats[p.number].restarts.Add(1)
	s.node.log.Warn("restarting partition from its checkpoint", "partition", p.number, "life", p.generation+1)
	s.spawn(ctx, p)
}

// recoverPanic fails the node if the supervisor has panicked.
func (s *supervisor) recoverPanic() {
	if r := recover(); r != nil {
		s.node.fail(fmt.Errorf("the partition supervisor panicked: %v\n%s", r, debug.Stack()))
	}
}
