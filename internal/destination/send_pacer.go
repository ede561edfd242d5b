package destination

import (
	"math"
	"time"
)

const (
	// timerSlack lets a late timer catch up, so that high rates are reached.
	timerSlack = 5 * time.Millisecond
	// throttleWaitMax bounds the pause after 429 responses without Retry-After.
	throttleWaitMax = time.Minute
	// rateMargin keeps the learned rate just below the receiver's limit.
	rateMargin = 0.95
	// rateMemory is how long after the last 429 the learned rate is forgotten.
	rateMemory = 5 * time.Minute
)

// pacer spaces requests by the configured rate, and by the rate that it learns from 429 responses. Without
// the second, every pause would end in a burst that the receiver refuses.
//
// After a first 429 the rate starts at the number of requests accepted in the last second, and rises quickly,
// since that may have been only the receiver's burst allowance. After a further one it stays just below the
// limit and rises slowly.
//
// The mutex of its scheduler or channel guards it.
type pacer struct {
	limit float64   // requests per second, 0 for none
	next  time.Time // when the rate allows the next request

	learned   float64     // 0 if the receiver has not throttled
	searching bool        // learned rises with each accepted request
	throttled time.Time   // when the current or last pause began
	until     time.Time   // when it ends
	adjust    bool        // the rate is to be lowered when the pause ends
	accepted  []time.Time // in the last second, or the second before the pause
	refusals  int         // pauses since the last accepted request
}

// ready returns when the next request may start.
func (p *pacer) ready() time.Time {
	if p.until.After(p.next) {
		return p.until
	}
	return p.next
}

// remembersRate reports whether a rate that was learned from a 429 still applies.
func (p *pacer) remembersRate(now time.Time) bool {
	return p.learned != 0 && now.Sub(p.until) <= rateMemory
}

// start accounts for a request, and returns a function that takes it back.
func (p *pacer) start(now time.Time) (refund func()) {
	if p.adjust {
		p.lower()
	}
	rate := p.rate(now)
	if rate == 0 {
		return func() {}
	}
	interval := time.Duration(float64(time.Second) / rate)
	if now.Sub(p.next) > timerSlack {
		p.next = now
	}
	p.next = p.next.Add(interval)
	return func() { p.next = p.next.Add(-interval) }
}

// rate returns the requests per second that are allowed now, or 0 for any. It drops a learned rate after rateMemory.
func (p *pacer) rate(now time.Time) float64 {
	since := max(now.Sub(p.until), 0)
	if since > rateMemory {
		p.learned = 0
	}
	if p.learned == 0 {
		return p.limit
	}
	rate := p.learned * (1 + 0.1*math.Pow(since.Seconds()/40, 3))
	if p.limit > 0 {
		return min(rate, p.limit)
	}
	return rate
}

// lower learns the rate from the requests that were accepted before a pause.
func (p *pacer) lower() {
	accepted := float64(len(p.accepted))
	p.searching = p.learned == 0 || accepted == 0
	if p.searching {
		p.learned = max(accepted, 1)
	} else {
		p.learned = rateMargin * min(p.learned, accepted+1)
	}
	p.adjust = false
	p.accepted = nil
}

// accept accounts for a request that was not throttled.
func (p *pacer) accept(now time.Time) {
	p.refusals = 0
	if !p.adjust {
		p.trim(now)
		if p.searching {
			p.learned += 0.25
		}
	}
	p.accepted = append(p.accepted, now)
}

func (p *pacer) trim(now time.Time) {
	for len(p.accepted) > 0 && now.Sub(p.accepted[0]) > time.Second {
		p.accepted = p.accepted[1:]
	}
}

// throttle pauses after a 429 to a request that began at started.
func (p *pacer) throttle(started, now time.Time, retryAfter time.Duration) {
	firstOfBurst := !p.adjust && started.After(p.throttled)
	if firstOfBurst {
		rate := p.rate(now)
		if p.learned > 0 {
			p.learned = rate
		}
		p.trim(now)
		p.throttled = now
		p.adjust = true
		p.refusals++
	}
	if retryAfter == 0 {
		retryAfter = backoff(time.Second, throttleWaitMax, p.refusals)
	}
	if until := now.Add(retryAfter); until.After(p.until) {
		p.until = until
	}
}
