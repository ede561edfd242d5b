package schedule

import (
	"math"
	"time"

	"github.com/usher-audiences/usher/rules/audience"
	"github.com/usher-audiences/usher/rules/membership"
)

// Delivery says when and how fast a destination sends, with its channel's settings.
type Delivery struct {
	Trigger bool
	Rate    float64             // messages per second; 0 sets no limit
	MaxAge  time.Duration       // 0 sets no limit
	Hours   *audience.TimeOfDay // the channel's send_during, or nil
}

// sendingMax bounds the period whose open hours are added up.
const sendingMax = 366 * 24 * time.Hour

// Capacity returns about how many of an announcement's messages are sent in time, and how to raise that number. It is
// 0 if nothing limits it. All recipients are taken to be in one zone, which is the worst case. entering is the
// audience's enter_during, or nil.
func (d *Delivery) Capacity(dates Dates, entering *audience.TimeOfDay) (messages int, remedy string) {
	if d.Rate == 0 || (d.MaxAge == 0 && dates.End == 0) {
		return 0, ""
	}
	first := nextOpening(d.Hours, nextOpening(entering, dates.Start))
	last := min(dates.end(), first+sendingMax.Milliseconds())
	remedy = LaterEnd + ", or raise rate"
	if expiry := first + d.MaxAge.Milliseconds(); d.MaxAge > 0 && expiry < last {
		last, remedy = expiry, "raise max_age or rate"
	}
	sent := d.Rate * openTime(d.Hours, first, last).Seconds()
	return int(min(max(sent, 1), math.MaxInt32)), remedy
}

// nextOpening returns the first instant from at on that is within some hours, for a user without a zone.
func nextOpening(hours *audience.TimeOfDay, at int64) int64 {
	if hours == nil {
		return at
	}
	return hours.Hours().NextOpening(inZone(at, hours.Zone)).UnixMilli()
}

// openTime returns how much of a period is within some hours, for a user without a zone.
func openTime(hours *audience.TimeOfDay, from, to int64) (open time.Duration) {
	if hours == nil {
		return time.Duration(to-from) * time.Millisecond
	}
	week, end := hours.Hours(), time.UnixMilli(to)
	for at := inZone(from, hours.Zone); at.Before(end); {
		next := week.NextChange(at)
		if week.Open(at) {
			open += min(next.Sub(at), end.Sub(at))
		}
		at = next
	}
	return open
}

// ClosedFor says for whom some hours, which may be nil, stay closed from the start to the end. It is empty if they
// open for everybody.
func (d *Dates) ClosedFor(hours *audience.TimeOfDay) string {
	if hours == nil || d.Start == 0 || d.End <= d.Start {
		return ""
	}
	if hours.ZoneTrait == "" {
		if nextOpening(hours, d.Start) < d.End {
			return ""
		}
		return "everybody"
	}
	const westmost, eastmost = -11, 14 // hours from UTC
	week := hours.Hours()
	for offset := westmost; offset <= eastmost; offset++ {
		start := time.UnixMilli(d.Start).In(time.FixedZone("", offset*60*60))
		if week.NextOpening(start).UnixMilli() >= d.End {
			return "people in some time zones"
		}
	}
	return ""
}

// SameHours reports whether two settings, of which either may be nil, open at the same instants for everybody.
func SameHours(a, b *audience.TimeOfDay) bool {
	if a == nil || b == nil {
		return a == b
	}
	return a.Hours() == b.Hours() && sameZone(a, b)
}

func sameZone(a, b *audience.TimeOfDay) bool { return a.TimeZone().String() == b.TimeZone().String() }

// Feeds reports whether an entry into the audience source can cause one into target. A negated reference does not count.
func Feeds(source, target membership.AudienceKey, all Definitions) bool {
	seen := make(map[membership.AudienceKey]bool)
	var refers func(c audience.Condition, negated bool) bool
	refers = func(c audience.Condition, negated bool) bool {
		switch c := c.(type) {
		case *audience.Not:
			negated = !negated
		case *audience.Group:
			negated = negated != (c.Kind == audience.None)
		case *audience.Membership:
			other := all[c.Audience]
			if other == nil || negated != c.NotMember || seen[c.Audience] {
				return false
			}
			seen[c.Audience] = true
			return c.Audience == source || refers(other.When, false)
		}
		for _, inner := range c.Inner() {
			if refers(inner, negated) {
				return true
			}
		}
		return false
	}
	return refers(&audience.Membership{Audience: target}, false)
}
