package why

import (
	"cmp"
	"maps"
	"slices"
	"time"

	"github.com/usher-audiences/usher/internal/base/dotpath"
	"github.com/usher-audiences/usher/internal/campaign/schedule"
	"github.com/usher-audiences/usher/internal/destination"
	"github.com/usher-audiences/usher/rules/audience"
	"github.com/usher-audiences/usher/rules/membership"
)

// The gates of an explanation that dates and hours cause.
const (
	scheduleGate = "schedule"
	hoursGate    = "enter_during"
)

func gateOf(x *membership.Explanation, rule string) *membership.Gate {
	if i := slices.IndexFunc(x.Gates, func(g membership.Gate) bool { return g.Rule == rule }); i >= 0 {
		return &x.Gates[i]
	}
	return nil
}

// withZone writes an instant for the reader, and then in the zone that has decided it: "… (09:00 in Asia/Tokyo)".
func withZone(at int64, name string) Sentence {
	zone, err := audience.Zone(name)
	if err != nil {
		return say("{}", instant(at))
	}
	return say("{} ({} in {})", instant(at), time.UnixMilli(at).In(zone).Format("15:04"), zone)
}

// opening writes an instant at which the rule's enter_during opens for the person.
func (f *facts) opening(at int64) Sentence {
	tz := f.rule.EnterDuring.TimeZone()
	value := f.Traits[tz.Trait]
	if value == nil {
		value = dotpath.Nested(f.Traits, tz.Trait)
	}
	return withZone(at, new(audience.Zones).Resolve(tz, value).String())
}

// deferred describes a message that a channel's send_during has put off.
func (f *facts) deferred(d *destination.Delivery) verdict {
	v := verdict{code: Pending, detail: d.Reason}
	due := withZone(d.DueAt.UnixMilli(), d.Zone)
	dates := schedule.Of(f.rule, f.all, d.DueAt.UnixMilli())
	switch {
	case !f.now.Member: // the person has signed in, and left under the new id
		v.code, v.text = Cancelled, say("Entered at {}, but stopped meeting the rule before the channel's sending hours began", d.At)
	case dates.Is(schedule.Ended): // still pending, because a later end would save it
		v.text = say("Entered at {}, but the campaign ends at {}, before the channel's sending hours begin", d.At, instant(dates.End))
	case d.DueAt.UnixMilli() <= f.now.At:
		v.text = say("Due since the sending hours began at {}, {}", due, delay(f.State))
	case f.State == destination.StatePaused:
		v.text = say("Entered at {}; the channel's sending hours begin at {}, but sending is paused", d.At, due)
	default:
		v.text = say("Entered at {}; the message waits until the channel's sending hours begin at {}", d.At, due)
	}
	return v
}

// postponed describes an entry that waits for the start or the hours of the rule, or of one that it follows.
func (f *facts) postponed(due int64) (verdict, bool) {
	for of := f; of != nil; of = of.original {
		if start, _ := of.rule.Schedule.Bounds(); start == due {
			text := say("Waiting for the campaign's start: the message is due at {}", withZone(due, of.rule.Schedule.Zone))
			return verdict{code: Waiting, text: text}, true
		}
		if of.rule.EnterDuring == nil {
			continue
		}
		gate := gateOf(of.now, hoursGate)
		if !of.now.When.True { // an explanation has that gate only while the rule is met
			gate = gateOf(cmp.Or(of.explainAt(due-1), of.now), hoursGate)
		}
		if gate != nil && *gate.Until == due {
			return verdict{code: Waiting, text: say("Waiting for the sending hours: the message is due at {}", of.opening(due))}, true
		}
	}
	return verdict{}, false
}

// tooLateForSchedule describes somebody who cannot enter before the schedule's end, by an explanation.
func (f *facts) tooLateForSchedule(x *membership.Explanation) (verdict, bool) {
	if !slices.ContainsFunc(x.Gates, func(g membership.Gate) bool { return g.Rule == scheduleGate && g.Until == nil }) {
		return verdict{}, false
	}
	_, end := f.rule.Schedule.Bounds()
	at := withZone(end, f.rule.Schedule.Zone)
	if end <= f.now.At {
		return verdict{code: Inactive, text: say("The campaign ended at {}, so nobody enters", at)}, true
	}
	return verdict{code: TooLate, text: say("The campaign ends at {}, before the message would be due", at)}, true
}

// scheduleAt returns the audience whose schedule starts or ends at an instant, or nil. It prefers the rule, but
// looks at all, because a start or an end also acts through references.
func (f *facts) scheduleAt(at int64) *audience.Definition {
	for _, key := range slices.Insert(slices.Sorted(maps.Keys(f.all)), 0, f.rule.Audience) {
		if start, end := f.all[key].Schedule.Bounds(); at == start || at == end {
			return f.all[key]
		}
	}
	return nil
}

// silentStart describes an entry with the cause rule_changed, if a schedule explains it.
func (f *facts) silentStart(at int64) (verdict, bool) {
	d := f.scheduleAt(at)
	if d == nil {
		return verdict{}, false
	}
	text := say("Qualified before a schedule's start or end at {}, which sends no message without announce", withZone(at, d.Schedule.Zone))
	return verdict{code: BeforeLaunch, text: text}, true
}

// missedHours replaces the verdict on somebody without an entry, if only enter_during keeps them out until the rule is
// no longer met. That leaves nothing stored, so it takes replays. began is the arrival of the last relevant event.
func (f *facts) missedHours(v verdict, began int64) verdict {
	if !slices.Contains([]Code{TooLate, Condition, Unknown}, v.code) {
		return v
	}
	for of := f; of != nil && began > 0; of = of.original {
		began += int64(of.rule.HoldFor)
	}
	for of := f; of != nil; of = of.original {
		opens := of.awaitedOpening(v.metAt)
		if opens == 0 {
			opens = of.awaitedOpening(began)
		}
		if opens == 0 {
			continue
		}
		if then := of.explainAt(opens); then != nil && !then.When.True {
			text := say("Qualifies only outside the sending hours: the rule is no longer met when they begin at {}", of.opening(opens))
			return verdict{code: TooLate, text: text, detail: hoursGate}
		}
	}
	return v
}

// awaitedOpening returns when the hours next begin, if nothing else postpones an entry at an instant, or else 0.
func (f *facts) awaitedOpening(at int64) int64 {
	if f.rule.EnterDuring == nil || at == 0 {
		return 0
	}
	x := f.explainAt(at)
	if x == nil || x.Version != f.now.Version || !x.When.True {
		return 0
	}
	gate := gateOf(x, hoursGate)
	otherWait := slices.ContainsFunc(x.Gates, func(g membership.Gate) bool { return g.Rule != hoursGate && g.Until != nil })
	if gate == nil || otherWait {
		return 0
	}
	return *gate.Until
}
