package funnel

import (
	"time"

	"github.com/usher-audiences/usher/internal/destination"
)

const (
	// daysMax bounds the days of a report.
	daysMax   = 90
	dayMillis = int64(24 * time.Hour / time.Millisecond)
)

// Day is what an audience's triggers did on one UTC day.
type Day struct {
	Date       string `json:"date" format:"date"`
	Deliveries int    `json:"deliveries" doc:"The messages that a receiver accepted on this day."`
	Converted  int    `json:"converted" doc:"The users whose first message was on this day, and who have converted."`
	Unrecorded int    `json:"unrecorded" doc:"The outcomes of this day's entries that are lost or no longer kept."`
}

// dailyCounts divides a funnel's deliveries and conversions by day. An enrollment does not say when its user
// converted, so a conversion counts on the day of the user's first message.
type dailyCounts struct {
	days          map[int64]*Day  // by days since 1970
	firstDelivery map[int32]int64 // of each converted user, in Unix milliseconds
}

func newDailyCounts() *dailyCounts {
	return &dailyCounts{days: make(map[int64]*Day), firstDelivery: make(map[int32]int64)}
}

// at returns the day of a time in Unix milliseconds, and adds it if it is new.
func (c *dailyCounts) at(millis int64) *Day {
	n := millis / dayMillis
	if c.days[n] == nil {
		c.days[n] = &Day{Date: time.UnixMilli(millis).UTC().Format(time.DateOnly)}
	}
	return c.days[n]
}

// add counts an entry's outcome at one destination.
func (c *dailyCounts) add(p *population, entry int, o destination.EntryOutcome) {
	if o.Outcome == destination.OutcomeUnrecorded {
		c.at(p.entries[entry].At).Unrecorded++
	}
	if o.Outcome != destination.OutcomeDelivered {
		return
	}
	c.at(o.Settled).Deliveries++
	u := p.userOf(entry)
	if !p.users[u].converted || p.users[u].heldOut {
		return
	}
	if first, found := c.firstDelivery[u]; found {
		if first <= o.Settled {
			return
		}
		c.at(first).Converted--
	}
	c.firstDelivery[u] = o.Settled
	c.at(o.Settled).Converted++
}

// until returns the days from the first one with a count, without gaps, but only the last daysMax.
func (c *dailyCounts) until(now time.Time) []Day {
	first := now.UnixMilli() / dayMillis
	last := first
	for n := range c.days {
		first = min(first, n)
		last = max(last, n) // midnight may have passed during the report
	}
	var days []Day
	for n := max(first, last-daysMax+1); n <= last; n++ {
		days = append(days, *c.at(n * dayMillis))
	}
	return days
}
