package bus

import "time"

// adaptiveTimeout derives a request timeout from measured round trips, as RFC 6298 does for TCP: the mean
// plus four mean deviations, within bounds, and doubled after each timeout.
//
// A stream that changes its leader silently drops the requests in flight. A fixed timeout would have to suit
// a busy server, and so would detect that far too late.
type adaptiveTimeout struct {
	limit     time.Duration
	mean      time.Duration // 0 until the first response
	deviation time.Duration
	doublings int
	doubled   time.Time // time of the last doubling
}

// timeoutMin is far above the response time of an idle server.
const timeoutMin = time.Second

// current returns the timeout for a request that is sent now.
func (p *adaptiveTimeout) current() time.Duration {
	if p.mean == 0 {
		return p.limit
	}
	wait := max(p.mean+4*p.deviation, timeoutMin) << p.doublings
	return min(wait, p.limit)
}

// observe records a round trip.
func (p *adaptiveTimeout) observe(took time.Duration) {
	p.doublings = 0
	if p.mean == 0 {
		p.mean, p.deviation = max(took, 1), took/2
		return
	}
	p.deviation += ((p.mean - took).Abs() - p.deviation) / 4
	p.mean = max(p.mean+(took-p.mean)/8, 1)
}

// missed records the timeout of a request that was sent at the given time. Of requests that were in flight
// together, only the first doubles the timeout.
func (p *adaptiveTimeout) missed(sent time.Time) {
	const doublingsMax = 8
	if sent.After(p.doubled) && p.doublings < doublingsMax {
		p.doublings++
		p.doubled = time.Now()
	}
}
