package actors

import (
	"github.com/usher-audiences/usher/actors/session"
	"github.com/usher-audiences/usher/rules"
	"github.com/usher-audiences/usher/rules/membership"
)

// This file has what a user actor does around a step: presence, the trail, the address index, live updates and
// metrics. No membership depends on any of it.

// recordArrival counts the user as present and adds the input's message to the trail, before the step.
func (a *userActor) recordArrival(in *rules.Input) {
	switch in.Kind {
	case rules.EventInput:
		a.countPresence(in)
		a.addToTrail(in.At, in.Seq)
	case rules.TraitsInput, rules.TransferInput:
		a.addToTrail(in.At, in.Seq)
	}
}

// countPresence counts the user as present in the minute of an event. Inactive events and entities do not count.
func (a *userActor) countPresence(in *rules.Input) {
	minute := in.At / presenceMinute
	if minute <= a.minute {
		return
	}
	if in.Event == nil || in.Event.Inactive() || a.state.Entity() != nil {
		return
	}
	a.shared.stats.present.move(a.minute, minute)
	a.minute = minute
}

// recordApplied follows a step that was neither skipped nor rejected. It publishes what bypasses the machine.
func (a *userActor) recordApplied(in *rules.Input, out *session.Output) {
	edited := in.Kind == rules.RulesInput && !in.Rules.IsLoad() // loads would soon displace all saved states
	if edited && len(a.trail.known) > 0 {
		a.saveToTrail(in.At, in.Seq+1) // a backfill may have used messages from before the trail
	}
	a.reportInexact(in.At)
	a.publishUpdate(in)
	a.publishHeldOut(out.HeldOut)
}

// updateIndexes brings the trail and the address index up to date with a step. isNew reports that the user had
// no message before it.
func (a *userActor) updateIndexes(in *rules.Input, out *session.Output, isNew bool) {
	if out.Anew && in.Kind == rules.TickInput { // the user has expired, and the snapshot may stay for an enrollment
		a.trail = trail{since: in.Seq + 1}
	}
	if a.shared.addresses == nil {
		return
	}
	beganAgain := out.Anew || out.Expired != 0
	// Another owner may have applied a skipped input after the index's scan.
	if maySetTraits(in) || isNew || beganAgain || out.Skipped {
		a.indexAddresses()
	}
}

// countStep adds a step to the partition's metrics.
func (a *userActor) countStep(in *rules.Input, out *session.Output) {
	stats := a.shared.stats
	if out.Duplicate {
		stats.duplicates.Add(1)
	}
	if out.Uncopied > 0 {
		stats.uncopied.Add(uint64(out.Uncopied))
	}
	isCopy := in.Transfer != nil && in.Transfer.Kind == rules.CopyTransfer
	if isCopy && !out.Skipped {
		stats.copies.Add(1)
	}
}

// addToTrail adds a message's position to the trail. If rule changes have skipped the user, their state is
// known to be under the active rules only from this message on.
func (a *userActor) addToTrail(at int64, seq uint64) {
	due := a.trail.due(seq)
	hasStates := len(a.trail.known) > 0
	switch {
	case a.state.Lags() && (due || hasStates):
		a.saveToTrail(at, seq)
	case due:
		applied, _ := a.state.Applied()
		a.saveToTrail(applied, seq)
	}
	a.trail.add(seq)
}

// saveToTrail stores the user's state before the message at seq in the trail.
func (a *userActor) saveToTrail(at int64, seq uint64) {
	a.shared.encoded = a.trail.saveState(a.state, at, seq, a.shared.encoded)
}

// reportInexact adds the definitions that the last step found inexact to the partition's status.
func (a *userActor) reportInexact(at int64) {
	if keys := a.shared.evaluator.Inexact(); len(keys) > 0 {
		a.shared.stats.inexact.note(keys, a.state.Rules().LastEdit(), at)
	}
}

// publishHeldOut publishes the transitions of a held-out user. They bypass the partition, so no membership
// record, checkpoint or destination sees them.
func (a *userActor) publishHeldOut(transitions []membership.Transition) {
	if a.shared.heldOut == nil {
		return
	}
	for i := range transitions {
		a.shared.heldOut(&transitions[i])
	}
}
