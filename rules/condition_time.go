package rules

import (
	"cmp"
	"slices"
	"strings"
	"time"

	"github.com/usher-audiences/usher/rules/audience"
)

// clockLeaf is true at certain hours and weekdays in a time zone. It has no state: each decision that uses it
// stores a wake-up time.
type clockLeaf struct {
	hours comparison
	days  [7]bool // by time.Weekday
	zone  *time.Location
	rule  *zoneRule // set if a trait names the zone
}

func (c *compiler) draftTime(d *draft, cond *audience.TimeOfDay) {
	l, err := newClockLeaf(cond, new(audience.Zones))
	if err != nil {
		c.refused = append(c.refused, audience.Diagnostic{
			Place: cmp.Or(cond.ZoneAt, cond.Place), Message: "time: " + err.Error(), Nearest: c.zones.Nearest(cond.Zone)})
	}
	l.zone = c.zoneAtLevel(cond.Place, l.zone)
	d.leaf, d.readsClock = l, true
}

func newClockLeaf(c *audience.TimeOfDay, z *audience.Zones) (*clockLeaf, error) {
	l := &clockLeaf{}
	var err error
	if l.zone, err = z.Load(c.Zone); err != nil {
		return l, err
	}
	if c.ZoneTrait != "" {
		l.rule = newZoneRule(c.TimeZone())
	}
	for d := range l.days {
		name := strings.ToLower(time.Weekday(d).String()[:3])
		l.days[d] = len(c.Weekdays) == 0 || slices.Contains(c.Weekdays, name)
	}
	l.hours, err = prepareComparison(&audience.Comparison{Operators: c.Hour})
	return l, err
}

func (l *clockLeaf) timed() bool { return true }

func (l *clockLeaf) holds(e *Evaluator, _ condIndex) bool { return l.inUserZone(e).at(e.now) }

// inUserZone returns the leaf with the current user's zone.
func (l *clockLeaf) inUserZone(e *Evaluator) *clockLeaf {
	if l.rule == nil {
		return l
	}
	return &clockLeaf{hours: l.hours, days: l.days, zone: l.rule.location(e)}
}

func (l *clockLeaf) evaluate(e *Evaluator, _ condIndex) (holds bool, next int64) {
	l = l.inUserZone(e)
	return l.at(e.now), l.nextFlip(e.now)
}

func (l *clockLeaf) at(now int64) bool {
	t := time.UnixMilli(now).In(l.zone)
	hour := valueOf(t.Hour())
	return l.days[t.Weekday()] && l.hours.holds(&hour, 0)
}

// nextFlip steps through full hours and changes of the zone's offset until the result differs. Nine days
// contain every hour of every weekday; a result that lasts longer is checked again then.
func (l *clockLeaf) nextFlip(at int64) int64 {
	now := l.at(at)
	for range 9 * 24 {
		at = l.nextHour(at)
		if l.at(at) != now {
			return at
		}
	}
	return at
}

func (l *clockLeaf) nextHour(at int64) int64 {
	const hour = 60 * 60 * 1000
	t := time.UnixMilli(at).In(l.zone)
	_, offset := t.Zone()
	local := at + int64(offset)*1000
	next := at + hour - local%hour
	// On the last day of a leap year ZoneBounds ends the year at its beginning.
	if _, end := t.ZoneBounds(); end.After(t) {
		next = min(next, end.UnixMilli())
	}
	return next
}

func (l *clockLeaf) observed(e *Evaluator, _ condIndex) observation {
	zone := l.inUserZone(e).zone
	text := time.UnixMilli(e.now).In(zone).Format("Mon 15:04")
	if l.rule != nil {
		text += " " + zone.String()
	}
	return observation{value: text}
}

func (l *clockLeaf) shortfall(*Evaluator, audience.Condition, any) string { return "another time" }

func (l *clockLeaf) zoneRules() []*zoneRule { return []*zoneRule{l.rule} }

func (l *clockLeaf) addLookbacks(*lookbackWalk, *condition, bool) {}

func (l *clockLeaf) affectedBy(*lingerCheck, condIndex, int64, polarity) bool { return false }

func (l *clockLeaf) outlook(e *Evaluator, c condIndex, wanted bool) outlook {
	if l.holds(e, c) != wanted {
		return outlookUnknown
	}
	return certain(wanted)
}
