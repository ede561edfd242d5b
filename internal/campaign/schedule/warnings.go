package schedule

import (
	"fmt"
	"slices"

	"github.com/usher-audiences/usher/rules/audience"
)

// Warnings returns the likely mistakes in a definition's dates and hours, for sessions that end after idle.
func Warnings(d *audience.Definition, all Definitions, idle audience.Millis) audience.Diagnostics {
	return warnings(d, all, all, idle)
}

// FurtherWarnings returns the mistakes that all definitions reveal, beyond those that [Warnings] and the linter have
// found with the known ones.
func FurtherWarnings(d *audience.Definition, known, all Definitions, idle audience.Millis) audience.Diagnostics {
	return Without(warnings(d, all, known, idle), Warnings(d, known, idle))
}

// Without removes the warnings whose message has been reported.
func Without(found, reported audience.Diagnostics) audience.Diagnostics {
	return slices.DeleteFunc(found, func(w audience.Diagnostic) bool {
		return slices.ContainsFunc(reported, func(other audience.Diagnostic) bool { return other.Message == w.Message })
	})
}

// warnings leaves out what the linter finds with the definitions in linted.
func warnings(d *audience.Definition, all, linted Definitions, idle audience.Millis) audience.Diagnostics {
	if !d.IsAudience() {
		return nil
	}
	c := checker{d: d, all: all}
	c.checkWait("hold_for", d.HoldFor, d.When)
	audience.Walk(d.When, func(inner audience.Condition) {
		if held, ok := inner.(*audience.Held); ok {
			c.checkWait("held", held.For, held.Of)
		}
	})
	c.checkReferredWindow(linted, idle)
	c.checkEntityZone()
	c.checkDates()
	if hours := d.EnterDuring; hours != nil && EndsBeforeMorning(d, hours, all, idle) {
		c.warnf(hours.Place, "lengthen the rule's window, so that it outlasts any wait and the night",
			"the rule of %s can end before morning: whoever qualifies while enter_during is closed, for up to %s, may never enter",
			d.Audience, millis(hours.Hours().LongestClosed()))
	}
	return append(c.found, HoursWarnings("enter_during of "+string(d.Audience), d.EnterDuring)...)
}

type checker struct {
	d     *audience.Definition
	all   Definitions
	found audience.Diagnostics
}

// warnf adds a lenient warning: an author may mean each of these forms, and cannot mark it so.
func (c *checker) warnf(at audience.Place, remedy, format string, args ...any) {
	c.found = append(c.found, audience.Diagnostic{Place: at, Message: fmt.Sprintf(format, args...), Remedy: remedy, Lenient: true})
}

// checkWait warns of a time or date condition that ends before a wait does. The linter reports those that are never true.
func (c *checker) checkWait(key string, wait audience.Millis, when audience.Condition) {
	if wait == 0 {
		return
	}
	before := len(c.found)
	for _, clock := range firstOfEachZone(when) {
		if span := clockSpan(when, clock); span > 0 && span <= wait {
			c.warnf(clock.Place, "to keep entries out of the night, move these hours to enter_during, which restarts no wait",
				"%s waits %s, but the hours of %s last at most %s: their end restarts the wait, so nobody completes it", key, wait, c.d.Audience, span)
		}
	}
	for _, date := range required(when) {
		if span := dateSpan(date); span > 0 && span <= wait {
			c.warnf(date.At(), "shorten the wait, or widen the range of dates",
				"%s waits %s, but a date matches %s for at most %s: nobody completes the wait unless their date moves", key, wait, c.d.Audience, span)
		}
	}
	if len(c.found) == before {
		c.checkReferredTimes(key, wait, when)
	}
}

// firstOfEachZone returns one of a rule's time conditions for each zone that they use.
func firstOfEachZone(when audience.Condition) (found []*audience.TimeOfDay) {
	audience.Walk(when, func(c audience.Condition) {
		clock, ok := c.(*audience.TimeOfDay)
		if ok && !slices.ContainsFunc(found, func(other *audience.TimeOfDay) bool { return sameZone(clock, other) }) {
			found = append(found, clock)
		}
	})
	return found
}

// checkEntityZone warns of hours that seem to be in the zone of an entity's owner. An entity without an owner, such as
// an account, can only mean its own zone.
func (c *checker) checkEntityZone() {
	declared := c.all[audience.EntityKey(c.d.Scope)]
	if declared == nil || !declared.Entity.Owned {
		return
	}
	for _, hours := range append(firstOfEachZone(c.d.When), c.d.EnterDuring) {
		if hours != nil && hours.ZoneTrait != "" {
			c.warnf(hours.Place, "to keep messages out of the owner's night, set send_during on the channel instead",
				"tz in %s reads the trait %s of the %s, not of its owner: without that trait, the hours are in %s",
				c.d.Audience, hours.ZoneTrait, c.d.Scope, audience.TimeZone{Name: hours.Zone})
		}
	}
}

// checkDates warns of dates between which some users cannot enter.
func (c *checker) checkDates() {
	s := Of(c.d, c.all, 0)
	if s == nil {
		return
	}
	if s.end() <= s.Start && c.d.Schedule != nil {
		c.warnf(c.d.Schedule.Place, "move the dates of either audience",
			"%s never has members: its dates are outside those of %s, which it follows", c.d.Audience, c.d.Followed())
	}
	if whom := s.ClosedFor(c.d.EnterDuring); whom != "" {
		c.warnf(c.d.EnterDuring.Place, WithOriginalsEnd(LaterEnd+", or longer hours", c.d, c.all),
			"enter_during stays closed for %s while %s runs, %s", whom, c.d.Audience, s.Text())
	}
}
