package audience

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/usher-audiences/usher/rules/membership"
)

// unbounded is the lifespan of a condition that time alone need not end.
const unbounded = DurationMax + 1

// holdFor warns about a hold_for that only further events can complete.
func (l *linter) holdFor(d *Definition) {
	if d.HoldFor == 0 {
		return
	}
	if span := l.lifespan(d.When, 0); d.HoldFor >= span {
		l.report(d.When.At(), outlasts("hold_for", d.HoldFor, span), outlastsRemedy)
	}
}

func outlasts(key string, wait, span Millis) string {
	return fmt.Sprintf("%s is %s, but without further events the match lasts at most %s: somebody who leaves never completes the wait", key, wait, span)
}

const outlastsRemedy = "set within, or a sequence's lasts, to more than the wait; without within, a condition ends with the session"

// Lifespan returns how long a condition can stay true without further events, at most. It exceeds [DurationMax] if
// no window limits that. all has the definitions to which the condition may refer.
func Lifespan(c Condition, all map[membership.AudienceKey]*Definition, idle Millis, meaning Meaning) Millis {
	l := linter{idle: idle, meaning: meaning, byKey: all, known: make(map[membership.AudienceKey]analysis)}
	return l.lifespan(c, 0)
}

// lifespan returns how long a condition can stay true without further events, at most. It follows one reference.
func (l *linter) lifespan(c Condition, depth int) Millis {
	switch c := c.(type) {
	case *Group:
		if c.Kind == All {
			return l.lifespanOf(c.Of, len(c.Of), depth)
		}
		if c.Kind == Any {
			return l.lifespanOf(c.Of, 1, depth)
		}
	case *AtLeast:
		return l.lifespanOf(c.Of, c.N, depth)
	case *Changed:
		return c.Within
	case *Held:
		return l.lifespan(c.Of, depth)
	case *Membership:
		if other := l.byKey[c.Audience]; other != nil && !c.NotMember && depth == 0 {
			return l.lifespan(other.When, depth+1) + other.Linger
		}
	case *Sequence:
		absence := c.Steps[len(c.Steps)-1].For
		endsWithSession := !c.Within.Lifetime && absence < l.idle
		if c.Lasts > 0 || endsWithSession {
			return cmp.Or(c.Lasts, l.idle-absence)
		}
	case *Formula:
		var longest Millis
		for _, n := range c.Named() {
			if _, isTrait := n.Value.Of.(*Trait); !isTrait {
				longest = max(longest, l.reach(n.Value))
			}
		}
		return cmp.Or(longest, unbounded)
	case *Count, *Aggregate, *SessionProperty, *AttributeRef:
		if !l.analyzeQuietly(c).noHistory.holds {
			return l.reach(&Value{Of: c})
		}
	}
	return unbounded
}

// lifespanOf returns how long n of some conditions can stay true.
func (l *linter) lifespanOf(all []Condition, n, depth int) Millis {
	spans := mapped(all, func(c Condition) Millis { return l.lifespan(c, depth) })
	slices.Sort(spans)
	return spans[len(spans)-n]
}

// reach returns how long after the last event a value is empty.
func (l *linter) reach(v *Value) Millis {
	w := l.window(v)
	periods := map[Period]Millis{PeriodDay: day, PeriodWeek: 7 * day, PeriodMonth: 31 * day}
	span := cmp.Or(w.Last, periods[w.This], unbounded)
	if w.Session {
		return min(span, l.idle)
	}
	return span
}

// window returns the window of a value. It is zero if there is none, or it is unknown.
func (l *linter) window(v *Value) Window {
	v = l.resolved(v)
	if v == nil {
		return Window{}
	}
	return ownWindow(v)
}

// ownWindow follows no references. A formula ends with the session if one of its named values does.
func ownWindow(v *Value) Window {
	switch of := v.Of.(type) {
	case *Count:
		return of.Within
	case *Aggregate:
		return of.Within
	case *SessionProperty:
		return Window{Session: true}
	}
	return Window{Session: slices.ContainsFunc(v.Named(), func(n NamedValue) bool { return ownWindow(n.Value).Session })}
}
