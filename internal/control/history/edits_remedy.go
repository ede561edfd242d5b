package history

import (
	"fmt"
	"slices"
	"strconv"

	"github.com/usher-audiences/usher/rules/audience"
)

// lossRemedy says how to have both the history that an edit would lose, and its effect.
func lossRemedy(d *audience.Definition, e *audience.Edit) string {
	path := e.Changes[len(e.Changes)-1].Path
	if path[0] == "when" {
		count, rest := countAt(d.When, path[1:])
		if count != nil && addsSpellings(&count.Match, rest) {
			if group, ok := equivalentGroup(count); ok {
				return fmt.Sprintf("to keep it, leave this condition as it is, in an %q group with one for the other spellings", group)
			}
		}
	}
	return "to restore it, import the history again after the edit"
}

// countAt returns the count into which an edit's path leads, and the rest of the path. It returns nil for another
// kind, and below held, which would restart.
func countAt(c audience.Condition, path []string) (*audience.Count, []string) {
	member := func(of []audience.Condition, path []string) (*audience.Count, []string) {
		i, _ := strconv.Atoi(path[0]) // the edit has been applied, so its path exists
		return countAt(of[i], path[1:])
	}
	switch c := c.(type) {
	case *audience.Count:
		return c, path
	case *audience.Not:
		return countAt(c.Of, path[1:])
	case *audience.Group:
		return member(c.Of, path[1:])
	case *audience.AtLeast:
		return member(c.Of, path[2:])
	default:
		return nil, nil
	}
}

// addsSpellings reports whether a change at a path within a filter makes it take further spellings, and drop no event.
func addsSpellings(m *audience.Match, path []string) bool {
	if len(path) != 3 || path[0] != "where" {
		return false
	}
	positive := []audience.Op{audience.OpEq, audience.OpIn, audience.OpIncludes, audience.OpIncludesAny}
	mayDrop := func(o audience.Operator) bool { return !slices.Contains(positive, o.Op) }
	widens := func(w audience.Comparison) bool {
		return w.Path == path[1] && !slices.ContainsFunc(w.Operators, mayDrop)
	}
	ofSpelling := slices.Contains([]string{"ci", "in", "includes_any"}, path[2])
	return ofSpelling && slices.ContainsFunc(m.Where, widens)
}

// equivalentGroup returns the group in which two such counts mean the same as one that has the events of both. There
// is one only if the count asks for at least one event, or for none.
func equivalentGroup(c *audience.Count) (audience.GroupKind, bool) {
	if c.Per != nil || len(c.Count) != 1 {
		return 0, false
	}
	is := func(op audience.Op, n float64) bool { return c.Count[0].Op == op && c.Count[0].Operand == n }
	switch {
	case is(audience.OpGte, 1), is(audience.OpGt, 0):
		return audience.Any, true
	case is(audience.OpEq, 0), is(audience.OpLte, 0), is(audience.OpLt, 1):
		return audience.All, true
	default:
		return 0, false
	}
}
