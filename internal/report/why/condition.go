package why

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/usher-audiences/usher/bus/journal"
	"github.com/usher-audiences/usher/rules/audience"
	"github.com/usher-audiences/usher/rules/membership"
)

// blocked describes a condition whose result x is not the wanted one. Of a group, it describes the member that says most.
func (f *facts) blocked(c audience.Condition, x *membership.Explained, want bool) verdict {
	if group, ok := c.(*audience.Group); ok {
		hasAlternatives := len(group.Of) > 1 && want == (group.Kind == audience.Any)
		return f.mostTelling(group.Of, x, want != (group.Kind == audience.None), hasAlternatives)
	}
	v := verdict{code: Condition, text: say("Does not meet the rule's condition “{}”", x.Condition)}
	if !want {
		v.text = say("Meets the condition “{}”, which rules out the message", x.Condition)
	}
	switch c := c.(type) {
	case *audience.Not:
		return f.mostTelling(c.Inner(), x, !want, false)
	case *audience.AtLeast:
		return f.mostTelling(c.Of, x, want, want && c.N < len(c.Of))
	case *audience.Membership:
		v.text = say("Is not in the audience {}, which the rule requires", c.Audience)
		if want == c.NotMember {
			v.text = say("Is in the audience {}, which rules out the message", c.Audience)
		}
		return v
	case *audience.User:
		v.text = say("Is an anonymous visitor, and the rule requires a known user")
		if want != c.Known {
			v.text = say("Is a known user, and the rule requires an anonymous visitor")
		}
		return v
	case *audience.Trait:
		v.text = unaccepted("trait", c.Path, x.Observed)
	case *audience.AttributeRef:
		v.text = unaccepted("attribute", c.Path, x.Observed)
	case *audience.SessionProperty:
		if !want && f.now.Ends != nil { // the rule waits for the visit's end
			return verdict{text: say(stillWaiting), due: *f.now.Ends + int64(f.rule.HoldFor)}
		}
	case *audience.Aggregate:
		if want {
			v = f.aggregate(c, x, v)
		}
	case *audience.Count:
		v = f.count(c, x, want, v)
	case *audience.Sequence:
		if want {
			v = f.sequence(c, x)
		}
	case *audience.ModelRows:
		v = f.modelRows(c, want)
	}
	v.detail = cmp.Or(v.detail, fmt.Sprintf("%s: found %s, compared with %s", x.Condition, value(x.Observed), x.Needs))
	return v
}

// mostTelling describes one of the members whose result is not the wanted one. Each of them is a true cause,
// unless they are alternatives: then it describes the one that came closest, and says that there are others.
func (f *facts) mostTelling(members []audience.Condition, x *membership.Explained, want, alternatives bool) verdict {
	order := []Code{Cancelled, NotStarted, BeforeLaunch, Condition, TooLate, Unknown, ""}
	if alternatives {
		order = []Code{"", Cancelled, TooLate, BeforeLaunch, Condition, Unknown, NotStarted}
	}
	var found []verdict
	for i, c := range members {
		if x.Of[i].True != want {
			found = append(found, f.blocked(c, &x.Of[i], want))
		}
	}
	if len(found) == 0 {
		return verdict{code: Condition, text: say("Does not meet the rule")}
	}
	v := slices.MinFunc(found, func(a, b verdict) int { return cmp.Compare(slices.Index(order, a.code), slices.Index(order, b.code)) })
	v.oneOfSeveral = v.oneOfSeveral || alternatives
	return v
}

func unaccepted(kind, path string, observed any) Sentence {
	if observed == nil {
		return say("The {} {} is not set, and the rule needs it", kind, path)
	}
	return say("The {} {} is {}, which the rule does not accept", kind, path, value(observed))
}

func value(observed any) string {
	const lengthMax = 80
	if observed == nil {
		return "not set"
	}
	text, isText := observed.(string)
	if !isText {
		text = audience.OperandText(observed)
	}
	if runes := []rune(text); len(runes) > lengthMax {
		text = string(runes[:lengthMax]) + "…"
	}
	if isText {
		return "“" + text + "”"
	}
	return text
}

// names returns the events of a match as a noun.
func names(m *audience.Match) string {
	switch {
	case len(m.Names) == 0:
		return audience.CallTypes()[m.Call] + " call"
	case m.Call != audience.Track:
		return "view of " + strings.Join(m.Names, " or ")
	}
	return strings.Join(m.Names, " or ")
}

// happened begins a sentence with an event and its time.
func happened(ev *journal.Event) Sentence {
	if ev.Type == "page" || ev.Type == "screen" {
		return say("Viewed {} at {}", cmp.Or(ev.Name, "a "+ev.Type), instant(ev.Occurred))
	}
	return say("{} at {}", cmp.Or(ev.Name, ev.Type), instant(ev.Occurred))
}

