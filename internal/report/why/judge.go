package why

import (
	"cmp"
	"slices"
	"strings"

	campaigns "github.com/usher-audiences/usher/internal/campaign"
	"github.com/usher-audiences/usher/internal/destination"
	"github.com/usher-audiences/usher/rules/audience"
	"github.com/usher-audiences/usher/rules/membership"
)

// facts are what is stored about one key in one campaign.
type facts struct {
	*campaign
	*person
	rule     *audience.Definition
	all      map[membership.AudienceKey]*audience.Definition // those that the rule may refer to
	now      *membership.Explanation
	launched int64
	entries  []destination.Delivery // newest first
	original *facts                 // about the audience that the rule follows, or nil
	// explainAt replays the log up to an instant, which may be in the future. It returns nil if that fails.
	explainAt func(at int64) *membership.Explanation
	// refusal asks the channel whether it would skip a message now.
	refusal func() destination.Refusal
}

// verdict is an answer without its final period.
type verdict struct {
	code   Code
	text   Sentence
	detail string
	// due is set in place of a code for a wait that ends without an entry. [facts.atDue] then continues the text.
	due int64
	// sendsAt is the instant at which the text says that a message is due, or 0.
	sendsAt int64
	// metAt is an instant at which the rule is probably met although no entry follows, or 0.
	metAt int64
	// oneOfSeveral is set if the text is about a condition for which the rule accepts another.
	oneOfSeveral bool
}

const (
	ownerDetail  = "An entity gets its owner from its creating event, if that arrives after the entity was declared."
	stillWaiting = "Still waiting"
)

// judge tells the latest story: that of the last entry, unless the person has set out for another since.
func (f *facts) judge() verdict {
	last := f.lastEntry()
	var began int64
	for of := f; of != nil; of = of.original {
		began = max(began, f.began(of.rule.When))
	}
	next := f.nextEntry()
	unsettled := last != nil && (last.Outcome == destination.OutcomePending || !last.OpenUntil.IsZero())
	movedOn := next != nil || (last != nil && !f.now.Member && began > last.At.UnixMilli())
	switch {
	case f.now.SignedInAs != "" && began == 0 && next == nil && !f.now.Member && (last == nil || last.Outcome != destination.OutcomeDelivered):
		return verdict{code: SignedIn, text: say("Signed in as {}, and the campaign continues under that ID", f.now.SignedInAs)}
	case unsettled && f.now.Member, last != nil && !movedOn:
		v := f.unlessRefused(f.outcome(last))
		expectsMore := began > last.At.UnixMilli() || campaigns.UnsentChanges(f.rule, f.all) != ""
		if v.code == Sent && f.now.Member && expectsMore {
			v.text = say("{}; still a member since then, so later events and changes send nothing", v.text)
		}
		return v
	}
	v := f.missedHours(f.withoutEntry(next), began)
	v = f.unlessRefused(v)
	if i := slices.IndexFunc(f.entries, func(d destination.Delivery) bool { return d.Outcome == destination.OutcomeDelivered }); i >= 0 {
		v.text = say("{}; an earlier message was sent at {}", v.text, f.entries[i].SettledAt)
	}
	return v
}

// lastEntry returns the latest entry, or nil. At a sign-in, one of two ids has the outcome for both.
func (f *facts) lastEntry() *destination.Delivery {
	if d := f.announcedEntry(); d != nil {
		return d
	}
	for i := range f.entries {
		d := &f.entries[i]
		if d.Reason != string(destination.SkipMerged) || i+1 == len(f.entries) || f.entries[i+1].Key == d.Key {
			return d
		}
	}
	return nil
}

// announcedEntry returns the entry with an announcement's message, if one of the person's ids has it and another was
// skipped as its duplicate. Otherwise it returns nil.
func (f *facts) announcedEntry() *destination.Delivery {
	isDuplicate := func(d destination.Delivery) bool { return d.Reason == string(destination.SkipDuplicateAddress) }
	if !slices.ContainsFunc(f.entries, isDuplicate) {
		return nil
	}
	for i := range f.entries {
		d := &f.entries[i]
		if d.Outcome == destination.OutcomeDelivered || d.Outcome == destination.OutcomePending || d.Outcome == destination.OutcomeFailed {
			return d
		}
	}
	return nil
}

