package rules

import (
	"fmt"
	"maps"
	"slices"

	"github.com/usher-audiences/usher/internal/base/level"
	"github.com/usher-audiences/usher/rules/audience"
	"github.com/usher-audiences/usher/rules/membership"
)

// A schedule's start and end move many users at once, like an edit, so they must fire no trigger. Each record notes
// whether a schedule is behind its pending transition, and that transition passes the note on.
//
// For example, Ann qualifies for sale on Monday, and it starts on Friday. Her record is marked bySchedule, so Friday's
// entry is silent. That entry makes the rule of sale-reminder true, which marks that record too. When the reminder's
// hold_for ends on Saturday, she enters it silently as well.
//
// An announcement reads the same mark the other way round: its marked entries are the ones to send.

// compileTiming gives an audience's decision its schedule and its hours.
func (c *compiler) compileTiming(at decisionIndex) {
	dec := &c.rs.decisions[at]
	schedule, during := dec.audience.Schedule, dec.audience.EnterDuring
	dec.start, dec.end = schedule.Bounds()
	if schedule != nil {
		c.requireTiming(schedule.Place, "schedule")
		dec.announces = schedule.Announce
		dec.fingerprint += fmt.Sprintf(" schedule %d %d %t", dec.start, dec.end, dec.announces)
	}
	if during == nil {
		return
	}
	c.requireTiming(during.Place, "enter_during")
	dec.fingerprint += " during " + string(during.HoursJSON())
	var err error
	if dec.during, err = newClockLeaf(during, &c.zones); err != nil {
		c.refuse(during.Place, "enter_during: %v", err)
	}
	if zone := dec.during.rule; zone != nil {
		c.setZones(during.Place, zone)
		p := c.rs.traits.pathOf(zone.trait)
		p.capped = append(p.capped, at)
	}
}

// requireTiming refuses a key while a node may be unable to read it.
func (c *compiler) requireTiming(at audience.Place, key string) {
	if !c.rs.level.HasTiming() {
		c.refuse(at, "%v", c.rs.level.Refuse(level.Level.HasTiming, key))
	}
}

func (d *decision) hasSchedule() bool { return d.start != 0 || d.end != membership.Never }

// runsAt reports whether an instant is within an audience's schedule, or the audience has none.
func (d *decision) runsAt(at int64) bool { return d.start <= at && at < d.end }

// nextOpening returns the first instant from at on that enter_during allows for the current user.
func (e *Evaluator) nextOpening(dec *decision, at int64) int64 {
	if dec.during == nil || at == membership.Never {
		return at
	}
	return dec.during.hours.NextOpening(dec.during.local(e, at)).UnixMilli()
}

// sparesWaitsForHours reports whether the current input is an import that claims no entry which only awaited its hours.
func (e *Evaluator) sparesWaitsForHours() bool {
	return e.waits.cause == ImportWait && e.set.level.SparesWaitsForHours()
}

// expectOpenings finds the user's own waits that only enter_during blocks, before an import is applied. Ann's reminder
// waits for the morning in the default zone, and a first sync says that she is in Tokyo, where it is noon. The sync
// has only brought her entry forward, so she is reminded.
func (e *Evaluator) expectOpenings() {
	for _, rec := range e.state.members {
		dec := &e.set.decisions[rec.decision]
		if dec.during == nil || !rec.raw || rec.member || e.barred(rec.decision) {
			continue
		}
		silent := rec.waitCause != OwnWait || (rec.bySchedule && !dec.announces)
		life := e.lifecycle(rec.decision, false)
		if !silent && e.earliestEntry(dec, &life) <= e.now && e.nextOpening(dec, e.now) > e.now {
			e.waits.setExpected(rec.decision, true)
		}
	}
}

// readsScheduled reports whether a decision refers to one that a schedule has changed in this evaluation.
func (e *Evaluator) readsScheduled(dec *decision) bool {
	return len(e.waits.scheduled) > 0 && slices.ContainsFunc(dec.leaves, e.refersToScheduled)
}

func (e *Evaluator) refersToScheduled(c condIndex) bool {
	l, refers := e.set.conds[c].leaf.(referenceLeaf)
	return refers && slices.Contains(e.waits.scheduled, l.target())
}

