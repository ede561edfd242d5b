package schedule

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/usher-audiences/usher/rules/audience"
)

// The texts of hours and zones are the same as those of the console's pickers, in web/src/console/timing.

const personalZone = "each person’s time zone"

// DescribeHours returns a text such as "from 09:00 to 21:00 on Monday to Friday (UTC)".
func DescribeHours(c *audience.TimeOfDay) string {
	daily := audience.TimeOfDay{Hour: c.Hour}
	return describeRanges(daily.Hours()[time.Monday]) + describeDays(c.Weekdays) + " (" + DescribeZone(c.TimeZone()) + ")"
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
	return cmp.Or(either(ranges), "at no hour")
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
	return " on " + either(names)
}

// DescribeZone returns a text such as "Europe/Paris time".
func DescribeZone(z audience.TimeZone) string {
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

// ZoneInScope corrects a text with a personal zone for an audience of entities, each of which reads its own trait.
func ZoneInScope(text, scope string) string {
	return strings.ReplaceAll(text, personalZone, "each "+cmp.Or(scope, "person")+"’s time zone")
}

// either joins alternatives, as in "a, b or c".
func either(words []string) string {
	if last := len(words) - 1; last > 0 {
		return strings.Join(words[:last], ", ") + " or " + words[last]
	}
	return strings.Join(words, "")
}
