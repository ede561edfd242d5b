// Package wallclock converts between instants and the readings of a clock in a time zone. A
// reading is a [time.Time] in UTC with the clock's date and time.
package wallclock

import "time"

// Read returns the reading of the clock of t's zone at t.
func Read(t time.Time) time.Time {
	_, offset := t.Zone()
	return t.UTC().Add(time.Duration(offset) * time.Second)
}

// First returns the first instant at which the zone's clock shows a reading or a later one.
// [time.Date] will not do: where a change of offset skips or repeats the reading, it does not
// say which instant it returns.
func First(reading time.Time, zone *time.Location) time.Time {
	if zone == time.UTC {
		return reading
	}
	for at := reading.Add(-24 * time.Hour).In(zone); ; {
		_, offset := at.Zone()
		first := reading.Add(-time.Duration(offset) * time.Second).In(zone)
		if first.Before(at) {
			return at
		}
		_, end := at.ZoneBounds()
		if !end.After(at) || first.Before(end) {
			return first
		}
		at = end
	}
}
