package campaign

import (
	"regexp"
	"time"

	"github.com/usher-audiences/usher/rules/membership"
)

// Doubt says why the time of an opt-out is not taken as it is written.
type Doubt int

// The doubts.
const (
	NoDoubt Doubt = iota
	TimeUnreadable
	TimeInFuture
	TimeWithoutZone
	TimeZoneUnclear // its abbreviation, such as CST, may mean several offsets
)

// Undated is the time of an opt-out that counts from its arrival: a node replaces a future time with its own.
const Undated int64 = membership.TimeMax

const (
	// optOutTimeMin is in 2001. Earlier times, such as 1970-01-01, stand for a missing one.
	optOutTimeMin = 1e12
	// Local time is at most this far from UTC.
	zoneBehindMax, zoneAheadMax = 12 * time.Hour, 14 * time.Hour
)

var (
	calendarTime = regexp.MustCompile(`^\d{4}-\d\d-\d\d(.\d\d:\d\d)?(:\d\d)?(\.\d+)?(.*)$`)
	unixSeconds  = regexp.MustCompile(`^\d{10}(\.0*)?$`)
)

// OptOutTime returns the last instant that a vendor's time can mean, in Unix milliseconds. With any earlier one, a
// grant from before the opt-out could undo it.
func OptOutTime(text string, now time.Time) (int64, Doubt) {
	text, unclear := standardTime(text)
	first, ok := membership.ParseDate(text)
	if !ok || first.UnixMilli() < optOutTimeMin {
		return Undated, TimeUnreadable
	}
	unit, hasZone := precisionOf(text)
	last := first.Add(unit - time.Millisecond)
	doubt := NoDoubt
	if !hasZone {
		first, last = first.Add(-zoneAheadMax), last.Add(zoneBehindMax)
		doubt = TimeWithoutZone
	}
	if unclear {
		doubt = TimeZoneUnclear
	}
	if first.After(now) {
		return Undated, TimeInFuture
	}
	return last.UnixMilli(), doubt
}

// precisionOf returns the smallest unit of a valid time, and whether it is the same instant everywhere.
func precisionOf(text string) (unit time.Duration, hasZone bool) {
	if unixSeconds.MatchString(text) {
		return time.Second, true
	}
	parts := calendarTime.FindStringSubmatch(text)
	if parts == nil {
		return time.Millisecond, true
	}
	clock, seconds, fraction, zone := parts[1], parts[2], parts[3], parts[4]
	switch {
	case clock == "":
		unit = 24 * time.Hour
	case seconds == "":
		unit = time.Minute
	case fraction == "":
		unit = time.Second
	default:
		unit = time.Millisecond
	}
	return unit, zone != ""
}
