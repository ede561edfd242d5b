package destination

import (
	"time"

	"github.com/usher-audiences/usher/internal/destination/preset"
)

// parts is the progress of a delivery that takes one request for each of a user's
// addresses. An address that has ended is not sent to again. The delivery counts as
// delivered if any address was reached, so that no redrive repeats a message.
type parts struct {
	// requests counts the requests of each address, or is partEnded.
	requests map[string]int
	current  string // the address in the request
	// open is how many other addresses have not ended, and untried how many of
	// those have had no request.
	open, untried int
	retryAt       time.Time

	reached bool
	ending  outcome // of the first address that failed for good, or else the last that ended
}

const partEnded = -1

// nextPart returns the part of an item to send now: the one with the fewest
// requests. It returns false if all have ended.
func (d *delivery) nextPart(item preset.Item) (preset.Item, bool) {
	if d.parts == nil && len(item.Parts) == 0 {
		return item, true
	}
	if d.parts == nil {
		d.parts = &parts{requests: map[string]int{}}
	}
	p, next := d.parts, -1
	p.open, p.untried = 0, 0
	for i, part := range item.Parts {
		n := p.requests[part.Address]
		if n == partEnded {
			continue
		}
		p.open++
		if n == 0 {
			p.untried++
		}
		if next < 0 || n < p.requests[item.Parts[next].Address] {
			next = i
		}
	}
	if next < 0 {
		return item, false
	}
	p.current = item.Parts[next].Address
	p.open--
	p.untried = max(p.untried-1, 0)
	return item.Split()[next], true
}

// judgePart is judge for a request that may be one of several. The caller holds s.mu.
func (s *scheduler) judgePart(batch []*delivery, result *preset.Result, started time.Time) []outcome {
	d, now := batch[0], time.Now()
	p := d.parts
	if p == nil {
		return s.judge(batch, result, started)
	}
	p.requests[p.current]++
	if p.untried > 0 && (result.Outcome == preset.Retry || result.Outcome == preset.Throttled) {
		// The other addresses do not wait for this one's retry.
		p.retryAt = now.Add(max(retryWaitMin, result.RetryAfter))
		if result.Outcome == preset.Retry {
			s.tally.fail(result)
		} else {
			s.tally.throttle()
		}
		s.requeue(d)
		return nil
	}
	ended := s.judge(batch, result, started)
	if len(ended) == 0 {
		return nil
	}
	p.requests[p.current] = partEnded
	if ended[0].skip == "" && ended[0].failure == "" {
		p.reached = true
	}
	if p.ending.failure == "" {
		p.ending = ended[0]
	}
	switch {
	case p.open == 0:
		return []outcome{p.ending}
	case p.untried > 0:
		s.requeue(d)
	default:
		s.delay(d, p.retryAt)
	}
	return nil
}

// countReached makes a delivery that reached one address count as delivered,
// however it ended for the others.
func countReached(outcomes []outcome) {
	for i, o := range outcomes {
		if o.parts != nil && o.parts.reached && o.skip != SkipErased {
			outcomes[i] = outcome{delivery: o.delivery}
		}
	}
}
