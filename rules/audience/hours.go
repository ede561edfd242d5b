package audience

import (
	"slices"
	"time"

	"github.com/usher-audiences/usher/internal/base/wallclock"
)

// An audience's enter_during and a channel's send_during take the mapping of a time condition.

// ParseHours reads such a mapping as a time condition has, in YAML or JSON, and refuses hours that never match.
// key names the mapping in the error, which is a [Diagnostics].
func ParseHours(key string, src []byte) (*TimeOfDay, error) {
	p := &parser{src: string(src)}
	p.cursor.src = p.src
	var hours *TimeOfDay
	if documents := slices.Collect(p.documents()); len(documents) == 1 {
		hours = p.openingHours(documents[0], key)
	} else if len(p.diags) == 0 {
		p.report(Place{}, key+" must be a mapping", parserExample(key))
	}
	if len(p.diags) > 0 {
		return nil, p.inOrder()
	}
	return hours, nil
}

// openingHours reads the value of enter_during or send_during.
func (p *parser) openingHours(n *parserNode, key string) *TimeOfDay {
	before := len(p.diags)
	c := p.timeOfDay(n, key, p.knownZone)
	if c != nil && len(p.diags) == before && c.Hours() == (wallclock.Hours{}) {
		p.report(c.Place, "no hour matches "+key,
			"hours are 0 to 23, and a range does not wrap around midnight: "+
				"to stay quiet from 21:00 to 09:00, write hour: {gte: 9, lt: 21}; "+
				"to allow only the night, list its hours, as in hour: [22, 23, 0, 1]")
	}
	return c
}

// HoursJSON returns the hours, weekdays and zone as canonical JSON, which [ParseHours] accepts.
func (c *TimeOfDay) HoursJSON() []byte { return []byte(canonicalForm{}.hours(c)) }

// Hours returns the hours of the week that match.
func (c *TimeOfDay) Hours() wallclock.Hours {
	var day [hoursPerDay]bool
	for hour := range day {
		day[hour] = !slices.ContainsFunc(c.Hour, func(o Operator) bool { return !o.matchesHour(float64(hour)) })
	}
	var week wallclock.Hours
	for i, name := range weekdays() {
		if len(c.Weekdays) == 0 || slices.Contains(c.Weekdays, name) {
			week[(int(time.Monday)+i)%len(week)] = day
		}
	}
	return week
}

// matchesHour applies one of the operators that hour takes.
func (o *Operator) matchesHour(hour float64) bool {
	operands, isList := o.Operand.([]any)
	if !isList {
		operands = []any{o.Operand}
	}
	var first, last float64
	if len(operands) > 0 {
		first, _ = operands[0].(float64)
		last, _ = operands[len(operands)-1].(float64)
	}
	switch o.Op {
	case OpEq, OpIn:
		return slices.Contains(operands, any(hour))
	case OpNeq, OpNotIn:
		return !slices.Contains(operands, any(hour))
	case OpGt:
		return hour > first
	case OpGte:
		return hour >= first
	case OpLt:
		return hour < first
	case OpLte:
		return hour <= first
	case OpBetween:
		return first <= hour && hour <= last
	}
	return false
}
