package audience

import (
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/usher-audiences/usher/rules/membership"
)

// intent warns about forms that can be true, but at other times or for other users than their author expects.
// Each remedy names the form that works.
func (l *linter) intent(d *Definition) {
	Walk(&Group{Of: d.Roots()}, func(c Condition) {
		for _, m := range c.Events() {
			l.futureDates(m.Where)
			l.callTraits(m, m.CELAt, "", m.CEL)
			l.columnInCEL(m.CELAt, m.CEL)
			for _, w := range m.Where {
				l.callTraits(m, w.Place, w.Path, "")
			}
		}
		switch c := c.(type) {
		case *Count:
			l.sharedReset(c.Per, c.Since)
		case *Aggregate:
			l.callTraits(&c.Match, c.Place, c.Property, c.Formula)
			l.columnInCEL(c.FormulaAt, c.Formula)
			if c.Formula == "" || len(c.Match.Names) < 2 { // else one event can undo another within its group
				l.sharedReset(c.Per, c.Since)
			}
		case *Value:
			l.keptNames(c)
		case *Sequence:
			l.longSequence(d, c)
			l.carriedItem(d, c)
		}
	})
	l.heldOutNonMembers(d.When, false)
	l.optionalStarts(d)
	l.inactivity(d)
}

// JudgeHoldouts returns the warnings of [Judge] about a definition's references to other
// audiences with a holdout. It serves definitions that are not applied together.
func JudgeHoldouts(d *Definition, others map[membership.AudienceKey]*Definition) Diagnostics {
	l := linter{byKey: others}
	l.heldOutNonMembers(d.When, false)
	return l.found
}

const traitsRemedy = "test the user's trait in a condition of its own, {trait: NAME, ...}; to compare it with events, name both under with in a formula condition"

// callTraits warns about a path or an expression that reads the traits of a call that normally has none.
func (l *linter) callTraits(m *Match, at Place, path, expression string) {
	if expression != "" {
		path = l.meaning.Expression(expression).Trait
	}
	if m.Call <= Screen && strings.HasPrefix(path, "traits.") {
		l.report(at, fmt.Sprintf("%s reads the %s call's own traits, which are normally absent, and not the user's", path, CallTypes()[m.Call]), traitsRemedy)
	}
}

// futureDates warns about within_next on an event, which time never turns true.
func (l *linter) futureDates(where []Comparison) {
	for i := range where {
		w := &where[i]
		if rows := rowsOf(w.Operators); rows != nil {
			l.futureDates(rows.Where)
		}
		if at := slices.IndexFunc(w.Operators, func(o Operator) bool { return o.Op == OpWithinNext }); at >= 0 {
			l.report(w.Operators[at].Place, fmt.Sprintf("in where, within_next counts from the event's time: the event does not begin to match when %s draws near", w.Path),
				fmt.Sprintf("to act before the date, define an attribute with value: {last: %s, of: EVENT, within: lifetime}, and test it with {attribute: NAME, within_next: ...}", w.Path))
		}
	}
}

// sharedReset warns about since beside a grouping by property.
func (l *linter) sharedReset(per *Per, since *Match) {
	if per != nil && per.Path != "" && since != nil {
		l.report(since.Place, fmt.Sprintf("since resets every group, whichever %s its event has", per.Path),
			fmt.Sprintf("to pair events by %s, write sequence: [{as: a, event: ...}, {absent: ..., where: {%[1]s: {ref: a.%[1]s}}, for: ...}]", per.Path))
	}
}

// keptNames warns about a list of event names, which seems to hold the latest events.
func (l *linter) keptNames(v *Value) {
	last, ok := v.Of.(*Aggregate)
	if ok && last.Kind == Last && v.Keep > 1 && strings.TrimSpace(last.Formula) == "event" {
		l.report(v.Place, fmt.Sprintf("keep drops repeated values: this lists each event name once, not the last %d events", v.Keep),
			`to list every event, write last: {formula: "{'event': event, 'time': time}"}; for each name once, write string(event)`)
	}
}

// longSequence warns about a sequence that allows days for its steps, but is bound to a session.
func (l *linter) longSequence(d *Definition, c *Sequence) {
	switch long := slices.IndexFunc(c.Steps[1:], func(s Step) bool { return s.Within >= day }); {
	case c.Within.Session && c.Within.Last == 0 && long >= 0:
		s := &c.Steps[1+long]
		l.report(s.Place, fmt.Sprintf("this step may take %s, but all steps must lie in one session", s.Within),
			"write within: beside the sequence, with a duration or lifetime")
	case !c.Within.Session && c.Within.Last >= day && c.Lasts == 0 && d.OnSessionEnd != ExitOnSessionEnd:
		l.report(c.Place, fmt.Sprintf("within: %s limits the time between the steps: once complete, the sequence holds only until a session ends", c.Within.Last),
			fmt.Sprintf("to keep it true, write lasts: %s beside the sequence; if it should end with the session, add on_session_end: exit", c.Within.Last))
	}
}

