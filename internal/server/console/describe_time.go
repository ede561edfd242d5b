package console

import (
	"strings"
	"time"

	"github.com/usher-audiences/usher/internal/campaign/schedule"
	"github.com/usher-audiences/usher/rules/audience"
)

// The texts of dates are the same as those of the pickers in web/src/console/timing.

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
	return strings.Join(words, " ") + " (" + schedule.DescribeZone(tz) + ")"
}
