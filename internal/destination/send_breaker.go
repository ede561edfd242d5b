package destination

import (
	"cmp"
	"math/rand/v2"
	"time"

	"github.com/usher-audiences/usher/internal/base/retry"
)

const (
	// outageUsers is how many users must fail in a row for an outage.
	outageUsers = 3
	// quickProbes is how many untried users are probed without delay when an outage
	// begins. It tells a run of failing users from a receiver that is down.
	quickProbes = 32
	// relapseWithin is how soon after a success a new outage suggests that most users
	// fail while the receiver works. Each relapse multiplies the quick probes.
	relapseWithin = time.Minute
	relapseFactor = 8
	// untriedProbeEvery is the interval of probes while untried users wait. It
	// bounds how long failing users can delay a new one.
	untriedProbeEvery = 500 * time.Millisecond
	// probeWaitMax bounds the interval of probes.
	probeWaitMax = 30 * time.Second
)

// backoff returns the delay after failure n, from 1: it doubles from first to
// longest, less up to a quarter of jitter.
func backoff(first, longest time.Duration, n int) time.Duration {
	d := retry.Backoff(n-1, first, longest)
	return d - rand.N(d/4+1)
}

// breaker tells failures of the receiver from failures of single users. While
// it is open, single probes are sent and failures use no attempts. The scheduler's mutex guards it.
type breaker struct {
	state     State  // StateOutage or StateBlocked while open, else empty
	successes uint64 // delivered requests; it only grows
	streak    int    // users who failed since the last success
	threshold int    // the streak that is an outage; 0 means outageUsers

	recovered time.Time // when a success last ended an outage
	allowance int       // of quick probes, in the current or last outage
	quick     int       // probes that may still start without delay
	probes    int       // of users who had failed before
	lastProbe time.Time
	wait      time.Duration // from lastProbe to the next such probe
}

func (b *breaker) open() bool { return b.state != "" }

// close ends an outage: the receiver has processed a request.
func (b *breaker) close() {
	if b.open() {
		b.recovered = time.Now()
	}
	*b = breaker{threshold: b.threshold, successes: b.successes, recovered: b.recovered, allowance: b.allowance}
}

// fail accounts for a failed request. Only a user's first failure is evidence
// against the receiver, so that a few who always fail cannot keep it paused.
func (b *breaker) fail(now time.Time, first, blocked bool) {
	if first {
		b.streak++
	}
	if !b.open() {
		manyFailed := b.streak >= cmp.Or(b.threshold, outageUsers)
		opens := first && (blocked || manyFailed)
		if !opens {
			return
		}
		b.startProbing(now)
	}
	b.state = StateOutage
	if blocked {
		b.state = StateBlocked
		b.quick = min(b.quick, 1)
	}
}

// startProbing sets the pace of a new outage's probes.
func (b *breaker) startProbing(now time.Time) {
	relapse := now.Sub(b.recovered) <= relapseWithin
	if relapse {
		b.allowance = min(relapseFactor*b.allowance, pendingMax)
	} else {
		b.allowance = quickProbes
	}
	b.quick = b.allowance
	b.lastProbe = now
	b.wait = time.Second
}

// nextProbe returns when a probe may start.
func (b *breaker) nextProbe(untried, idle bool) time.Time {
	switch {
	case untried && idle && b.quick > 0:
		return b.lastProbe
	case untried:
		return b.lastProbe.Add(untriedProbeEvery)
	}
	return b.lastProbe.Add(b.wait)
}

// probe accounts for a probe, and returns a function that takes it back.
func (b *breaker) probe(now time.Time, untried bool) (refund func()) {
	before := b.lastProbe
	b.lastProbe = now
	if untried {
		b.quick = max(b.quick-1, 0)
	} else {
		b.probes++
		b.wait = backoff(time.Second, probeWaitMax, b.probes+1)
	}
	return func() { b.lastProbe = before }
}
