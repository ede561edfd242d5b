package rules

import (
	"slices"

	"github.com/usher-audiences/usher/rules/membership"
)

// State migration. Conditions that differ only in their window or comparison retain the same events. So after
// an edit, a new condition inherits the occurrences of such conditions in the previous rule set. This needs
// only the user's state, not the log.

// migration is a new condition, and the old conditions whose state it inherits.
type migration struct {
	to   condIndex
	from []condIndex
	// total says that it inherits a complete lifetime total. A total cannot deduplicate, so no backfill may
	// be added to it.
	total bool
}

// inheritedState is the state that one old condition passes to a new one.
type inheritedState struct {
	migration *migration
	occs      []occurrence
	values    []any
	truncated bool
	sum       *sumRecord
}

// heldMigration is a new held condition, and the old ones that differ from it only in duration.
type heldMigration struct {
	to   decisionIndex
	from []decisionIndex
}

// planMigrations finds the old conditions from which each new one inherits.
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
		if len(h.from) > 0 && (!h.total || len(h.from) == 1) { // of several totals, the most complete is unknown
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

// collectInherited copies the state that new conditions inherit. It runs under the old rule set.
func (e *Evaluator) collectInherited(diff *ruleDiff) (out []inheritedState, held []membershipState) {
	for i := range diff.migrations {
		h := &diff.migrations[i]
		for _, from := range h.from {
			at, ok := e.state.search(from)
			if !ok {
				continue
			}
			l := inheritedState{migration: h, occs: e.occurrencesOf(at), truncated: e.state.records[at].truncated}
			if !h.total {
				l.occs = after(l.occs, diff.from.conds[from].stateful.from(e))
			}
			if values := e.state.valuesOf(from); values != nil {
				l.values = slices.Clone(values[len(values)-len(l.occs)*diff.from.conds[from].width:])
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
		rec := membershipState{decision: h.to, wake: membership.Never}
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

// inherit gives new conditions their inherited state. Events that the backfill also supplied are
// deduplicated.
func (e *Evaluator) inherit(from []inheritedState, held []membershipState) {
	for i := range from {
		l := &from[i]
		if len(l.occs) > 0 {
			e.dropCopies(l.migration.to, l.occs)
			e.joinRecord(l.migration.to, l.occs, l.values, l.truncated)
		}
		if l.sum != nil && l.migration.total {
			e.state.addSum(sumRecord{l.migration.to, l.sum.n, l.sum.total})
		}
		e.touch(l.migration.to)
	}
	for _, rec := range held {
		e.storeRecord(rec)
		e.mark(rec.decision)
	}
}

// inheritsTotal reports whether a condition inherits a total, and so must take nothing from the backfill.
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
