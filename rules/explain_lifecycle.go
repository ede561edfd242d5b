package rules

import (
	"fmt"

	"github.com/usher-audiences/usher/rules/audience"
	"github.com/usher-audiences/usher/rules/membership"
)

// gates lists the lifecycle rules that make the membership differ from the result of when, or block an entry.
func (e *Evaluator) gates(dec *decision, d decisionIndex, rec membershipState) []membership.Gate {
	out := []membership.Gate{}
	a := dec.audience.Definition
	if dec.paused() {
		return append(out, membership.Gate{Rule: "status", Text: "paused: it has no members"})
	}
	if held := e.holdoutGates(dec); held != nil {
		return held
	}
	life := e.lifecycle(d, false)
	if rec.member {
		if !rec.raw {
			end := later(life.flippedAt, a.Linger)
			out = append(out, membership.Gate{Rule: "linger", Text: fmt.Sprintf("stays a member for %s after the condition turned false", a.Linger), Until: explainedAt(end)})
		}
		return e.withUnknownZone(out, dec)
	}
	if rec.raw && a.OnSessionEnd == audience.ExitOnSessionEnd && e.openSession() == nil {
		out = append(out, membership.Gate{Rule: "on_session_end", Text: "no entry while no session is open"})
	}
	if end := later(life.flippedAt, a.HoldFor); rec.raw && end > e.now {
		out = append(out, membership.Gate{Rule: "hold_for", Text: fmt.Sprintf("the condition must be true for %s", a.HoldFor), Until: explainedAt(end)})
	}
	if end := later(life.exitAt, a.Cooldown); life.exited && end > e.now {
		out = append(out, membership.Gate{Rule: "cooldown", Text: fmt.Sprintf("no entry for %s after the last exit", a.Cooldown), Until: explainedAt(end)})
	}
	if a.MaxEntries == nil {
		return out
	}
	if n, next := e.entered(dec, &life); n >= a.MaxEntries.Count {
		per := [...]string{"session", "day", "lifetime"}[a.MaxEntries.Per]
		if a.MaxEntries.Zone != (audience.TimeZone{}) {
			per += " in " + dec.day.location(e).String()
		}
		out = append(out, membership.Gate{Rule: "max_entries", Text: fmt.Sprintf("entered %d of %d times per %s", n, a.MaxEntries.Count, per), Until: explainedAt(next)})
	}
	return e.withUnknownZone(out, dec)
}

// withUnknownZone reports a trait that names no zone for max_entries, whether or not the limit is
// reached. A rule has at most one gate.
func (e *Evaluator) withUnknownZone(gates []membership.Gate, dec *decision) []membership.Gate {
	if dec.day == nil || dec.day.trait == nil {
		return gates
	}
	text := e.unknownZoneIn(dec.day.trait)
	if text == "" {
		return gates
	}
	if last := len(gates) - 1; last >= 0 && gates[last].Rule == "max_entries" {
		gates[last].Text += " (" + text + ")"
		return gates
	}
	return append(gates, membership.Gate{Rule: "max_entries", Text: fmt.Sprintf("entries are counted per day in %s (%s)", dec.day.fallback, text)})
}