// never says that no event of a match is known, and how far that knowledge reaches.
func (f *facts) never(m *audience.Match) verdict {
	switch {
	case f.moreIDs:
		return verdict{code: Unknown, text: say("No {} was found, but some of this person's IDs were not searched", names(m))}
	case f.since > 0:
		return verdict{code: Unknown, text: say("No {} since {}, and what happened before that is not known", names(m), instant(f.since))}
	case f.imported:
		return verdict{code: Unknown, text: say("No {} was found, but imported events were not searched", names(m))}
	}
	return verdict{code: NotStarted, text: say("No {} is recorded, and the rule needs one", names(m))}
}

func filteredOut(ev *journal.Event) verdict {
	return verdict{code: Condition, text: say("{} does not pass the rule's filter", happened(ev))}
}

func cancelledBy(ev *journal.Event) verdict {
	return verdict{code: Cancelled, text: say("{}, before the message was due", happened(ev))}
}

// ruledOutBy describes an event of a match that the rule forbids. The event has no name if the log no longer has it.
func ruledOutBy(ev *membership.ExplainedEvent, m *audience.Match) verdict {
	text := say("The {} at {} rules out the message", cmp.Or(ev.Name, names(m)), instant(ev.Occurred))
	if last := len(m.Names) - 1; ev.Name == "" && last > 0 && m.Call == audience.Track {
		text = say("An event at {} rules out the message: it was {} or {}", instant(ev.Occurred), strings.Join(m.Names[:last], ", "), m.Names[last])
	}
	return verdict{code: Cancelled, text: text}
}

func (f *facts) beforeLaunch(ev *journal.Event) verdict {
	return verdict{code: BeforeLaunch, text: say("{}, before the campaign was launched at {}", happened(ev), instant(f.launched))}
}

// count describes a count that is too high or too low, or else returns the general verdict.
func (f *facts) count(c *audience.Count, x *membership.Explained, want bool, general verdict) verdict {
	none := fmt.Sprint(x.Observed) == "0"
	switch {
	case c.Per != nil, !want && none:
		return general
	case (!want || capsOnly(c)) && len(x.Events) > 0:
		return ruledOutBy(&x.Events[len(x.Events)-1], &c.Match)
	case want && capsOnly(c):
		return verdict{code: Cancelled, text: say("An earlier {} rules out the message", names(&c.Match))}
	case !want || !strings.HasSuffix(x.Missing, " more"):
		return general
	case !none:
		return verdict{code: Condition, text: say("Has {} {} that the rule counts, and needs {}", x.Observed, names(&c.Match), x.Missing)}
	}
	if v, _, ok := f.uncounted(&c.Match, c.Since, c.Within); ok {
		return v
	}
	return general
}

// aggregate describes an aggregate that is false, or else returns the general verdict.
func (f *facts) aggregate(c *audience.Aggregate, x *membership.Explained, general verdict) verdict {
	if n := c.Match.Names; len(n) == 2 && strings.Contains(c.Formula, fmt.Sprintf("event == %q ? -1.0", n[1])) && len(f.named(&c.Match)) == 0 {
		return f.never(&audience.Match{Call: c.Match.Call, Names: n[:1]}) // a cart's removal would not help
	}
	if x.Observed == nil || fmt.Sprint(x.Observed) == "0" {
		v, last, ok := f.uncounted(&c.Match, c.Since, c.Within)
		if ok {
			return v
		}
		if last != nil && c.Kind == audience.Sum && len(c.Match.Names) > 1 { // such as additions less removals
			return verdict{code: Cancelled, text: say("{} left nothing that the rule counts", happened(last))}
		}
	}
	if c.Per == nil && c.Formula == "" && x.Observed != nil {
		general.text = say("The {} of {} comes to {}, which the rule does not accept", c.Property, names(&c.Match), value(x.Observed))
	}
	return general
}

// uncounted says why a window holds no event of a match, if the events show that. Otherwise it returns the last
// one that passes the match, if that is known.
func (f *facts) uncounted(m, since *audience.Match, within audience.Window) (v verdict, last *journal.Event, ok bool) {
	named := f.named(m)
	found, decided := f.matching(m)
	switch {
	case len(named) == 0:
		return f.never(m), nil, true
	case !decided:
		return v, nil, false
	case len(found) == 0:
		return filteredOut(f.events[named[len(named)-1]]), nil, true
	}
	last = f.events[found[len(found)-1]]
	switch reset := f.firstAfter(since, found[len(found)-1]); {
	case reset != nil && reset.Occurred < last.Occurred+int64(f.rule.HoldFor):
		v = cancelledBy(reset)
	case reset != nil:
		v = verdict{code: Cancelled, text: say("{}, and no {} since", happened(reset), names(m))}
	case last.At < f.launched:
		v = f.beforeLaunch(last)
	case within.Last > 0 && last.Occurred+int64(within.Last) <= f.now.At:
		v = verdict{code: TooLate, text: say("{} is too long ago for the rule", happened(last))}
		v.metAt = last.Occurred + int64(within.Last) - 1
	case within.Session && (f.now.Session == nil || last.Occurred < *f.now.Session):
		v = verdict{code: TooLate, text: say("{} counted only during that visit", happened(last))}
	}
	return v, last, v.code != ""
}

