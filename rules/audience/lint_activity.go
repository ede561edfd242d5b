package audience

import (
	"fmt"
	"slices"
)

// inactivity warns where an audience asks for no event of any name, and overlooks that pages and screens are no events.
// An entity has only the calls that it lists.
func (l *linter) inactivity(d *Definition) {
	if !d.IsAudience() || d.Scope != "" || testsView(d.Tests) {
		return
	}
	s := inactivitySearch{linter: l}
	s.visit(d.When, false, nil)
	if s.readsViews {
		return
	}
	for _, found := range s.found {
		within := found.count.Within.written()
		l.reportLeniently(found.at, `event: "*" matches only track calls, so users who only view pages or screens count as inactive`,
			fmt.Sprintf(`to cover those, write none: [{event: "*", within: %s}, {page: "*", within: %[1]s}, {screen: "*", within: %[1]s}]`, within))
	}
}

// written returns the value of within for a window that no session bounds.
func (w Window) written() string {
	switch {
	case w.This != "":
		return w.calendarCanonical()
	case w.Last > 0:
		return w.Last.String()
	}
	return "lifetime"
}

// inactivitySearch finds the conditions that require the absence of all track calls.
type inactivitySearch struct {
	*linter
	found []absentEvents
	// readsViews is set by a condition on all pages or screens, which shows that the author tells them from events.
	readsViews bool
}

type absentEvents struct {
	at    Place
	count *Count
}

// visit follows references one level deep. Via is the reference that led to c, or nil.
func (s *inactivitySearch) visit(c Condition, negated bool, via Condition) {
	at := c.At()
	if via != nil {
		at = via.At()
	}
	switch c := c.(type) {
	case *Count:
		s.count(c, c.Count, negated, at)
	case *AttributeRef:
		if v := s.attribute(c.Path); v != nil {
			if count, ok := v.Of.(*Count); ok {
				s.count(count, c.Operators, negated, at)
			}
		}
	case *Membership:
		if other := s.byKey[c.Audience]; other != nil && via == nil && negated != c.NotMember {
			s.visit(other.When, true, c)
		}
	case *Not:
		negated = !negated
	case *Group:
		negated = negated != (c.Kind == None)
	}
	for _, inner := range c.Inner() {
		s.visit(inner, negated, via)
	}
}

func (s *inactivitySearch) count(c *Count, operators []Operator, negated bool, at Place) {
	m := &c.Match
	if len(m.Names) > 0 {
		return
	}
	if m.Call == Page || m.Call == Screen {
		s.readsViews = true
	}
	filtered := len(m.Where) > 0 || m.CEL != "" || c.Per != nil
	if m.Call != Track || filtered || c.Within.Session { // within a session, this asks for views without interaction
		return
	}
	test := s.test(&Comparison{Operators: operators})
	admits := func(events float64) bool { return test.of(events).holds != negated }
	if admits(0) && !admits(1) {
		s.found = append(s.found, absentEvents{at, c})
	}
}

// testsView reports whether a test has a page or screen call, and so states how it counts.
func testsView(tests []Test) bool {
	isView := func(in TestInput) bool { return in.Call == "page" || in.Call == "screen" }
	return slices.ContainsFunc(tests, func(t Test) bool { return slices.ContainsFunc(t.Timeline, isView) })
}