// nextEntry returns the entry that time alone brings, or nil.
func (f *facts) nextEntry() *membership.Ahead {
	for i := range f.now.Ahead {
		a := &f.now.Ahead[i]
		if a.Audience == f.rule.Audience && a.Type == "entered" && !a.Shadow && a.Cause != membership.CauseChanged {
			return a
		}
	}
	return nil
}

// ownerless reports whether the key is an entity whose message could reach nobody.
func (f *facts) ownerless() bool {
	return f.Entity != "" && f.Channel != "" && f.UserID == "" && f.AnonymousID == ""
}

func (f *facts) noOwner() verdict {
	return verdict{code: NoOwner, text: say("This {} has no owner to send to, as happens if it dates from before the launch", f.Entity), detail: ownerDetail}
}

// withoutEntry says why the person's latest activity has led to no entry so far.
func (f *facts) withoutEntry(next *membership.Ahead) verdict {
	enrollment := f.Enrollments[f.rule.Audience]
	inactive := campaigns.InactiveOriginal(f.rule, f.all)
	late, isLate := f.tooLateForSchedule(f.now)
	switch {
	case f.Expired, f.Seq == 0 && f.LastMessage == 0:
		return verdict{code: NoRecord, text: say("Nothing is stored under this ID: it has had no activity, or was erased, or has expired")}
	case f.rule.Status == audience.Paused:
		return verdict{code: Inactive, text: say("The campaign's rule is paused, so nobody enters")}
	case f.rule.Status == audience.Shadow:
		return verdict{code: Inactive, text: say("The campaign's rule runs as a shadow, which sends nothing")}
	case inactive != nil:
		return verdict{code: Inactive, text: say("The campaign's audience {} is not active, so nobody enters", inactive.Audience)}
	case enrollment.HeldOut:
		return verdict{code: HeldOut, text: say("Held out since {} for comparison, and gets none of this campaign's messages", instant(enrollment.At))}
	case f.ownerless():
		return f.noOwner()
	case next != nil:
		return f.scheduled(next)
	case f.now.Member:
		return verdict{code: Unknown, text: say("Entered at {}, but whether a message was sent is not recorded", instant(*f.now.Since))}
	case isLate:
		return late
	case f.original != nil && !f.original.now.Member:
		return f.outsideOriginal()
	}
	if v, ok := f.gated(f.now); ok {
		return v
	}
	v := f.blocked(f.rule.When, &f.now.When, true)
	if v.due > 0 {
		return f.atDue(v.due, v.text)
	}
	if v.oneOfSeveral {
		v.text = say("{}; no alternative in the rule makes up for that", v.text)
	}
	if f.Awaits != nil {
		v.text = say("{}; also, nobody gets this message for now, because {}", v.text, f.Awaits.Reason)
	}
	return v
}

// outsideOriginal describes somebody who is no member of the followed audience, and for whom no entry is scheduled.
func (f *facts) outsideOriginal() verdict {
	if next := f.original.nextEntry(); next != nil { // so the campaign's own holdout or rule keeps them out
		return f.atDue(next.At+int64(f.rule.HoldFor), say(stillWaiting))
	}
	return f.original.withoutEntry(nil)
}

// scheduled describes an entry that is still to come.
func (f *facts) scheduled(next *membership.Ahead) verdict {
	due := instant(next.At)
	switch {
	case next.Cause == membership.CauseRuleChanged:
		if v, ok := f.silentStart(next.At); ok {
			return v
		}
		return verdict{code: BeforeLaunch, text: say("The wait that ends at {} began before the launch or a change of the rule, so it brings no message", due)}
	case next.Imported:
		return verdict{code: BeforeLaunch, text: say("The wait that ends at {} began with an imported or old event, so it brings no message", due)}
	}
	v := f.expected(next.At)
	v.sendsAt = next.At
	return v
}

// expected describes the wait for a message that is due at an instant.
func (f *facts) expected(at int64) verdict {
	due := instant(at)
	if f.State == destination.StatePaused {
		return verdict{code: Waiting, text: say("Still waiting: the message is due at {}, but sending is paused", due)}
	}
	for of := f; of != nil; of = of.original {
		if gate := limitOf(of.now); gate != nil && of.now.When.True {
			return verdict{code: Capped, text: say("{}, so the next message is due at {}", limitText(gate), due), detail: gate.Text}
		}
	}
	if v, ok := f.postponed(at); ok {
		return v
	}
	if f.Channel == "" {
		return verdict{code: Waiting, text: say("Still waiting: the message is due at {}", due)}
	}
	return verdict{code: Waiting, text: say("Still waiting: the message is due at {}, when the address and consent are checked", due)}
}