// capsOnly reports whether a count is true without any event.
func capsOnly(c *audience.Count) bool {
	return len(c.Count) > 0 && !slices.ContainsFunc(c.Count, func(o audience.Operator) bool {
		isZero := o.Op == audience.OpEq && o.Operand == 0.0
		return !isZero && o.Op != audience.OpLt && o.Op != audience.OpLte
	})
}

// firstAfter returns the first event after an index that surely passes a match, or nil. The match may be nil.
func (f *facts) firstAfter(m *audience.Match, index int) *journal.Event {
	if m == nil {
		return nil
	}
	found, decided := f.matching(m)
	if i := slices.IndexFunc(found, func(i int) bool { return i > index }); decided && i >= 0 {
		return f.events[found[i]]
	}
	return nil
}

// sequence describes a sequence that is false. The state has the match in progress. It drops one that was cancelled
// or has run out, which the events then show.
func (f *facts) sequence(c *audience.Sequence, x *membership.Explained) verdict {
	next := slices.IndexFunc(x.Steps, func(s membership.ExplainedStep) bool { return s.Waits })
	if next <= 0 {
		return f.endedSequence(c)
	}
	done := say("Has had the {}", names(&c.Steps[next-1].Match))
	if ev := x.Steps[next-1].Event; ev != nil {
		done = say("{} at {}", cmp.Or(ev.Name, names(&c.Steps[next-1].Match)), instant(ev.Occurred))
	}
	if until := x.Steps[next].Until; c.Steps[next].Absent && until != nil {
		return verdict{text: done, due: *until}
	}
	return verdict{code: Condition, text: say("{}, but no {} that the rule counts has followed yet", done, names(&c.Steps[next].Match))}
}

// endedSequence follows the events from the last one that could begin a sequence.
func (f *facts) endedSequence(c *audience.Sequence) verdict {
	first, final := &c.Steps[0].Match, &c.Steps[len(c.Steps)-1]
	named := f.named(first)
	if len(named) == 0 {
		return f.never(first)
	}
	latest := f.events[named[len(named)-1]]
	starts, decided := f.matching(first)
	undecided := verdict{code: Unknown, text: say("{}, but the rule's steps are not complete, and the cause is not known", happened(latest))}
	switch {
	case !decided:
		return undecided
	case len(starts) == 0 || latest.Occurred > f.events[starts[len(starts)-1]].Occurred+int64(final.For):
		return filteredOut(latest)
	}
	at := starts[len(starts)-1]
	for i := 1; i < len(c.Steps) && !c.Steps[i].Absent; i++ {
		step := &c.Steps[i]
		if _, decided := f.matching(&step.Match); !decided {
			return undecided
		}
		ev := f.firstAfter(&step.Match, at)
		if ev == nil || (step.Within > 0 && ev.Occurred > f.events[at].Occurred+int64(step.Within)) {
			return verdict{code: TooLate, text: say("{}, but no {} that the rule counts followed in time", happened(f.events[at]), names(&step.Match))}
		}
		at = slices.Index(f.events, ev)
	}
	start := f.events[at]
	due := start.Occurred + int64(final.For)
	if ev := f.firstAfter(&final.Match, at); final.Absent && ev != nil && ev.Occurred < due {
		return cancelledBy(ev)
	}
	if start.At < f.launched {
		return f.beforeLaunch(start)
	}
	if due > f.now.At {
		return undecided
	}
	return verdict{text: happened(start), due: max(due, start.At)}
}

// began returns when the last event arrived that leads towards an entry, or 0.
func (f *facts) began(c audience.Condition) (at int64) {
	var m *audience.Match
	switch c := c.(type) {
	case *audience.Sequence:
		m = &c.Steps[0].Match
	case *audience.Count:
		if !capsOnly(c) {
			m = &c.Match
		}
	case *audience.Aggregate:
		m = &c.Match
	case *audience.ModelRows:
		return f.began(c.ID.Of)
	case *audience.Group:
		for i := 0; c.Kind != audience.None && i < len(c.Of); i++ {
			at = max(at, f.began(c.Of[i]))
		}
	}
	if m == nil {
		return at
	}
	for _, i := range f.named(m) {
		at = max(at, f.events[i].At)
	}
	return at
}