// carriedItem warns about a carried last value of events that a sequence pairs by ref.
func (l *linter) carriedItem(d *Definition, c *Sequence) {
	if !slices.ContainsFunc(c.Events(), (*Match).hasRef) {
		return
	}
	for _, field := range d.Carry {
		v := l.resolved(field.Value)
		if v == nil || v.Keep > 0 {
			continue
		}
		last, ok := v.Of.(*Aggregate)
		if ok && last.Kind == Last && slices.ContainsFunc(c.Steps, func(s Step) bool { return !s.Absent && s.Match.sharesEvents(&last.Match) }) {
			l.report(field.Value.Place, fmt.Sprintf("field %q comes from the latest event, which may be about another item than the one that completed the sequence", field.Name),
				"add keep: 5 to carry the recent items, or declare the item as an entity and give the audience its scope")
		}
	}
}

// resolved follows references to attributes. It returns nil if one is defined elsewhere.
func (l *linter) resolved(v *Value) *Value {
	for range referenceDepthMax {
		ref, ok := v.Of.(*AttributeRef)
		if !ok {
			break
		}
		v = l.attribute(ref.Path)
		if v == nil {
			break
		}
	}
	return v
}

func (m *Match) hasRef() bool {
	return slices.ContainsFunc(m.Where, func(w Comparison) bool {
		return slices.ContainsFunc(w.Operators, func(o Operator) bool { return o.Ref != "" })
	})
}

// sharesEvents reports whether two matches evidently name a common event.
func (m *Match) sharesEvents(other *Match) bool {
	return m.Call == other.Call && (len(m.Names) == 0 || len(other.Names) == 0 ||
		slices.ContainsFunc(m.Names, func(name string) bool { return slices.Contains(other.Names, name) }))
}

// heldOutNonMembers warns where not being in an audience with a holdout admits users.
func (l *linter) heldOutNonMembers(c Condition, negated bool) {
	switch c := c.(type) {
	case *Membership:
		if other := l.byKey[c.Audience]; other != nil && other.Holdout != nil && negated != c.NotMember {
			l.report(c.Place, fmt.Sprintf("users held out of %q are not its members, so this condition is true for them", c.Audience),
				"to exclude both groups, move that audience's when into an audience without a holdout, and refer to it from both")
		}
	case *Not:
		negated = !negated
	case *Group:
		negated = negated != (c.Kind == None)
	}
	for _, inner := range c.Inner() {
		l.heldOutNonMembers(inner, negated)
	}
}

// rowPosition matches an index in a path. Of bare numbers only 0 counts: scores.2024 is a name.
var rowPosition = regexp.MustCompile(`\[(-?\d+|\*)?\]|\.0(\.|$)`)

// position warns about a path that tries to index a list.
func (l *linter) position(at Place, path string) {
	if found := rowPosition.FindStringIndex(path); len(found) > 0 && found[0] > 0 {
		plain := rowPosition.ReplaceAllString(path, "$2")
		l.report(at, fmt.Sprintf("path %q is read as names: it cannot index a list", path), fmt.Sprintf("write %s, which goes through every row", plain))
	}
}

// unfilteredRows notes a where on the list that is aggregated: it selects events, not rows.
func (l *linter) unfilteredRows(c *Aggregate) {
	for end, char := range c.Property {
		list := c.Property[:end]
		if char != '.' || segmentObject(list) || l.readsModel(list) {
			continue
		}
		if slices.ContainsFunc(c.Match.Where, func(w Comparison) bool { return w.Path == list || strings.HasPrefix(w.Path, list+".") }) {
			remedy := fmt.Sprintf(`to take only some rows, write %s: {formula: "properties.%s.filter(row, ...).map(row, row%s)"}`, c.Kind, list, c.Property[end:])
			if slices.ContainsFunc(c.Match.Where, func(w Comparison) bool { return l.readsModel(w.Path) }) || l.readsModel(c.Property) {
				remedy = "to keep its rows apart, group them with per" // a formula cannot read a model
			}
			l.note(c.Place, fmt.Sprintf("where selects events, not rows: if %s is a list, %s takes all its rows", list, c.Kind), remedy)
			l.assuming(PathHasList)
			return
		}
	}
}

// eventTime notes an aggregate that seems to mean the event's own time.
func (l *linter) eventTime(c *Aggregate) {
	if c.Property == "timestamp" {
		l.note(c.Place, "this reads a property called timestamp, not the time of the event",
			"write {formula: time} for that; to test for a recent event, count it with within")
	}
}
