package rules

import (
	"time"

	"github.com/usher-audiences/usher/rules/audience"
	"github.com/usher-audiences/usher/rules/membership"
)

// window is a lower bound on event time: the start of the session, a sliding duration, the later of those
// two, or the start of a calendar period. The zero window is a lifetime.
//
// Embedding it gives a [statefulLeaf] the methods that depend only on the window.
type window struct {
	session bool  // not before the start of the open session
	last    int64 // younger than this many milliseconds; 0 is any age
	// Not before the start of the current period in a zone, if zone is not nil.
	period audience.Period
	zone   *zoneRule
}

func newWindow(w audience.Window) window {
	if w.This != "" {
		return window{period: w.This, zone: newZoneRule(w.Zone)}
	}
	return window{session: w.Session, last: int64(w.Last)}
}

// from returns the earliest event time that counts at e.now, or Never if none does.
func (w *window) from(e *Evaluator) int64 {
	if w.zone != nil {
		start, _ := w.currentPeriod(e)
		return start
	}
	from := int64(firstInstant)
	if w.session {
		v := e.openSession()
		if v == nil {
			return membership.Never
		}
		from = v.begin
	}
	if w.last > 0 {
		from = max(from, e.now-w.last+1)
	}
	return from
}

// floor returns the earliest event time that may count now or later, even after late events. Earlier
// occurrences need not be retained.
func (w *window) floor(e *Evaluator) int64 {
	if w.zone != nil {
		return w.periodFloor(e)
	}
	floor := int64(firstInstant)
	if w.session {
		floor = e.state.retentionHorizon(e.idle, e.now)
	}
	if w.last > 0 {
		floor = max(floor, e.now-w.last+1)
	}
	return floor
}

// calendar returns the window if it is a calendar period, or else nil.
func (w *window) calendar() *window {
	if w.zone == nil {
		return nil
	}
	return w
}

// beginsFrom returns the first instant at which a calendar window, in every zone that it may have, begins no earlier
// than from.
func (w *window) beginsFrom(from int64) int64 {
	if w.zone.trait == nil {
		_, next := periodBounds(w.period, from-1, w.zone.fallback)
		return next
	}
	_, next := periodBounds(w.period, from-1+zoneAheadMax, time.UTC)
	return next + zoneBehindMax
}

func (w *window) scoped() bool { return w.session }

func (w *window) zoneRules() []*zoneRule { return []*zoneRule{w.zone} }

// spans retains events for a day more than a calendar period, to cover changes of zone.
func (w *window) spans() spans {
	period := func(days audience.Millis) spans {
		return spans{lookback: days * dayMillis, window: (days + 1) * dayMillis, retention: (days + 1) * dayMillis}
	}
	switch {
	case w.session:
		return spans{window: audience.Millis(w.last), openSession: true}
	case w.period == audience.PeriodDay:
		return period(1)
	case w.period == audience.PeriodWeek:
		return period(7)
	case w.period == audience.PeriodMonth:
		return period(31)
	case w.last > 0:
		return spans{lookback: audience.Millis(w.last), window: audience.Millis(w.last), retention: audience.Millis(w.last)}
	}
	return spans{lookback: Everything}
}

func (w *window) affectedBy(k *lingerCheck, c condIndex, at int64, _ polarity) bool {
	switch {
	case w.session:
		return k.hasActivity(c, k.sessionBefore(at))
	case w.last == 0 && w.zone == nil:
		return k.hasEvents(c, distantPast)
	}
	return k.hasEvents(c, at-int64(w.spans().retention))
}

func (w *window) explain(e *Evaluator, c condIndex, _ audience.Condition, x *membership.Explained) {
	w.explainEvents(x, w.inside(e, c))
}

// inside returns the occurrences of a condition that are in the window.
func (w *window) inside(e *Evaluator, c condIndex) []occurrence {
	i, ok := e.state.search(c)
	if !ok {
		return nil
	}
	first := sinceOffset(e.state.referencesOf(i))
	return after(e.occurrencesOf(i)[first:], w.from(e))
}

// explainEvents lists the events that count, the latest ExplainedEventsMax of them.
func (w *window) explainEvents(x *membership.Explained, occs []occurrence) {
	x.EventsFound = len(occs)
	for _, o := range occs[max(0, len(occs)-membership.ExplainedEventsMax):] {
		x.Events = append(x.Events, explainedEvent(&o))
	}
	if len(occs) > 0 && w.last > 0 {
		x.Fades = explainedAt(occs[0].at + w.last)
	}
}

// nextChange returns when a result flips as occurrences leave a sliding window, oldest first. without returns
// the result once gone occurrences have left; it is called with growing arguments.
//
// If only a wake-up time is needed, nextChange reads a few occurrences and returns a lower bound. The
// evaluation at that time reads them all.
func (w *window) nextChange(e *Evaluator, refs []reference, holds bool, without func(gone int) bool) int64 {
	moments := e.state.moments
	for i := range refs {
		at := moments[refs[i].moment()].at
		if i >= e.unindexedMax && e.scheduling {
			return min(at+w.last, later(e.now, e.idle))
		}
		together := i+1 < len(refs) && moments[refs[i+1].moment()].at == at
		if !together && without(i+1) != holds {
			return at + w.last
		}
	}
	return membership.Never
}

// slides returns when the oldest of the occurrences that count leaves the window.
func (w *window) slides(e *Evaluator, refs []reference) int64 {
	if len(refs) == 0 || w.last == 0 {
		return w.resets(e, refs, true)
	}
	return e.state.moments[refs[0].moment()].at + w.last
}

// resets returns when the end of a calendar window may change a result, or Never. refs are the occurrences in
// the window, and differs is set if the result is not that of an empty window.
func (w *window) resets(e *Evaluator, refs []reference, differs bool) int64 {
	if w.zone == nil || len(refs) == 0 {
		return membership.Never
	}
	_, end := w.currentPeriod(e)
	// A merged history may come from a partition whose clock is ahead.
	if differs || e.state.moments[refs[len(refs)-1].moment()].at >= end {
		return end
	}
	return membership.Never
}

// cachedPeriod is the last period that an evaluator computed. Conditions ask for it
// several times per event.
type cachedPeriod struct {
	period     audience.Period
	zone       *time.Location
	start, end int64
}

// currentPeriod returns the bounds of a calendar window at e.now.
func (w *window) currentPeriod(e *Evaluator) (start, end int64) {
	zone, c := w.zone.location(e), &e.period
	sameCalendar := c.period == w.period && (c.zone == zone || c.zone.String() == zone.String())
	if !sameCalendar || e.now < c.start || e.now >= c.end {
		c.period, c.zone = w.period, zone
		c.start, c.end = periodBounds(w.period, e.now, zone)
	}
	return c.start, c.end
}

// periodFloor returns the first instant that a calendar window may count now or later. If
// the zone is a trait, that is the start of the period in any zone.
func (w *window) periodFloor(e *Evaluator) int64 {
	if w.zone.trait == nil {
		start, _ := w.currentPeriod(e)
		return start
	}
	start, _ := periodBounds(w.period, e.now-zoneBehindMax, time.UTC)
	return start - zoneAheadMax
}
