package workload

import (
	"context"
	"time"
)

// Schedule is when [Pace] was due to send each event, and how late it was.
type Schedule struct {
	Start time.Time
	Rate  int             // events per second
	Late  []time.Duration // by event
}

// Due returns the scheduled send time of the event at an index. Latency that is measured
// from it includes the time for which a slow system held the producer back.
func (s *Schedule) Due(index int) time.Time {
	return s.Start.Add(time.Duration(index) * time.Second / time.Duration(s.Rate))
}

// Pace sends events at a fixed rate per second, and waits until all are stored. A producer
// that falls behind catches up and skips nothing.
func Pace(ctx context.Context, p Producer, events []Event, rate int) (*Schedule, error) {
	timer, err := newTimer()
	if err != nil {
		return nil, err
	}
	defer timer.close()
	s := &Schedule{Rate: rate, Late: make([]time.Duration, len(events)), Start: time.Now()}
	for i, e := range events {
		if ctx.Err() != nil {
			return nil, context.Cause(ctx)
		}
		if wait := time.Until(s.Due(i)); wait > 0 {
			if err := timer.sleep(wait); err != nil {
				return nil, err
			}
		}
		s.Late[i] = time.Since(s.Due(i))
		if err := p.Send(ctx, e); err != nil {
			return nil, err
		}
	}
	return s, p.Flush(ctx)
}

// Percentile returns the nearest-rank percentile, from 1 to 100, of sorted durations. There
// must be at least one.
func Percentile(sorted []time.Duration, percent int) time.Duration {
	return sorted[(len(sorted)*percent+99)/100-1]
}
