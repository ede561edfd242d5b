package audit

import (
	"fmt"
	"regexp"
	"slices"
	"sort"
	"strings"
	"sync"
	"time"

	"github.com/usher-audiences/usher/rules/audience"
)

// location is the zone that a tz stands for, given the user's current traits.
func (k *keyAudit) location(z audience.TimeZone) *time.Location { return fixedZone(k.zoneName(z)) }

// zoneName is the name of that zone, for [fixedZone].
func (k *keyAudit) zoneName(z audience.TimeZone) string {
	release := ""
	if !k.level().HasCurrentZones() {
		release = oldZone
	}
	if name, isText := k.trait(z.Trait).(string); isText && z.Trait != "" && name != "" && fixedZone(release+name) != nil {
		return release + name
	}
	return release + strings.TrimPrefix(z.Name, oldZone)
}

// Caches of fixedZone and firstOf, which are slow.
var knownZones, knownStarts sync.Map

// fixedZone is the zone with a name, UTC for none, and nil for an unknown one.
func fixedZone(name string) *time.Location {
	where, known := knownZones.Load(name)
	if !known {
		where, _ = knownZones.LoadOrStore(name, loadZone(name))
	}
	return where.(*time.Location) //nolint:forcetypeassert // stored above
}

// periodNumber numbers the local days, weeks or months in ascending order.
func periodNumber(period audience.Period, at int64, where *time.Location) int {
	t := time.UnixMilli(at).In(where)
	switch period {
	case audience.PeriodWeek:
		year, week := t.ISOWeek()
		return year*100 + week
	case audience.PeriodMonth:
		return t.Year()*100 + int(t.Month())
	}
	return t.Year()*10_000 + int(t.Month())*100 + t.Day()
}

// firstOf searches the 33 days before and after near for the first instant whose period
// has at least a given number.
func firstOf(period audience.Period, number int, near int64, where *time.Location) int64 {
	const reach = 33 * dayMillis
	key := [...]any{period, number, where}
	start, known := knownStarts.Load(key)
	if !known {
		from := near - reach
		start = from + int64(sort.Search(2*reach, func(ms int) bool { return periodNumber(period, from+int64(ms), where) >= number }))
		knownStarts.Store(key, start)
	}
	return start.(int64) //nolint:forcetypeassert // stored above
}

// periodOf is the first instant of the period that contains at.
func periodOf(period audience.Period, at int64, where *time.Location) int64 {
	return firstOf(period, periodNumber(period, at, where), at, where)
}

// periodAfter is the first instant of the period after the one that contains at.
func periodAfter(period audience.Period, at int64, where *time.Location) int64 {
	return firstOf(period, periodNumber(period, at, where)+1, at, where)
}

// anniversaries lists when the anniversaries of a date begin, in the years around now.
func anniversaries(v any, zone audience.TimeZone, now int64) []int64 {
	day, isDate := date(v)
	if !isDate {
		return nil
	}
	day = day.UTC()
	if written, isText := v.(string); isText && len(written) >= len(time.DateOnly) {
		if t, err := time.Parse(time.DateOnly, written[:len(time.DateOnly)]); err == nil {
			day = t
		}
	}
	var out []int64
	first := max(day.Year()+1, time.UnixMilli(now).UTC().Year()-2)
	for year := first; year < first+5; year++ {
		// The first day from 29 February on is 1 March in other years.
		near := time.Date(year, day.Month(), 15, 0, 0, 0, 0, time.UTC).UnixMilli()
		out = append(out, firstOf(audience.PeriodDay, year*10_000+int(day.Month())*100+day.Day(), near, fixedZone(zone.Name)))
	}
	return out
}

// datesOf lists the instants that a relative operator tests for one value.
func datesOf(v any, op audience.Operator, now int64) []int64 {
	if op.Yearly {
		return anniversaries(v, op.Zone, now)
	}
	d, isDate := date(v)
	if !isDate {
		return nil
	}
	if written, _ := v.(string); op.Zone.Name != "" && localDate.MatchString(written) {
		return []int64{firstShowing(d.UnixMilli(), fixedZone(op.Zone.Name))}
	}
	return []int64{d.UnixMilli()}
}

var localDate = regexp.MustCompile(`^\d{4}-\d\d-\d\d([Tt ][\d:.]+)?$`)

