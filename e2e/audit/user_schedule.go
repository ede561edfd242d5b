package audit

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/usher-audiences/usher/rules/audience"
	"github.com/usher-audiences/usher/rules/membership"
)

// A schedule's start and end are silent, also for the audiences that refer to it. Ann qualifies for a sale before its
// start, and gets a mark there. Her entry at the start uses up the mark, and is "scheduled". That entry changes the rule
// of a reminder with hold_for, which marks her there too, so her later entry into the reminder is scheduled as well.

// bounds are the first instant of a schedule, and the first one after it.
type bounds struct{ start, end int64 }

// boundsOf resolves a schedule, which may be nil. It does not use the engine's [audience.Schedule.Bounds], which it has
// to check.
func boundsOf(s *audience.Schedule) bounds {
	b := bounds{end: membership.Never}
	if s != nil && s.Start != "" {
		b.start = instantOf(s.Start, s.Zone, 0)
	}
	if s != nil && s.End != "" {
		b.end = instantOf(s.End, s.Zone, dayMillis)
	}
	return b
}

// instantOf resolves a date of a schedule. One without a time stands for its midnight plus intoDay.
func instantOf(written, zone string, intoDay int64) int64 {
	if day, err := time.Parse(time.DateOnly, written); err == nil {
		return firstShowing(day.UnixMilli()+intoDay, fixedZone(zone))
	}
	written = strings.Replace(written, " ", "T", 1)
	for _, layout := range []string{"2006-01-02T15:04", "2006-01-02T15:04:05"} {
		if clock, err := time.Parse(layout, written); err == nil {
			return firstShowing(clock.UnixMilli(), fixedZone(zone))
		}
		if at, err := time.Parse(layout+"Z07:00", written); err == nil {
			return at.UnixMilli()
		}
	}
	panic(fmt.Sprintf("audit: a schedule has the date %q", written))
}

func announces(d *audience.Definition) bool { return d.Schedule != nil && d.Schedule.Announce }

func (k *keyAudit) beforeStart(key membership.AudienceKey) bool {
	return k.now < k.rules.bounds[key].start
}

func (k *keyAudit) afterEnd(key membership.AudienceKey) bool { return k.now >= k.rules.bounds[key].end }

func (k *keyAudit) outsideSchedule(key membership.AudienceKey) bool {
	return k.beforeStart(key) || k.afterEnd(key)
}

// outsideHours reports whether enter_during blocks an entry now.
func (k *keyAudit) outsideHours(d *audience.Definition) bool {
	return d.EnterDuring != nil && !k.truth(d.EnterDuring)
}

// noteAwaitedHours notes, before an import, the key's own waits that only enter_during blocks.
func (k *keyAudit) noteAwaitedHours() {
	k.input.expected = make(map[membership.AudienceKey]bool)
	for _, key := range k.rules.order {
		a, d := k.audiences[key], k.rules.defs[key].Definition
		silent := a.waitCause != "" || (a.marked && !announces(d))
		if a.member || silent || !k.outsideHours(d) {
			continue
		}
		anyHour := *d
		anyHour.EnterDuring = nil
		probe := *a
		probe.trueSince = min(a.trueSince, k.now)
		k.input.expected[key] = probe.decide(&anyHour, k, false)
	}
}

// updateMark sets an audience's mark before it is decided. Flipped says that its rule has changed its result.
func (k *keyAudit) updateMark(a *lifecycle, d *audience.Definition, flipped bool) {
	switch {
	case a.truth && k.lacksSession(d):
		a.marked = false
	case a.truth && k.beforeStart(d.Audience):
		a.marked = true
	case flipped:
		a.marked = k.readsScheduled(d.When)
	}
}

// readsScheduled reports whether a condition directly reads an audience or a held condition that has a scheduled
// transition in this evaluation.
func (k *keyAudit) readsScheduled(c audience.Condition) bool {
	switch c := c.(type) {
	case *audience.Membership:
		return k.scheduled[string(c.Audience)]
	case *audience.Held:
		return k.scheduled[k.rules.identity[c]]
	}
	return slices.ContainsFunc(membersOf(c), k.readsScheduled)
}

// awaitsAnnouncement reports whether a start has made the key a recipient of an announcement that it has not entered yet.
func (a *lifecycle) awaitsAnnouncement(d *audience.Definition) bool {
	return announces(d) && a.marked && !a.member
}

// isAnnounced reports whether only a change of definitions can silence the key's entry into an audience.
func (k *keyAudit) isAnnounced(key membership.AudienceKey) bool {
	return k.announced[key] || k.audiences[key].awaitsAnnouncement(k.rules.defs[key].Definition)
}

// schedulesEntry reports whether an entry is scheduled.
func (k *keyAudit) schedulesEntry(a *lifecycle, d *audience.Definition) bool {
	hasStart := k.rules.bounds[d.Audience].start > 0
	return !announces(d) && (a.marked || (hasStart && a.waitCause != ""))
}

// noteExit notes and reports whether the end of a membership is scheduled.
func (k *keyAudit) noteExit(key membership.AudienceKey) bool {
	if !k.audiences[key].marked && !k.outsideSchedule(key) {
		return false
	}
	k.scheduled[string(key)] = true
	return true
}

// beginClockWaits silences the first entry that a time condition postpones beyond a start or an end.
func (k *keyAudit) beginClockWaits() {
	for _, key := range k.rules.order {
		a := k.audiences[key]
		if a.member || a.waitCause != "" || announces(k.rules.defs[key].Definition) {
			continue
		}
		if (!k.beforeStart(key) && len(k.scheduled) == 0) || !k.dependsOnTime(key) {
			continue
		}
		otherwise := no
		if !k.beforeStart(key) {
			k.unscheduled = true
			otherwise = k.prospect(key, false)
			k.unscheduled = false
		}
		if k.prospect(key, false) > otherwise {
			a.waitCause = membership.CauseRuleChanged
		}
	}
}

// mergeMark takes the mark of a merged id. It runs before the results of their rules are joined.
func (a *lifecycle) mergeMark(other *lifecycle) {
	if !a.member && (other.truth || !a.truth) {
		a.marked = a.marked || other.marked
	}
}