// markScheduled updates a record's mark once the result of its rule is known.
func (e *Evaluator) markScheduled(dec *decision, was membershipState, rec *membershipState) {
	switch {
	case rec.raw && e.lacksSession(dec):
		rec.bySchedule = false // the user's next visit causes the entry
	case rec.raw && e.now < dec.start:
		rec.bySchedule = true
	case rec.raw != was.raw:
		rec.bySchedule = e.readsScheduled(dec)
	}
}

// awaitsAnnouncement reports whether a key is owed an announcement that the current input must not silence. An import
// that defers the key's decisions past the start would otherwise do so. Only the entries of an edit stay silent.
func (e *Evaluator) awaitsAnnouncement(rec membershipState) bool {
	waits := rec.bySchedule && rec.raw && !rec.member && !rec.grant
	silencing := e.waits.bulk || e.waits.cause != OwnWait
	return waits && silencing && e.replaced == nil && e.set.decisions[rec.decision].announces
}

// passScheduled notes a transition that a schedule has caused, for its cause and for the decisions that refer to it.
// It then drops a mark that has no pending transition.
func (e *Evaluator) passScheduled(dec *decision, was membershipState, rec *membershipState) {
	var caused bool
	switch wasMember := was.member || was.grant; {
	case wasMember && !rec.member:
		caused = rec.bySchedule || !dec.runsAt(e.now)
	case !wasMember && rec.member && !dec.announces:
		// References see no wait before the start, so they may not have got this one's cause.
		hidden := dec.start != 0 && rec.waitCause != OwnWait
		caused = rec.bySchedule || hidden
	}
	if caused {
		e.waits.scheduled = append(e.waits.scheduled, rec.decision)
	}
	rec.bySchedule = rec.bySchedule && rec.raw != rec.member
}

// joinScheduled keeps the mark of a merged id's pending transition, if the user continues that.
func (r *membershipState) joinScheduled(theirs *membershipState) {
	if theirs.bySchedule && !r.member && r.raw == theirs.raw {
		r.bySchedule = true
	}
}

// findScheduledClocks fills in [RuleSet.scheduledClocks].
func (c *compiler) findScheduledClocks() {
	rs := c.rs
	scheduled := make([]bool, len(rs.decisions))
	for i := range rs.decisions { // targets follow their decision
		d, dec := decisionIndex(i), &rs.decisions[i]
		if !scheduled[d] && !dec.hasSchedule() {
			continue
		}
		for _, target := range dec.targets {
			scheduled[target] = true
		}
		if dec.audience.Definition != nil && !dec.announces && rs.readsClock(d, map[decisionIndex]bool{}) {
			rs.scheduledClocks = append(rs.scheduledClocks, d)
		}
	}
}

// beginClockWaits covers the wait that a mark cannot, because the rule is still false. With all: [sale, daytime], a
// start at midnight would otherwise fire everybody's trigger in the morning.
func (e *Evaluator) beginClockWaits() {
	for _, d := range e.set.scheduledClocks {
		dec, rec := &e.set.decisions[d], e.record(d)
		early := e.now < dec.start
		if !early && len(e.waits.scheduled) == 0 {
			continue
		}
		if dec.scope != e.scope || rec.member || rec.waitCause != OwnWait {
			continue
		}
		if o := e.outlookOf(d, true); o != outlookFalse && (early || e.unscheduledOutlook(d) < o) {
			e.setWaitCause(d, RuleChangeWait)
		}
	}
}

// unscheduledOutlook returns the outlook that a decision would have without this evaluation's scheduled transitions.
// Announcements keep their real outlooks, which the caller has just computed: they pass on no silence.
func (e *Evaluator) unscheduledOutlook(d decisionIndex) outlook {
	w := &e.waits
	maps.DeleteFunc(w.outlooks, func(key outlookKey, _ outlook) bool { return !e.set.decisions[key.decision].announces })
	w.unscheduled = true
	o := e.outlookOf(d, true)
	w.unscheduled = false
	clear(w.outlooks)
	return o
}
