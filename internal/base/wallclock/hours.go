package wallclock

import "time"

const (
	hoursPerDay  = 24
	hoursPerWeek = 7 * hoursPerDay
)

// Hours are weekly opening hours, indexed by [time.Weekday] and hour. The methods read an instant in its own zone.
type Hours [7][hoursPerDay]bool

// Open reports whether t is within the hours.
func (h Hours) Open(t time.Time) bool { return h[t.Weekday()][t.Hour()] }

// NextChange returns the first instant after t at which the hours open or close. It searches nine days, which contain
// every hour of every weekday unless the clocks skip it, and otherwise returns their end.
func (h Hours) NextChange(t time.Time) time.Time {
	open := h.Open(t)
	for range 9 * hoursPerDay {
		t = nextHour(t)
		if h.Open(t) != open {
			break
		}
	}
	return t
}

// NextOpening returns the first open instant from t on. The hours must not be empty.
func (h Hours) NextOpening(t time.Time) time.Time {
	opening, _ := h.next(t, true)
	return opening
}

// NextClosing returns the first closed instant from t on, or false if the hours never close.
func (h Hours) NextClosing(t time.Time) (time.Time, bool) { return h.next(t, false) }

func (h Hours) next(t time.Time, open bool) (time.Time, bool) {
	for range 2 { // the clocks may skip the week's only such hour
		if h.Open(t) != open {
			t = h.NextChange(t)
		}
	}
	return t, h.Open(t) == open
}

// LongestClosed returns the longest closed span by the clock, at most a week. It ignores changes of the zone's offset.
func (h Hours) LongestClosed() time.Duration { return h.longest(false) }

// LongestOpen is [Hours.LongestClosed] for open spans.
func (h Hours) LongestOpen() time.Duration { return h.longest(true) }

func (h Hours) longest(open bool) time.Duration {
	var span, longest int
	for i := range 2 * hoursPerWeek { // a span may continue into the next week
		span++
		if h[i/hoursPerDay%len(h)][i%hoursPerDay] != open {
			span = 0
		}
		longest = max(longest, span)
	}
	return time.Duration(min(longest, hoursPerWeek)) * time.Hour
}

// nextHour returns the next full hour of t's clock, or the next change of the zone's offset if that is sooner.
func nextHour(t time.Time) time.Time {
	_, minute, second := t.Clock()
	next := time.Unix(t.Unix()+int64((60-minute)*60-second), 0).In(t.Location())
	// On the last day of a leap year ZoneBounds ends the year at its beginning.
	if _, end := t.ZoneBounds(); end.After(t) && end.Before(next) {
		return end
	}
	return next
}
