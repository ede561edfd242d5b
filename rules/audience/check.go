package audience

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/usher-audiences/usher/rules/membership"
)

// CheckCount rejects more than [AudiencesMax] audiences, as a cheap check before others. The error is a
// [Diagnostics].
func CheckCount(n int) error {
	if found := tooMany(n); found != nil {
		return found
	}
	return nil
}

func tooMany(n int) Diagnostics {
	if n <= AudiencesMax {
		return nil
	}
	return Diagnostics{{Message: fmt.Sprintf("%d audiences: the limit is %d", n, AudiencesMax)}}
}

// CheckSet validates the properties that span documents: keys are unique, references resolve, stay in their scope and form no
// cycle, and there are at most [AudiencesMax] audiences. The error is a [Diagnostics], sorted by file and
// position.
func CheckSet(defs []*Definition) error {
	c := checkedSet{byKey: make(map[membership.AudienceKey]*Definition, len(defs))}
	c.diags = tooMany(len(defs))
	for _, d := range defs {
		if first, ok := c.byKey[d.Audience]; ok {
			kind, name := SplitKey(d.Audience)
			c.report(d.Place, fmt.Sprintf("%s %q is defined twice", kind, name), fmt.Sprintf("the other definition is at %s; remove one", first.Place))
			continue
		}
		c.byKey[d.Audience] = d
		c.order = append(c.order, d)
	}
	c.references()
	c.attributes()
	c.entities()
	c.models()
	c.measurements()
	c.caps()
	c.cycles()
	if len(c.diags) == 0 {
		c.priorities()
	}
	if len(c.diags) == 0 {
		return nil
	}
	return c.diags.Sorted()
}

// Sorted sorts ds by source position, and truncates a long list.
func (ds Diagnostics) Sorted() Diagnostics {
	slices.SortStableFunc(ds, func(a, b Diagnostic) int { return checkComparePlaces(a.Place, b.Place) })
	if len(ds) <= diagnosticsMax {
		return ds
	}
	rest := Diagnostic{Message: fmt.Sprintf("%d more; they are not listed", len(ds)-diagnosticsMax)}
	return append(ds[:diagnosticsMax:diagnosticsMax], rest)
}

// checkComparePlaces orders source positions by file, line and column.
func checkComparePlaces(a, b Place) int {
	return cmp.Or(cmp.Compare(a.File, b.File), cmp.Compare(a.Line, b.Line), cmp.Compare(a.Column, b.Column))
}

// checkedSet is a set of definitions being checked.
type checkedSet struct {
	byKey map[membership.AudienceKey]*Definition
	order []*Definition // without duplicate keys
	diags Diagnostics

	unknown int // the number of unknown audiences reported so far
	// predecessors holds the audience before each in the lists of caps. It is nil until priorities are checked.
	predecessors map[membership.AudienceKey][]*Membership
}

func (c *checkedSet) report(at Place, message, remedy string) {
	c.diags = append(c.diags, Diagnostic{Place: at, Message: message, Remedy: remedy})
}

// nearestMax bounds the unknown references that get a suggestion, because each searches up to AudiencesMax
// keys.
const nearestMax = 20

// references reports references to audiences that do not exist.
func (c *checkedSet) references() {
	for _, d := range c.order {
		for _, m := range References(d.When) {
			if c.byKey[m.Audience] == nil {
				c.reportUnknown(m.Place, m.Audience, "define it, or remove the reference")
			}
		}
	}
}

// reportUnknown reports an audience that does not exist. The remedy is given unless a key is similar.
func (c *checkedSet) reportUnknown(at Place, key membership.AudienceKey, remedy string) {
	diag := Diagnostic{Place: at, Message: fmt.Sprintf("there is no audience %q", key)}
	c.unknown++
	if c.unknown <= nearestMax {
		diag.Nearest = NearestWord(string(key), c.keys())
	}
	if diag.Nearest == "" {
		diag.Remedy = remedy
	}
	c.diags = append(c.diags, diag)
}

func (c *checkedSet) keys() []string {
	keys := make([]string, 0, len(c.order))
	for _, d := range c.order {
		if d.IsAudience() {
			keys = append(keys, string(d.Audience))
		}
	}
	return keys
}

// visited is an audience's state in the search for cycles.
type visited uint8

const (
	unvisited visited = iota
	onPath
	finished
)

// cycles reports every reference that closes a cycle, by depth-first search in key order.
func (c *checkedSet) cycles() {
	state := make(map[membership.AudienceKey]visited, len(c.order))
	var path []membership.AudienceKey
	var visit func(key membership.AudienceKey)
	visit = func(key membership.AudienceKey) {
		if c.byKey[key] == nil || state[key] != unvisited {
			return
		}
		state[key] = onPath
		path = append(path, key)
		for _, m := range append(References(c.byKey[key].When), c.predecessors[key]...) {
			if state[m.Audience] == onPath {
				c.reportCycle(path[slices.Index(path, m.Audience):], m)
			}
			visit(m.Audience)
		}
		path = path[:len(path)-1]
		state[key] = finished
	}
	for _, key := range slices.Sorted(maps.Keys(c.byKey)) {
		visit(key)
	}
}

// cycleNamesMax bounds the audiences that the diagnostic of a cycle lists.
const cycleNamesMax = 10

// reportCycle reports that m, at the end of cycle, leads back to its start.
func (c *checkedSet) reportCycle(cycle []membership.AudienceKey, m *Membership) {
	var names []string
	for _, key := range cycle {
		names = append(names, string(key))
		if len(names) == cycleNamesMax {
			names = append(names, "...")
			break
		}
	}
	names = append(names, string(m.Audience))
	if c.predecessors != nil {
		c.reportPriorityCycle(cycle, names)
		return
	}
	c.report(m.Place, "circular audience references: "+strings.Join(names, " -> "),
		"membership cannot depend on itself: remove one of these references")
}
