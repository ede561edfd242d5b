package rules

import (
	"cmp"
	"time"

	"github.com/usher-audiences/usher/internal/base/wallclock"
	"github.com/usher-audiences/usher/rules/audience"
)

// clockLeaf is true at certain hours and weekdays in a time zone. It has no state: each decision that uses it
// stores a wake-up time.
type clockLeaf struct {
	hours wallclock.Hours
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
	l := &clockLeaf{hours: c.Hours()}
	var err error
	if l.zone, err = z.Load(c.Zone); err != nil {
		return l, err
	}
	if c.ZoneTrait != "" {
		l.rule = newZoneRule(c.TimeZone())
	}
	return l, nil
}

func (l *clockLeaf) timed() bool { return true }

func (l *clockLeaf) holds(e *Evaluator, _ condIndex) bool { return l.hours.Open(l.local(e, e.now)) }

// local returns an instant in the current user's zone.
func (l *clockLeaf) local(e *Evaluator, at int64) time.Time {
	if l.rule == nil {
		return time.UnixMilli(at).In(l.zone)
	}
	return time.UnixMilli(at).In(l.rule.location(e))
}

func (l *clockLeaf) evaluate(e *Evaluator, _ condIndex) (holds bool, next int64) {
	now := l.local(e, e.now)
	return l.hours.Open(now), l.hours.NextChange(now).UnixMilli()
}

func (l *clockLeaf) observed(e *Evaluator, _ condIndex) observation {
	now := l.local(e, e.now)
	text := now.Format("Mon 15:04")
	if l.rule != nil {
		text += " " + now.Location().String()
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
