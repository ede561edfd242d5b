package rules

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/usher-audiences/usher/rules/audience"
)

// dateReader takes the last day of a range for the whole day, and the word now for the present.
type dateReader struct {
	c        *comparisonReading
	replaced []audience.Op
	added    []audience.Operator
	meant    comparison
	// inexact says that the added operators do not express the reading, so that there is no edit.
	inexact bool
}

// newDateReader returns nil if the comparison has no date that a person reads differently.
func newDateReader(c *comparisonReading) reader {
	r := &dateReader{c: c, inexact: c.hasRef}
	var operators []audience.Operator
	for _, o := range c.of.Operators {
		dated := slices.Concat(throughLastDay(&o), r.asRelativeDates(&o))
		if len(dated) == 0 {
			operators = append(operators, o)
			continue
		}
		operators = append(operators, dated...)
		r.replaced, r.added = append(r.replaced, o.Op), append(r.added, dated...)
	}
	if len(r.added) == 0 {
		return nil
	}
	seen := make(map[audience.Op]bool)
	for _, o := range operators {
		r.inexact = r.inexact || seen[o.Op] // a mapping has each key once
		seen[o.Op] = true
	}
	r.meant = c.rewritten(operators)
	for i := range r.meant {
		if r.meant[i].op == audience.OpWithinNext && r.meant[i].span == int64(audience.DurationMax) {
			r.meant[i].span *= 100 // reaches the year 9999, which stands for never
		}
	}
	return r
}

// throughLastDay returns the operators that include all times of the day at which between or lte ends, or nil. They
// compare text too, so 2026-11-27T20:00:00-08:00 stays on its own day, which is not its day in UTC.
func throughLastDay(o *audience.Operator) []audience.Operator {
	bounds := textOperands(o)
	var operators []audience.Operator
	switch {
	case o.Op == audience.OpBetween && len(bounds) == 2:
		operators = append(operators, audience.Operator{Op: audience.OpGte, Operand: bounds[0]})
	case o.Op != audience.OpLte || len(bounds) != 1:
		return nil
	}
	last, err := time.Parse(time.DateOnly, bounds[len(bounds)-1])
	if err != nil || last.Year() == 9999 { // the year 10000 would sort first
		return nil
	}
	return append(operators, audience.Operator{Op: audience.OpLt, Operand: last.AddDate(0, 0, 1).Format(time.DateOnly)})
}

// asRelativeDates returns the date operator for one that orders by the word now or today, or nil.
func (r *dateReader) asRelativeDates(o *audience.Operator) []audience.Operator {
	word, _ := o.Operand.(string)
	today := strings.EqualFold(word, "today")
	if !today && !strings.EqualFold(word, "now") {
		return nil
	}
	var relative audience.Operator
	switch o.Op {
	case audience.OpLt, audience.OpLte:
		relative = audience.Operator{Op: audience.OpMoreThanAgo, Operand: audience.Millis(time.Second.Milliseconds())}
	case audience.OpGt, audience.OpGte:
		relative = audience.Operator{Op: audience.OpWithinNext, Operand: audience.DurationMax}
	default:
		return nil
	}
	r.inexact = r.inexact || today || r.c.fixedDates
	return []audience.Operator{relative}
}

func (r *dateReader) means(x *value, now int64) bool { return r.meant.holds(x, now) }

func (r *dateReader) observe(x *value, _, meant bool, now int64) {
	future := slices.ContainsFunc(r.added, func(o audience.Operator) bool { return o.Op == audience.OpWithinNext })
	if at, ok := x.date(); ok && meant && future && at.UnixMilli() > now+int64(audience.DurationMax) {
		r.inexact = true
	}
}

func (r *dateReader) advise(m *misreading) bool {
	if r.inexact {
		m.advice = "it compares text, so use a date operator, such as before, after or more_than_ago"
		return true
	}
	var replaced, added []string
	for _, op := range r.replaced {
		replaced = append(replaced, string(op))
		m.changes = append(m.changes, r.c.site.set(string(op), nil))
	}
	for _, o := range r.added {
		operand := fmt.Sprint(o.Operand)
		added = append(added, string(o.Op)+": "+operand)
		m.changes = append(m.changes, r.c.site.set(string(o.Op), operand))
	}
	m.advice = "write " + strings.Join(added, ", ") + " in place of " + strings.Join(replaced, " and ")
	m.button = "Compare as dates"
	if r.added[len(r.added)-1].Op == audience.OpLt {
		m.button = "Include the last day"
	}
	return true
}

// afterDayReader takes gt with a day for "from the next day on". As text, every time of a day is greater than the
// bare day. The author may mean that, so the finding is only a note.
type afterDayReader struct {
	nextDay string
	meant   comparison
}

// newAfterDayReader returns nil unless the comparison has gt with a day.
func newAfterDayReader(c *comparisonReading) reader {
	for i, o := range c.of.Operators {
		text, _ := o.Operand.(string)
		day, err := time.Parse(time.DateOnly, text)
		if o.Op != audience.OpGt || err != nil || day.Year() == 9999 { // the year 10000 would sort first
			continue
		}
		nextDay := day.AddDate(0, 0, 1).Format(time.DateOnly)
		operators := slices.Clone(c.of.Operators)
		operators[i] = audience.Operator{Op: audience.OpGte, Operand: nextDay}
		return &afterDayReader{nextDay: nextDay, meant: c.rewritten(operators)}
	}
	return nil
}

func (r *afterDayReader) means(x *value, now int64) bool { return r.meant.holds(x, now) }

func (*afterDayReader) observe(*value, bool, bool, int64) {}

func (r *afterDayReader) advise(m *misreading) bool {
	m.stateFact("gt includes the times of that day, while gte: " + r.nextDay + " begins with the next")
	return true
}
