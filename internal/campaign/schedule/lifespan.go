package schedule

import (
	"slices"
	"time"

	"github.com/usher-audiences/usher/internal/base/wallclock"
	"github.com/usher-audiences/usher/rules"
	"github.com/usher-audiences/usher/rules/audience"
	"github.com/usher-audiences/usher/rules/membership"
)

// unbounded is the lifespan of a condition that time alone need not end.
const unbounded = audience.DurationMax + 1

// EndsBeforeMorning reports whether an entry that becomes due when some hours close is lost, because the audience's
// rule has ended before they open. With hours from 9 to 21, `within: 2h` is such a rule, and so is `within: 1d` with
// `hold_for: 20h`.
func EndsBeforeMorning(d *audience.Definition, hours *audience.TimeOfDay, all Definitions, idle audience.Millis) bool {
	l := lifespans{all: all, idle: idle, known: make(map[membership.AudienceKey]audience.Millis)}
	return l.afterWait(d) < millis(hours.Hours().LongestClosed())
}

func millis(d time.Duration) audience.Millis { return audience.Millis(d.Milliseconds()) }

// lifespans adds dates, waits and chains of references to [rules.Lifespan].
type lifespans struct {
	all   Definitions
	idle  audience.Millis
	known map[membership.AudienceKey]audience.Millis
}

// afterWait returns how long an absent user can still enter an audience once its hold_for has passed.
func (l *lifespans) afterWait(d *audience.Definition) audience.Millis {
	if span, ok := l.known[d.Audience]; ok {
		return span
	}
	l.known[d.Audience] = unbounded // ends a cycle
	span := l.of(d.When)
	if d.OnSessionEnd == audience.ExitOnSessionEnd {
		span = min(span, l.idle)
	}
	l.known[d.Audience] = max(span-d.HoldFor, 0)
	return l.known[d.Audience]
}

func (l *lifespans) of(when audience.Condition) audience.Millis {
	span := unbounded
	for _, c := range required(when) {
		span = min(span, l.ofRequired(c))
	}
	return span
}

func (l *lifespans) ofRequired(c audience.Condition) audience.Millis {
	var window audience.Window
	switch c := c.(type) {
	case *audience.Membership:
		if other := l.all[c.Audience]; other != nil && !c.NotMember {
			return l.afterWait(other) + other.Linger
		}
	case *audience.Held:
		return l.of(c.Of) - c.For
	case *audience.Count:
		window = c.Within
	case *audience.Aggregate:
		window = c.Within
	}
	span := rules.Lifespan(c, l.all, l.idle)
	if window.This == audience.PeriodDay && span < unbounded {
		return 0 // it ends at midnight, however late its event was
	}
	return min(span, dateSpan(c))
}

// required returns the conditions that must all be true for c to be.
func required(c audience.Condition) (found []audience.Condition) {
	group, ok := c.(*audience.Group)
	if !ok || group.Kind != audience.All {
		return []audience.Condition{c}
	}
	for _, inner := range group.Of {
		found = append(found, required(inner)...)
	}
	return found
}

// dateSpan returns how long one date satisfies a condition. `more_than_ago: 11d, within_last: 14d` gives three days.
func dateSpan(c audience.Condition) audience.Millis {
	var operators []audience.Operator
	switch c := c.(type) {
	case *audience.Trait:
		operators = c.Operators
	case *audience.AttributeRef:
		operators = c.Operators
	}
	i := slices.IndexFunc(operators, func(o audience.Operator) bool {
		return o.Op == audience.OpWithinLast || o.Op == audience.OpWithinNext
	})
	if i < 0 {
		return unbounded
	}
	span, _ := operators[i].Operand.(audience.Millis)
	for _, o := range operators {
		if age, ok := o.Operand.(audience.Millis); ok && o.Op == audience.OpMoreThanAgo && !operators[i].Yearly {
			span -= age
		}
	}
	return max(span, 0)
}

// clockSpan returns how long a rule can stay true, judging only by its time conditions in the zone of one of them.
func clockSpan(when audience.Condition, zone *audience.TimeOfDay) audience.Millis {
	possible := hoursWith(when, true, zone)
	if possible.LongestClosed() == 0 {
		return unbounded
	}
	return millis(possible.LongestOpen())
}

// hoursWith returns the hours in which a condition can have a result. Any condition but a time in that zone can
// always have either.
func hoursWith(c audience.Condition, result bool, zone *audience.TimeOfDay) wallclock.Hours {
	switch c := c.(type) {
	case *audience.TimeOfDay:
		if sameZone(c, zone) {
			own := c.Hours()
			return hoursWhere(func(day, hour int) bool { return own[day][hour] == result })
		}
	case *audience.Not:
		return hoursWith(c.Of, !result, zone)
	case *audience.Group:
		if c.Kind == audience.None {
			result = !result
		}
		needsAll := (c.Kind == audience.All) == result
		joined := hoursWhere(func(int, int) bool { return needsAll })
		for _, inner := range c.Of {
			next := hoursWith(inner, result, zone)
			joined = hoursWhere(func(day, hour int) bool {
				if needsAll {
					return joined[day][hour] && next[day][hour]
				}
				return joined[day][hour] || next[day][hour]
			})
		}
		return joined
	}
	return hoursWhere(func(int, int) bool { return true })
}

func hoursWhere(open func(day, hour int) bool) (week wallclock.Hours) {
	for day := range week {
		for hour := range week[day] {
			week[day][hour] = open(day, hour)
		}
	}
	return week
}
