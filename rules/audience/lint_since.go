package audience

import (
	"fmt"
	"regexp"
	"slices"
)

// startName matches the name of an event that begins a period.
var startName = regexp.MustCompile(`(?i)(^|[ _.-])` +
	`(started|signed[ _]?up|opted[ _]?in|joined|enrolled|registered|subscribed|upgraded|downgraded|activated|installed|invited)$`)

// checkoutName matches the name of an event that also ends a period: that of filling a cart.
var checkoutName = regexp.MustCompile(`(?i)checkout`)

// optionalStarts notes counts since a start that the audience does not require. Most uses of since are resets, such
// as a cart since the last order, which are meant to count everything until the first one. The two have the same form,
// and one event can be either, so this is a guess and no warning.
func (l *linter) optionalStarts(d *Definition) {
	if !d.IsAudience() {
		return
	}
	Walk(d.When, func(c Condition) {
		count, ok := c.(*Count)
		if !ok || !l.countsFromStart(count) || mayRequire(d.When, count.Since) || entersWithout(d.Tests, count.Since) {
			return
		}
		start := count.Since.Names[0]
		l.note(count.Since.Place, fmt.Sprintf("this also counts the events of those who never had %s", start),
			fmt.Sprintf("if they must have had it, add {event: %s, within: ...} under all", start))
	})
}

// countsFromStart reports whether a count's since seems to begin a period: the count asks for no event after it, or
// its names say so.
func (l *linter) countsFromStart(c *Count) bool {
	if c.Since == nil || c.Since.Call != Track || len(c.Since.Names) == 0 {
		return false
	}
	test := l.test(&Comparison{Operators: c.Count})
	if test.of(float64(0)).holds && !test.of(float64(1)).holds {
		return true
	}
	for _, name := range c.Since.Names {
		if checkoutName.MatchString(name) || !startName.MatchString(name) {
			return false
		}
	}
	return true
}

// mayRequire reports whether a condition selects the events of start other than in a since, or refers to a
// definition that might.
func mayRequire(when Condition, start *Match) (may bool) {
	Walk(when, func(c Condition) {
		selected := c.Events()
		switch c := c.(type) {
		case *Membership, *AttributeRef:
			may = true
		case *Count:
			selected = []*Match{&c.Match}
		case *Aggregate:
			selected = []*Match{&c.Match}
		}
		may = may || slices.ContainsFunc(selected, start.namesEventOf)
	})
	return may
}

// namesEventOf reports whether two matches list a common name. Unlike sharesEvents, it ignores a match of all events.
func (m *Match) namesEventOf(other *Match) bool {
	return len(other.Names) > 0 && m.sharesEvents(other)
}

// entersWithout reports whether a test expects an entry, and has none of the events of start.
func entersWithout(tests []Test, start *Match) bool {
	return slices.ContainsFunc(tests, func(t Test) bool {
		enters := slices.ContainsFunc(t.Expect, func(e TestExpectation) bool { return e.Entered })
		starts := slices.ContainsFunc(t.Timeline, func(in TestInput) bool { return slices.Contains(start.Names, in.Name) })
		return enters && !starts
	})
}
