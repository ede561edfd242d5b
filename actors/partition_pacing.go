package actors

import (
	"runtime"
	"sync"
	"time"
)

// pacer limits the background work of all partitions of a node to a share of the processors, by a pause after
// each batch. If batches start late, the processors are overloaded and live events are late too, so the
// pauses grow.
type pacer struct {
	mu   sync.Mutex
	next time.Time     // earliest start of the next batch
	late time.Duration // moving average of the batches' start delay

	holds int      // takeovers in progress
	held  []func() // the batches that wait for them
}

const (
	// paceShare limits background work to 1/paceShare of the processors.
	paceShare = 1.5
	// lateShare replaces paceShare when batches start late by delayMax or more. In between, the share is
	// interpolated.
	lateShare = 32
	delayMax  = 6 * time.Millisecond
	// timerResolution is the shortest pause that a timer can make.
	timerResolution = time.Millisecond
	// timerSlack is not counted as a delay: timers fire late, and batches delay each other.
	timerSlack = 3 * time.Millisecond
)

// publishCost estimates the CPU time to store one transition, mostly the server's.
const publishCost = 50 * time.Microsecond

// batchTimeMax bounds the time that a batch is charged for. A longer one was interrupted, and the pause would
// multiply that interruption.
const batchTimeMax = 100 * time.Millisecond

// batchCostOf estimates the CPU time of a batch.
func batchCostOf(took time.Duration, transitions int) time.Duration {
	return min(took, batchTimeMax) + time.Duration(transitions)*publishCost
}

// charge accounts for a batch of the given cost, and returns the pause before the next.
func (p *pacer) charge(took time.Duration) time.Duration {
	p.mu.Lock()
	defer p.mu.Unlock()
	now := time.Now()
	if p.next.Before(now) {
		p.next = now
	}
	share := paceShare + (lateShare-paceShare)*float64(p.late)/float64(delayMax)
	p.next = p.next.Add(time.Duration(float64(took) * share / float64(runtime.GOMAXPROCS(0))))
	return p.next.Sub(now)
}

// holdMax ends the hold of a takeover that is stalled, or has a long backlog.
const holdMax = 2 * time.Second

// hold pauses all scans, sweeps and backfills. Live events wait for a takeover, which makes dozens of requests in a
// row, and each would queue behind that work.
func (p *pacer) hold() (release func()) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.holds++
	release = sync.OnceFunc(func() {
		p.mu.Lock()
		held := p.held
		p.held = nil
		p.holds--
		p.mu.Unlock()
		for _, begin := range held {
			p.afterHold(begin)
		}
	})
	time.AfterFunc(holdMax, release)
	return release
}

// afterHold calls begin at once, or when all holds have ended.
func (p *pacer) afterHold(begin func()) {
	p.mu.Lock()
	if p.holds > 0 {
		p.held = append(p.held, begin)
		p.mu.Unlock()
		return
	}
	p.mu.Unlock()
	begin()
}

// recordDelay records how late a batch started.
func (p *pacer) recordDelay(late time.Duration) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.late += (min(max(late-timerSlack, 0), delayMax) - p.late) / 8
}

// afterPause calls begin after the pause for the previous batch. The cost estimates the CPU time that the
// next batch will cause outside this actor.
func (a *partitionActor) afterPause(cost time.Duration, begin func()) {
	cost += a.batchCost
	a.batchCost = 0
	a.node.pacer.after(cost, begin)
}

// after calls begin after the pause for a batch of the given cost.
func (p *pacer) after(cost time.Duration, begin func()) {
	wait := p.charge(cost)
	if wait < timerResolution { // the next pause includes what is left of this one
		p.afterHold(begin)
		return
	}
	due := time.Now().Add(wait)
	time.AfterFunc(wait, func() {
		p.recordDelay(time.Since(due))
		p.afterHold(begin)
	})
}

// turns lets one partition per processor load stored users for a sweep. A live event queues behind their saves and
// transitions, and would wait many times longer if all partitions swept at once.
type turns chan struct{}

// turnMax ends the turn of a partition that is stalled or has stopped.
const turnMax = 250 * time.Millisecond

func newTurns() turns { return make(turns, runtime.GOMAXPROCS(0)) }

// await calls begin on another goroutine, once it is the caller's turn.
func (t turns) await(begin func()) (end func()) {
	ended := make(chan struct{})
	go func() {
		t <- struct{}{}
		begin()
		select {
		case <-ended:
		case <-time.After(turnMax):
		}
		<-t
	}()
	return sync.OnceFunc(func() { close(ended) })
}
