package rules

import (
	"slices"

	"github.com/usher-audiences/usher/rules/membership"
)

// Conditions that differ only in their window, or in what they compare with,
// look for the same events. So one that is new begins with what those count that
// the rule set before had. That follows from the state at hand: no log is read.

// migration is a new condition with those of the rule set before that it takes over.
type migration struct {
	to   condIndex
	from []condIndex
	// total says that it has all that the one before was given: a total, to which
	// nothing can be joined that may be in it already.
	total bool
}

// inheritedState is what one condition leaves another.
type inheritedState struct {
	migration *migration
	os        []occurrence
	values    []any
	truncated bool
	sum       *sumRecord
}

// heldMigration is a new held condition with one before that differs in its duration.
type heldMigration struct {
	to   decisionIndex
	from []decisionIndex
}

// planMigrations finds what new conditions begin with.
func (diff *ruleDiff) planMigrations() {
	before := make(map[string][]condIndex)
	for i := range diff.from.conds {
		if eventKey := diff.from.conds[i].eventKey; eventKey != "" {
			before[eventKey] = append(before[eventKey], condIndex(i))
		}
	}
	for i := range diff.to.conds {
		c := &diff.to.conds[i]
		if _, kept := diff.from.condition(c.id); kept || c.eventKey == "" {
			continue
		}
		h := migration{to: condIndex(i)}
		for _, from := range before[c.eventKey] {
			if useful, whole := c.stateful.canInherit(diff.from.conds[from].leaf); useful {
				h.from, h.total = append(h.from, from), whole
			}
		}
		if len(h.from) > 0 && (!h.total || len(h.from) == 1) { // several totals: who knows which has more
			diff.migrations = append(diff.migrations, h)
		}
	}
	held := make(map[string][]decisionIndex)
	for i := range diff.from.decisions {
		if inner := diff.from.decisions[i].inner; inner != "" {
			held[inner] = append(held[inner], decisionIndex(i))
		}
	}
	for i := range diff.to.decisions {
		d := &diff.to.decisions[i]
		if _, kept := diff.from.decisionByName[d.name]; kept || d.inner == "" {
			continue
		}
		if from, ok := held[d.inner]; ok {
			diff.held = append(diff.held, heldMigration{to: decisionIndex(i), from: from})
		}
	}
}

// collectInherited collects, under the rule set before, what it leaves to the next.
func (e *Evaluator) collectInherited(diff *ruleDiff) (out []inheritedState, held []memberRecord) {
	for i := range diff.migrations {
		h := &diff.migrations[i]
		for _, from := range h.from {
			at, ok := e.state.search(from)
			if !ok {
				continue
			}
			l := inheritedState{migration: h, os: e.occurrencesOf(at), truncated: e.state.records[at].truncated}
			if !h.total {
				l.os = after(l.os, diff.from.conds[from].stateful.from(e))
			}
			if values := e.state.valuesOf(from); values != nil {
				l.values = slices.Clone(values[len(values)-len(l.os)*diff.from.conds[from].width:])
				rearrange(l.values, diff.from.conds[from].valueNames, diff.to.conds[h.to].valueNames)
			}
			if i, ok := searchSum(e.state.sums, from); ok {
				sum := e.state.sums[i]
				l.sum = &sum
			}
			out = append(out, l)
		}
	}
	for _, h := range diff.held {
		rec := memberRecord{decision: h.to, wake: membership.Never}
		for _, from := range h.from {
			if i, ok := searchMember(e.state.members, from); ok && e.state.members[i].raw && (!rec.raw || e.state.members[i].since < rec.since) {
				rec.raw, rec.since = true, e.state.members[i].since
			}
		}
		if rec.raw {
			held = append(held, rec)
		}
	}
	return out, held
}

// inherit gives new conditions what was left to them, beside what a backfill
// holds: that the two have the same events does no harm.
func (e *Evaluator) inherit(from []inheritedState, held []memberRecord) {
	for i := range from {
		l := &from[i]
		if len(l.os) > 0 {
			e.dropCopies(l.migration.to, l.os)
			e.joinRecord(l.migration.to, l.os, l.values, l.truncated)
		}
		if l.sum != nil && l.migration.total {
			at, _ := searchSum(e.state.sums, l.migration.to)
			e.state.sums = slices.Insert(e.state.sums, at, sumRecord{l.migration.to, l.sum.n, slices.Clone(l.sum.partials)})
		}
		e.touch(l.migration.to)
	}
	for _, rec := range held {
		e.storeRecord(rec)
		e.mark(rec.decision)
	}
}

// inheritsTotal reports whether a condition has all that it begins with from the one
// before, so that a backfill has nothing for it.
func (diff *ruleDiff) inheritsTotal(c condIndex) bool {
	return slices.ContainsFunc(diff.migrations, func(h migration) bool { return h.total && h.to == c })
}

// rearrange reorders the values of each occurrence from one condition's valueNames to another's.
func rearrange(values []any, from, to []string) {
	if slices.Equal(from, to) {
		return
	}
	for event := range slices.Chunk(values, len(to)) {
		before := slices.Clone(event)
		for i, name := range to {
			event[i] = before[slices.Index(from, name)]
		}
	}
}