// firstShowing returns the first instant at which a zone's local time is at least clock, read as UTC. Offsets
// change on quarter hours, so it tries each.
func firstShowing(clock int64, where *time.Location) int64 {
	const quarter = 15 * 60 * 1000
	for from := clock - clock%quarter - dayMillis; ; from += quarter {
		_, offset := time.UnixMilli(from).In(where).Zone()
		if at := clock - int64(offset)*1000; at < from+quarter {
			return max(at, from)
		}
	}
}

// aged evaluates within_last, within_next and more_than_ago.
func aged(v any, op audience.Operator, now int64) bool {
	span := int64(op.Operand.(audience.Millis)) //nolint:forcetypeassert // the parser's promise
	return slices.ContainsFunc(datesOf(v, op, now), func(d int64) bool {
		switch op.Op {
		case audience.OpWithinLast:
			return now-span < d && d <= now
		case audience.OpWithinNext:
			return now < d && d <= now+span
		}
		return d <= now-span
	})
}

// dateInstants offers every instant at which a comparison of a value could change by time.
func (k *keyAudit) dateInstants(v any, c *audience.Comparison, consider func(int64)) {
	for _, op := range k.zoned(c).Operators {
		if rows, isSome := op.Operand.(*audience.Rows); isSome {
			for _, row := range rowsOf(v) {
				for i := range rows.Where {
					k.dateInstants(at(row, rows.Where[i].Path), &rows.Where[i], consider)
				}
			}
		}
		span, isSpan := op.Operand.(audience.Millis)
		if !isSpan {
			continue
		}
		for _, member := range members(v) {
			for _, d := range datesOf(member, op, k.now) {
				consider(d - int64(span))
				consider(d)
				consider(d + int64(span))
			}
		}
	}
}

// zoned is a comparison with the user's zone in place of each tz.
func (k *keyAudit) zoned(c *audience.Comparison) *audience.Comparison {
	return withZones(c, k.zoneName)
}

// withZones is a comparison with a name in place of each tz.
func withZones(c *audience.Comparison, name func(audience.TimeZone) string) *audience.Comparison {
	out := *c
	out.Operators = slices.Clone(c.Operators)
	for i := range out.Operators {
		op := &out.Operators[i]
		if op.Zone != (audience.TimeZone{}) {
			op.Zone = audience.TimeZone{Name: name(op.Zone)}
		}
		if rows, isSome := op.Operand.(*audience.Rows); isSome {
			inner := &audience.Rows{Count: rows.Count}
			for j := range rows.Where {
				inner.Where = append(inner.Where, *withZones(&rows.Where[j], name))
			}
			op.Operand = inner
		}
	}
	return &out
}

// readsZoneTrait reports whether a condition takes a time zone from a trait.
func readsZoneTrait(c audience.Condition) bool {
	if per := audience.PerOf(c); per != nil && per.Zone.Trait != "" {
		return true
	}
	switch c := c.(type) {
	case *audience.TimeOfDay:
		return c.ZoneTrait != ""
	case *audience.ContextProperty:
		return namesZoneTrait(&c.Comparison)
	case *audience.ModelRows:
		return namesZoneTrait(overRows(c))
	}
	return windowOf(c).Zone.Trait != ""
}

func namesZoneTrait(c *audience.Comparison) bool {
	return slices.ContainsFunc(c.Operators, func(op audience.Operator) bool {
		rows, isSome := op.Operand.(*audience.Rows)
		return op.Zone.Trait != "" || isSome && slices.ContainsFunc(rows.Where, func(c audience.Comparison) bool { return namesZoneTrait(&c) })
	})
}

// periodPassed reports whether the sender of a history is in a later period of a calendar window than this
// log. The sender may then have dropped events that still count here.
func (k *keyAudit) periodPassed(c audience.Condition, p *linkedHistory) bool {
	w := windowOf(c)
	return w.This != "" && periodAfter(w.This, k.now, k.location(w.Zone)) <= p.at
}

// canonicalModifiers returns the canonical form of an operator's modifiers.
func canonicalModifiers(op audience.Operator) string {
	return fmt.Sprint(op.Version, op.Yearly, op.Zone.Trait, fixedZone(op.Zone.Name))
}
