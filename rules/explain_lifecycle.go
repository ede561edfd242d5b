package rules

import (
	"cmp"
	"fmt"
	"time"

	"github.com/usher-audiences/usher/rules/audience"
	"github.com/usher-audiences/usher/rules/membership"
)

// gates lists the lifecycle rules that make the membership differ from the result of when, or block an entry.
func (e *Evaluator) gates(dec *decision, d decisionIndex, rec membershipState) []membership.Gate {
	out := []membership.Gate{}
	a := dec.audience.Definition
	if dec.suspended {
		text := fmt.Sprintf("it follows %s, which is not active: it has no members", dec.follows)
		return append(out, membership.Gate{Rule: "status", Text: text})
	}
	if dec.paused() {
		return append(out, membership.Gate{Rule: "status", Text: "paused: it has no members"})
	}
	if !rec.member && e.now >= dec.end {
		return append(out, membership.Gate{Rule: "schedule", Text: "it ended on " + e.scheduleDate(dec, dec.end) + ": it has no members"})
	}
	if held := e.holdoutGates(dec); held != nil {
		return held
	}
	life := e.lifecycle(d, false)
	if rec.member {
		if !rec.raw {
			end := min(later(life.flippedAt, a.Linger), dec.end)
			out = append(out, membership.Gate{Rule: "linger", Text: fmt.Sprintf("stays a member for %s after the condition turned false", a.Linger), Until: explainedAt(end)})
		}
		return e.appendLimitGates(out, d, false)
	}
	if e.now < dec.start {
		out = append(out, membership.Gate{Rule: "schedule", Text: "no entry before the start on " + e.scheduleDate(dec, dec.start), Until: explainedAt(dec.start)})
	}
	if rec.raw && e.lacksSession(dec) {
		out = append(out, membership.Gate{Rule: "on_session_end", Text: "no entry while no session is open"})
	}
	if end := later(life.flippedAt, a.HoldFor); rec.raw && end > e.now {
		out = append(out, membership.Gate{Rule: "hold_for", Text: fmt.Sprintf("the condition must be true for %s", a.HoldFor), Until: explainedAt(end)})
	}
	if end := later(life.exitAt, a.Cooldown); life.exited && end > e.now {
		out = append(out, membership.Gate{Rule: "cooldown", Text: fmt.Sprintf("no entry for %s after the last exit", a.Cooldown), Until: explainedAt(end)})
	}
	out = e.appendLimitGates(out, d, true)
	if rec.raw {
		out = e.appendTimingGates(out, dec, e.earliestEntry(dec, &life))
	}
	return out
}

const gateDateLayout = "2 Jan 2006 at 15:04"

// scheduleDate formats an instant in the zone of an audience's schedule.
func (e *Evaluator) scheduleDate(dec *decision, at int64) string {
	zone := e.zones.Resolve(audience.TimeZone{Name: dec.audience.Schedule.Zone}, nil)
	return time.UnixMilli(at).In(zone).Format(gateDateLayout) + " " + zone.String()
}

// appendTimingGates appends the gates of an entry that would otherwise be due at an instant: the hours are closed
// then, or the schedule ends first.
func (e *Evaluator) appendTimingGates(gates []membership.Gate, dec *decision, due int64) []membership.Gate {
	opening := e.nextOpening(dec, due)
	if opening > due {
		local := dec.during.local(e, opening)
		text := fmt.Sprintf("no entry outside its hours, which open on %s %s", local.Format(gateDateLayout), local.Location())
		if unknown := e.unknownZone(dec.during); unknown != "" {
			text += " (" + unknown + ")"
		}
		gates = append(gates, membership.Gate{Rule: "enter_during", Text: text, Until: explainedAt(opening)})
	}
	if dec.end <= opening && opening != membership.Never {
		gates = append(gates, membership.Gate{Rule: "schedule", Text: "it ends on " + e.scheduleDate(dec, dec.end) + ", before the entry is due"})
	}
	return gates
}

// appendLimitGates appends the gates of an audience's max_entries and caps: those that are reached, if they
// block, and those whose trait names no zone.
func (e *Evaluator) appendLimitGates(gates []membership.Gate, d decisionIndex, block bool) []membership.Gate {
	for _, of := range append([]decisionIndex{d}, e.set.decisions[d].caps...) {
		dec := &e.set.decisions[of]
		if dec.limit == nil {
			continue
		}
		gate, subject := membership.Gate{Rule: "max_entries"}, ""
		if dec.isCap() {
			gate.Rule, gate.Cap = audience.SplitKey(membership.AudienceKey(dec.name))
			subject = fmt.Sprintf("across the audiences of %s, ", gate.Cap)
		}
		if n, next := e.entered(dec, e.lifecycle(of, false).entries); block && n >= dec.limit.Count {
			gate.Text, gate.Until = fmt.Sprintf("entered %d of %d times %s", n, dec.limit.Count, dec.limit.Period()), explainedAt(next)
			if dec.limit.Zone != (audience.TimeZone{}) {
				gate.Text += " in " + dec.day.location(e).String()
			}
		}
		if dec.day != nil && dec.day.trait != nil {
			if unknown := e.unknownZoneIn(dec.day.trait); unknown != "" {
				gate.Text = fmt.Sprintf("%s (%s)", cmp.Or(gate.Text, fmt.Sprintf("entries are counted per day in %s", dec.day.fallback)), unknown)
			}
		}
		if gate.Text != "" {
			gate.Text = subject + gate.Text
			gates = append(gates, gate)
		}
	}
	return gates
}
