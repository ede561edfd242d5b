package rules

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/usher-audiences/usher/rules/audience"
	"github.com/usher-audiences/usher/rules/membership"
)

// dateReader compares dates as dates, where a comparison has them as text, and takes a bare day for the whole day.
type dateReader struct {
	c        *comparisonReading
	replaced []audience.Op
	added    []audience.Operator
	meant    comparison
	// inexact says that the added operators do not express the reading, so that there is no edit.
	inexact bool
}

// period is the instants that an operand stands for, from first until before end.
type period struct{ first, end time.Time }

// dateOperand reads text that begins like 2025-11-30.
func dateOperand(text string) (p period, ok bool) {
	if len(text) < len(time.DateOnly) || text[4] != '-' {
		return p, false
	}
	at, ok := membership.ParseDate(text)
	if len(text) == len(time.DateOnly) {
		return period{at, at.AddDate(0, 0, 1)}, ok
	}
	return period{at, at.Add(time.Millisecond)}, ok
}

func dateFrom(first time.Time) audience.Operator {
	return audience.Operator{Op: audience.OpAfter, Operand: first.Add(-time.Millisecond).Format(time.RFC3339Nano)}
}

func dateUntil(end time.Time) audience.Operator {
	return audience.Operator{Op: audience.OpBefore, Operand: end.Format(time.RFC3339Nano)}
}

// newDateReader returns nil if the comparison has no date that a person reads differently.
func newDateReader(c *comparisonReading) reader {
	r := &dateReader{c: c, inexact: c.hasRef}
	var operators []audience.Operator
	for _, o := range c.of.Operators {
		dated := slices.Concat(asDates(&o), r.asRelativeDates(&o))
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

// asDates returns the date operators for one that compares with fixed dates, or nil.
func asDates(o *audience.Operator) []audience.Operator {
	var bounds []period
	for _, text := range textOperands(o) {
		if p, ok := dateOperand(text); ok {
			bounds = append(bounds, p)
		}
	}
	if len(bounds) == 0 || len(bounds) != len(o.Values()) {
		return nil
	}
	low, high := bounds[0], bounds[len(bounds)-1]
	switch o.Op {
	case audience.OpEq, audience.OpBetween:
		return []audience.Operator{dateFrom(low.first), dateUntil(high.end)}
	case audience.OpGte:
		return []audience.Operator{dateFrom(low.first)}
	case audience.OpGt:
		return []audience.Operator{dateFrom(low.end)}
	case audience.OpLte:
		return []audience.Operator{dateUntil(high.end)}
	case audience.OpLt:
		return []audience.Operator{dateUntil(high.first)}
	case audience.OpAfter:
		if o.BareDay && low.first.Day() > 1 { // after the first of a month usually means from that month on
			return []audience.Operator{dateFrom(low.first.AddDate(0, 0, 1))}
		}
	}
	return nil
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
	m.advice, m.button = "write "+strings.Join(added, ", "), "Compare as dates"
	if !slices.Equal(r.replaced, []audience.Op{audience.OpAfter}) {
		m.advice += " in place of " + strings.Join(replaced, " and ")
	}
	return true
}