// gated describes what keeps out somebody who matches the rule at present.
func (f *facts) gated(x *membership.Explanation) (verdict, bool) {
	if !x.When.True {
		return verdict{}, false
	}
	if gate := limitOf(x); gate != nil {
		return verdict{code: Capped, text: limitText(gate), detail: gate.Text}, true
	}
	for _, gate := range x.Gates {
		switch {
		case (gate.Rule == "hold_for" || gate.Rule == scheduleGate) && gate.Until != nil:
			return f.atDue(*gate.Until, say(stillWaiting)), true
		case gate.Rule == hoursGate:
			v := f.atDue(*gate.Until, say(stillWaiting))
			v.metAt = x.At
			return v, true
		case gate.Rule == "on_session_end":
			return verdict{code: Condition, text: say("Matches the rule, but enters only during a visit"), detail: gate.Text}, true
		}
	}
	return verdict{code: Unknown, text: say("Matches the rule, but has not entered, and the cause is not known")}, true
}

// limitOf returns the limit or cooldown that blocks an entry, or nil.
func limitOf(x *membership.Explanation) *membership.Gate {
	for i := range x.Gates {
		gate := &x.Gates[i]
		isLimit := gate.Rule == "max_entries" || gate.Rule == "cap"
		// A limit that is not reached is also listed, if its time zone is unknown.
		if gate.Rule == "cooldown" || (isLimit && !strings.Contains(gate.Text, "entries are counted per day")) {
			return gate
		}
	}
	return nil
}

func limitText(gate *membership.Gate) Sentence {
	switch gate.Rule {
	case "cooldown":
		return say("Left this campaign too recently to enter again")
	case "cap":
		return say("Has already entered as many campaigns as the cap {} allows", gate.Cap)
	}
	return say("Has already entered this campaign as often as it allows")
}

// atDue continues a sentence about a wait that ends without an entry, by a replay up to that instant.
func (f *facts) atDue(due int64, start Sentence) verdict {
	v := f.replayedAt(due, start)
	v.metAt = due
	return v
}

func (f *facts) replayedAt(due int64, start Sentence) verdict {
	passed := due <= f.now.At
	x := f.explainAt(due)
	if x != nil && x.Version == f.now.Version && len(x.Unknown) == 0 {
		gate, later := limitOf(x), cmp.Or(gateOf(x, hoursGate), gateOf(x, scheduleGate))
		late, isLate := f.tooLateForSchedule(x)
		switch {
		case isLate:
			return late
		case x.Member && !passed: // the list of transitions ahead was full
			return verdict{code: Waiting, text: say("Still waiting: the message is due at {}", instant(due)), sendsAt: due}
		case x.Member:
			return verdict{code: Unknown, text: say("{}, but whether a message was sent is not recorded", start)}
		case !passed && slices.ContainsFunc(x.Gates, func(g membership.Gate) bool { return g.Rule == "holdout" }):
			return verdict{code: HeldOut, text: say("{}, but will be held out for comparison at {}, and gets no message", start, instant(due))}
		case gate != nil && x.When.True && passed:
			return verdict{code: Capped, text: say("{}, but had entered too often or too recently when the message was due at {}", start, instant(due)), detail: gate.Text}
		case gate != nil && x.When.True:
			return verdict{code: Capped, text: say("{}, but has entered too often or too recently for a message at {}", start, instant(due)), detail: gate.Text}
		case later != nil && x.When.True && *later.Until > due:
			return f.replayedAt(*later.Until, start)
		case !x.When.True && passed:
			return verdict{code: Condition, text: say("{}, but the whole rule was not met at {}", start, instant(due))}
		case !x.When.True:
			return verdict{code: Condition, text: say("{}, but the rule will not be met when the wait ends at {}", start, instant(due))}
		}
	}
	if passed {
		return verdict{code: Unknown, text: say("{}, but no message is recorded for it, and the cause is not known", start)}
	}
	return verdict{code: Unknown, text: say("{}, but no message is scheduled, and the cause is not known", start)}
}
