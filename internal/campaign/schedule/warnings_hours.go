package schedule

import (
	"fmt"

	"github.com/usher-audiences/usher/rules/audience"
)

// HoursWarnings returns the forms in an enter_during or a send_during that seldom mean what their author thinks.
// what names the setting, and hours may be nil. No warning has an edit, because only the author knows the intent.
func HoursWarnings(what string, hours *audience.TimeOfDay) audience.Diagnostics {
	if hours == nil || hours.Hours().LongestClosed() == 0 {
		return nil
	}
	var c checker
	for i := range hours.Hour {
		c.checkRange(what, hours.Place, &hours.Hour[i])
	}
	if hours.Zone == "" && hours.ZoneTrait == "" {
		c.warnf(hours.Place, "for local hours, add a zone, such as tz: America/Chicago; if you mean UTC, add tz: UTC",
			"%s has no tz, so its hours are in UTC for everybody", what)
	}
	cities := map[string]string{"EST": "America/New_York", "MST": "America/Denver or America/Phoenix", "GMT": "Europe/London"}
	if city := cities[hours.Zone]; city != "" {
		c.warnf(hours.Place, "name a city's zone, such as "+city,
			"%s has the zone %s, which ignores daylight saving time", what, hours.Zone)
	}
	return c.found
}

// checkRange warns of two hours that look like "from 9 to 21".
func (c *checker) checkRange(what string, at audience.Place, o *audience.Operator) {
	pair, _ := o.Operand.([]any)
	if len(pair) != 2 {
		return
	}
	a, _ := pair[0].(float64)
	b, _ := pair[1].(float64)
	first, last := int(min(a, b)), int(max(a, b))
	remedy := fmt.Sprintf("for %02d:00 to %02d:00, write hour: {gte: %[1]d, lt: %[2]d}", first, last)
	const lastHour = 23
	adjacent := last-first <= 1 || last-first == lastHour
	switch {
	case o.Op == audience.OpBetween && first < last && last <= lastHour:
		c.warnf(at, remedy+"; to include the last hour, write lte instead of lt",
			"%s lasts until %02d:59, because between includes its last hour", what, last)
	case o.Op == audience.OpIn && !adjacent:
		c.warnf(at, remedy, "%s lists two hours, not a range: only %02d:00 to %02[2]d:59, and %02[3]d:00 to %02[3]d:59", what, first, last)
	}
}
