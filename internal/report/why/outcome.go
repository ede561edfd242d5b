package why

import (
	"strings"

	"github.com/usher-audiences/usher"
	"github.com/usher-audiences/usher/internal/destination"
)

// outcome describes what became of an entry.
func (f *facts) outcome(d *destination.Delivery) verdict {
	switch d.Outcome {
	case destination.OutcomeDelivered:
		return verdict{code: Sent, text: say("Sent at {}", d.SettledAt)}
	case destination.OutcomePending:
		if !d.DueAt.IsZero() {
			return f.deferred(d)
		}
		if f.Awaits != nil && f.State == destination.StateRunning {
			return verdict{code: Pending, text: say("Due since {}, but waiting, because {}", d.At, f.Awaits.Reason), detail: f.Awaits.Advice}
		}
		if d.Hold != nil && f.State == destination.StateRunning {
			return held(d)
		}
		return verdict{code: Pending, text: say("Due since {}, {}", d.At, delay(f.State))}
	case destination.OutcomeFailed:
		if strings.Contains(d.Reason, "the destination responded 4") {
			return verdict{code: Failed, text: say("The vendor refused the message at {}", d.SettledAt), detail: d.Reason}
		}
		return verdict{code: Failed, text: say("Sending failed at {}, and is not tried again by itself", d.SettledAt), detail: d.Reason}
	case destination.OutcomeEarlier:
		return verdict{code: BeforeLaunch, text: say("Entered at {}, before the campaign was launched at {}", d.At, instant(f.launched))}
	case destination.OutcomeSkipped:
		return f.skipped(d)
	}
	return verdict{code: Unknown, text: say("Entered at {}, but whether a message was sent is not recorded", d.At)}
}

// held describes a message that waits for the events of a gap.
func held(d *destination.Delivery) verdict {
	until := say("{}", d.Hold.Until)
	if d.Hold.Open {
		until = say("{} at the latest", until)
	}
	text := say("Due since {}, but held until {}: {}, so an event that cancels it may still arrive", d.At, until, d.Hold.Reason)
	return verdict{code: Pending, text: text, detail: destination.HoldAdvice(d.Hold)}
}

// delay says what a pending message waits for.
func delay(state destination.State) string {
	switch state {
	case destination.StatePaused:
		return "but sending is paused"
	case destination.StateThrottled:
		return "but the vendor has asked for a break"
	case destination.StateOutage:
		return "but the vendor is failing"
	case destination.StateBlocked, destination.StateDisabled:
		return "but the connection to the vendor needs an administrator"
	case destination.StateStopped:
		return "but the campaign is not running"
	}
	return "and waiting to be sent"
}

func (f *facts) skipped(d *destination.Delivery) verdict {
	v := verdict{code: Skipped, detail: d.Reason}
	cause := skipCause(destination.Skip(d.Reason))
	switch skip := destination.Skip(d.Reason); {
	case skip == destination.SkipNoAddress && f.ownerless():
		return f.noOwner()
	case d.Ownerless:
		cause = say("this {} had no owner when the message was due, and no address has been found since", f.scope)
	case skip == destination.SkipRuleChanged:
		if silent, ok := f.silentStart(d.At.UnixMilli()); ok {
			return silent
		}
		v.code, v.text = BeforeLaunch, say("Qualified before the launch or a change of the rule, so the entry at {} brought no message", d.At)
		if name := f.currentModel(); name != "" {
			v.text = say("The entry at {} brought no message: it came from the launch, a change of the rule, or a silent load of model {}", d.At, name)
		}
		return v
	case skip == destination.SkipMerged:
		v.code, v.text = SignedIn, say("Entered at {} under two IDs, and the other one has the message's outcome", d.At)
		return v
	case d.Exit != nil && d.Exit.Cause == usher.CauseEvent && d.Exit.Event != "":
		v.code, v.text = Cancelled, say("{} at {}, before the message could be sent", d.Exit.Event, d.Exit.At)
		return v
	case d.Exit != nil && d.Exit.Cause == usher.CauseRuleChanged && f.scheduleAt(d.Exit.At.UnixMilli()) != nil:
		cause = say("a schedule had ended the membership")
	}
	v.text = say("Not sent at {}: {}", d.SettledAt, cause)
	if d.Deferred {
		v.text = say("{}; it had waited for the channel's sending hours", v.text)
	}
	if !d.OpenUntil.IsZero() {
		v.text = say("{}; it is tried again until {}", v.text, d.OpenUntil)
	}
	return v
}

const duplicateCause = "an announcement goes to each address once, and another ID with this address came first"

// skipCause continues "Not sent at TIME:". It speaks of that time, because addresses and consents change.
func skipCause(skip destination.Skip) Sentence {
	text, known := map[destination.Skip]string{
		destination.SkipAnonymous:         "the person was not signed in",
		destination.SkipLeft:              "the rule was no longer met",
		destination.SkipErased:            "the person had been erased",
		destination.SkipExpired:           "the message had waited too long, as in a pause or an outage",
		destination.SkipReconciled:        "a repair had caused the entry",
		destination.SkipImported:          "an imported or old event had caused the entry",
		destination.SkipSuperseded:        "a later entry or exit had replaced this one",
		destination.SkipNoAddress:         "there was no verified address",
		destination.SkipUnregistered:      "the app had been uninstalled, or its token had expired",
		destination.SkipDiscarded:         "the waiting messages had been skipped by hand",
		destination.SkipNotRequiredMember: "the person was not in the audience that the campaign requires",
		destination.SkipNoConsent:         "the person had not agreed to these messages, or had opted out",
		destination.SkipExcluded:          "the person was on the channel's “Never send to” list",
		destination.SkipLimitReached:      "the person had already had as many messages as the channel allows",
		destination.SkipBadAddress:        "the vendor could not use the address",
		destination.SkipSuppressed:        "the address was blocked, as after a bounce or a complaint",
		destination.SkipDuplicateAddress:  duplicateCause,
	}[skip]
	if !known {
		return say("it was skipped as {}", skip)
	}
	return say("{}", text)
}
