package console

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/usher-audiences/usher/rules/audience"
)

// The texts of hours, dates and zones are the same as those of the pickers in web/src/console/timing.

const personalZone = "each person’s time zone"

// describeHours returns a text such as "from 09:00 to 21:00 on Monday to Friday (UTC)".
func describeHours(c *audience.TimeOfDay) string {
	daily := audience.TimeOfDay{Hour: c.Hour}
	return describeRanges(daily.Hours()[time.Monday]) + describeDays(c.Weekdays) + " (" + nameZone(c.TimeZone()) + ")"
}

// describeRanges joins consecutive open hours, also across midnight.
func describeRanges(open [24]bool) string {
	const day = len(open)
	if !slices.Contains(open[:], false) {
		return "from 00:00 to 24:00"
	}
	var ranges []string
	for from := range day {
		if !open[from] || open[(from+day-1)%day] {
			continue
		}
		until := from
		for open[until] {
			until = (until + 1) % day
		}
		ranges = append(ranges, fmt.Sprintf("from %02d:00 to %02d:00", from, cmp.Or(until, day)))
	}
	return cmp.Or(enumerate(ranges, " or "), "at no hour")
}

// describeDays names weekdays, unless every day matches.
func describeDays(days []string) string {
	week := []string{"Monday", "Tuesday", "Wednesday", "Thursday", "Friday", "Saturday", "Sunday"}
	names := slices.DeleteFunc(slices.Clone(week), func(name string) bool {
		return !slices.Contains(days, strings.ToLower(name[:3]))
	})
	if len(names) == 0 || len(names) == len(week) {
		return ""
	}
	first, last := names[0], names[len(names)-1]
	consecutive := slices.Index(week, last)-slices.Index(week, first) == len(names)-1
	if consecutive && len(names) > 2 {
		return " on " + first + " to " + last
	}
	return " on " + enumerate(names, " or ")
}

// describeDates returns a text such as "from 26 Nov 2027, 10:00 until the end of 30 Nov 2027 (UTC)".
func describeDates(s *audience.Schedule) string {
	const day = "2 Jan 2006"
	tz := audience.TimeZone{Name: s.Zone}
	zone := new(audience.Zones).Resolve(tz, nil)
	start, end := s.Bounds()
	var words []string
	add := func(written string, at int64, beforeDay, beforeTime string) {
		if date, err := time.Parse(time.DateOnly, written); err == nil {
			words = append(words, beforeDay, date.Format(day))
		} else if written != "" {
			text := time.UnixMilli(at).In(zone).Format(day + ", " + time.TimeOnly)
			words = append(words, beforeTime, strings.TrimSuffix(text, ":00"))
		}
	}
	add(s.Start, start, "from", "from")
	add(s.End, end, "until the end of", "until")
	return strings.Join(words, " ") + " (" + nameZone(tz) + ")"
}

func nameZone(z audience.TimeZone) string {
	fixed := cmp.Or(z.Name, "UTC")
	if fixed != "UTC" {
		fixed = strings.ReplaceAll(fixed, "_", " ") + " time"
	}
	switch z.Trait {
	case "":
		return fixed
	case "timezone":
		return personalZone + ", or else " + fixed
	default:
		return "the time zone in the trait " + z.Trait + ", or else " + fixed
	}
}

// zoneInScope corrects a text with a personal zone for an audience of entities, each of which reads its own trait.
func zoneInScope(text, scope string) string {
	return strings.ReplaceAll(text, personalZone, "each "+cmp.Or(scope, "person")+"’s time zone")
}
