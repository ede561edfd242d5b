package rules

import (
	"slices"
	"strings"

	"github.com/usher-audiences/usher/rules/audience"
)

// A condition widens another if it differs only by selecting more event names. It can then inherit the other's
// state: every retained event matches the same parts of both, so the state is what the new condition would have
// retained if no event had had an added name. The backfill supplies those that the log still holds.

// widenEvaluation is the first evaluation in which a condition inherits from one that it widens, and a total from
// one of several.
const widenEvaluation = 19

// selection is the events that one part of a condition selects: its counted events, its since, or a step.
type selection struct {
	call  audience.CallType
	names Names // sorted, and none covers another; "*" for any
}

func selectionsOf(matches ...*audience.Match) []selection {
	var all []selection
	for _, m := range matches {
		if m == nil {
			continue
		}
		names := sortedSet(slices.Clone(m.Names))
		patterns := slices.DeleteFunc(slices.Clone(names), func(name string) bool { return !isPattern(name) })
		names = slices.DeleteFunc(names, func(name string) bool {
			return slices.ContainsFunc(patterns, func(p string) bool { return p != name && audience.NameCovers(p, name) })
		})
		if len(names) == 0 {
			names = []string{"*"}
		}
		all = append(all, selection{m.Call, names})
	}
	return all
}

func isPattern(name string) bool {
	_, pattern := audience.NamePrefix(name)
	return pattern
}

// covers reports whether the names select every event that others do.
func (ns Names) covers(others Names) bool {
	return !slices.ContainsFunc(others, func(name string) bool { return !ns.Has(name) })
}

// widens reports whether each part of a condition selects at least the events of the same part of an old one of
// its family. It is false if a part gains events that another part of the old condition selects, because their
// occurrences lack the new role.
func widens(parts, old []selection) bool {
	if len(parts) != len(old) {
		return false
	}
	for i := range parts {
		if !parts[i].names.covers(old[i].names) {
			return false
		}
	}
	for i := range parts {
		for j := range old {
			if i != j && parts[i].call == old[j].call && !old[i].names.covers(commonNames(parts[i].names, old[j].names)) {
				return false
			}
		}
	}
	return true
}

// commonNames returns names for the events that both lists select.
func commonNames(a, b Names) (common Names) {
	for _, name := range slices.Concat(a, b) {
		if a.Has(name) && b.Has(name) {
			common = append(common, name)
		}
	}
	return common
}

// unnamedMatch returns a copy of a match that selects any name, or nil for nil.
func unnamedMatch(m *audience.Match) *audience.Match {
	if m == nil {
		return nil
	}
	unnamed := *m
	unnamed.Names = nil
	return &unnamed
}

// withoutNames returns a copy of a count, an aggregate or a sequence that selects any name. Other conditions are
// returned as they are.
func withoutNames(cond audience.Condition) audience.Condition {
	switch cond := cond.(type) {
	case *audience.Count:
		c := *cond
		c.Match.Names, c.Since = nil, unnamedMatch(c.Since)
		return &c
	case *audience.Aggregate:
		c := *cond
		c.Match.Names, c.Since = nil, unnamedMatch(c.Since)
		return &c
	case *audience.Sequence:
		c := *cond
		c.Steps = slices.Clone(c.Steps)
		for i := range c.Steps {
			c.Steps[i].Match.Names = nil
		}
		return &c
	}
	return cond
}

// predecessorIndex finds the conditions of a rule set whose events another condition may widen, so that an edit of
// many conditions does not compare all pairs.
type predecessorIndex struct {
	set      *RuleSet
	byFamily map[string][]condIndex
	byName   map[[2]string][]condIndex // by family, and the first name of the first part
}

func newPredecessorIndex(rs *RuleSet) *predecessorIndex {
	ix := &predecessorIndex{set: rs, byFamily: make(map[string][]condIndex), byName: make(map[[2]string][]condIndex)}
	for i := range rs.conds {
		if c := &rs.conds[i]; c.eventKey != "" {
			key := [2]string{c.family, c.parts[0].names[0]}
			ix.byFamily[c.family] = append(ix.byFamily[c.family], condIndex(i))
			ix.byName[key] = append(ix.byName[key], condIndex(i))
		}
	}
	return ix
}

// of returns the conditions whose state c can use, in order, and whether that state is a total.
func (ix *predecessorIndex) of(c *condition) (from []condIndex, total bool) {
	if c.eventKey == "" {
		return nil, false
	}
	candidates := ix.byFamily[c.family]
	if names := c.parts[0].names; !slices.ContainsFunc(names, isPattern) {
		candidates = nil
		for _, name := range names {
			candidates = append(candidates, ix.byName[[2]string{c.family, name}]...)
		}
		slices.Sort(candidates)
	}
	for _, i := range candidates {
		old := &ix.set.conds[i]
		if old.eventKey != c.eventKey && !widens(c.parts, old.parts) {
			continue
		}
		if useful, whole := c.stateful.canInherit(old.leaf); useful {
			from, total = append(from, i), whole
		}
	}
	return from, total
}

// totalSource is a lifetime total from which a new one could inherit.
type totalSource struct {
	names Names
	kept  bool // the new rule set still has it
}

// inheritedNames returns the names of the total that a new one inherits, since totals cannot be deduplicated against
// each other. Among those that no other widens, it prefers one that the edit removes, and then the first by name.
func inheritedNames(sources []totalSource) Names {
	widest := slices.DeleteFunc(slices.Clone(sources), func(s totalSource) bool {
		return slices.ContainsFunc(sources, func(other totalSource) bool { return other.names.covers(s.names) && !s.names.covers(other.names) })
	})
	return slices.MinFunc(widest, func(a, b totalSource) int {
		switch {
		case a.kept == b.kept:
			return slices.CompareFunc(a.names, b.names, strings.Compare)
		case a.kept:
			return 1
		}
		return -1
	}).names
}

// addedNamesLeaf stands in a replay for a total that widens another. It skips the events that the inherited total
// has counted.
type addedNamesLeaf struct {
	statefulLeaf
	inherited Names
}

func (l addedNamesLeaf) feed(e *Evaluator, c condIndex, as marks) (touched bool) {
	return !l.inherited.Has(e.cel.ev.Name) && l.statefulLeaf.feed(e, c, as)
}

// countingAddedNames returns a replay's rule set, or a copy in which the totals that widen another count only the
// events of their added names.
func (diff *ruleDiff) countingAddedNames(set *RuleSet) *RuleSet {
	out := set
	for _, h := range diff.migrations {
		at, replayed := set.condition(diff.to.conds[h.to].id)
		if !replayed || !h.total || !h.addsNames {
			continue
		}
		if out == set {
			out = new(*set)
			out.conds = slices.Clone(set.conds)
		}
		out.conds[at].stateful = addedNamesLeaf{set.conds[at].stateful, diff.from.conds[h.from[0]].parts[0].names}
	}
	return out
}
