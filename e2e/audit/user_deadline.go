package audit

import (
	"time"

	"github.com/usher-audiences/usher/rules/audience"
	"github.com/usher-audiences/usher/rules/membership"
)

// next returns the earliest instant after now at which time alone could change a result. It errs towards
// instants at which nothing changes, which keeps it simple.
func (k *keyAudit) next() int64 {
	least := membership.Never
	if len(k.list) == 0 {
		return least // no history yet
	}
	consider := func(instant int64) {
		if instant > k.now {
			least = min(least, instant)
		}
	}
	if open := k.openSession(k.now); open != nil {
		consider(open.last + k.idle)
	}
	for key, d := range k.rules.defs {
		a := k.audiences[key]
		consider(a.trueSince + int64(d.HoldFor))
		consider(a.falseSince + int64(d.Linger))
		consider(a.lastExit + int64(d.Cooldown))
		consider(k.rules.bounds[key].start)
		consider(k.rules.bounds[key].end)
		if d.EnterDuring != nil && a.truth && !a.member {
			k.instants(d.EnterDuring, consider)
		}
		if d.MaxEntries != nil && d.MaxEntries.Per == audience.PerDay {
			consider(periodAfter(audience.PeriodDay, k.now, k.location(d.MaxEntries.Zone)))
		}
		if d.MaxEntries != nil && d.MaxEntries.Within > 0 {
			for _, at := range a.entries {
				consider(at + int64(d.MaxEntries.Within))
			}
		}
		walk(d.When, func(c audience.Condition) { k.instants(c, consider) })
	}
	return least
}

// instants offers every instant at which time alone could change a condition, except the end of the session.
func (k *keyAudit) instants(c audience.Condition, consider func(int64)) {
	switch c := c.(type) {
	case *audience.Count:
		k.windowEnds(c, &c.Match, c.Within, consider)
	case *audience.Aggregate:
		k.windowEnds(c, &c.Match, c.Within, consider)
	case *audience.Sequence:
		k.sequenceInstants(c, consider)
	case *audience.Trait:
		k.dateInstants(k.trait(c.Path), &c.Comparison, consider)
	case *audience.Changed:
		if at, noted := k.changedAt[k.rules.identity[c]]; noted {
			consider(at + int64(c.Within))
		}
	case *audience.ModelRows:
		k.dateInstants(k.currentRows(c, readsAll), overRows(c), consider)
	case *audience.AttributeRef:
		k.dateInstants(k.attribute(c.Path), &c.Comparison, consider)
	case *audience.ContextProperty:
		if len(k.events) > 0 {
			k.dateInstants(k.latestContext(c), &c.Comparison, consider)
		}
	case *audience.SessionProperty:
		if open := k.openSession(k.now); open != nil {
			for _, span := range spans(c.Operators) {
				for _, origin := range []int64{open.begin, open.last} {
					consider(origin + span)
					consider(origin + span + 1)
				}
			}
		}
	case *audience.Held:
		if h, known := k.holdings[k.rules.identity[c]]; known {
			consider(h.since + int64(c.For))
		}
	case *audience.TimeOfDay:
		hourInstants(k.location(c.TimeZone()), k.now, consider)
	}
}

func (k *keyAudit) windowEnds(c audience.Condition, m *audience.Match, w audience.Window, consider func(int64)) {
	if w.This != "" {
		consider(periodAfter(w.This, k.now, k.location(w.Zone)))
	}
	if w.Last == 0 {
		return
	}
	for _, e := range k.matching(c, m) {
		consider(e.o + int64(w.Last))
	}
}

// spans lists the numbers that operators compare with.
func spans(ops []audience.Operator) []int64 {
	var out []int64
	for _, op := range ops {
		for _, operand := range members(op.Operand) {
			if n, isNumber := number(operand); isNumber {
				out = append(out, int64(n))
			}
		}
	}
	return out
}

// hourInstants offers the next full hours and the next change of offset in a
// time zone.
func hourInstants(where *time.Location, now int64, consider func(int64)) {
	t := time.UnixMilli(now).In(where)
	year, month, day := t.Date()
	for ahead := range 3 { // a change of offset may skip or repeat an hour
		consider(time.Date(year, month, day, t.Hour()+ahead, 0, 0, 0, where).UnixMilli())
	}
	if _, end := t.ZoneBounds(); !end.IsZero() {
		consider(end.UnixMilli())
	}
}
