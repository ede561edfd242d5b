package rules

import "github.com/usher-audiences/usher/rules/audience"

// checkTimingLevel refuses schedule and enter_during while a node may be unable to read them.
func (c *compiler) checkTimingLevel(d *audience.Definition) {
	if c.rs.level.HasTiming() {
		return
	}
	if d.Schedule != nil {
		c.refuse(d.Schedule.Place, "%v", c.rs.level.Refuse("schedule"))
	}
	if d.EnterDuring != nil {
		c.refuse(d.EnterDuring.Place, "%v", c.rs.level.Refuse("enter_during"))
	}
}
