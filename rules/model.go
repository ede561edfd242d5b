package rules

import (
	"maps"
	"slices"

	"github.com/usher-audiences/usher/internal/base/level"
	"github.com/usher-audiences/usher/internal/model"
	"github.com/usher-audiences/usher/rules/audience"
)

// A model's rows belong to a revision, as its definitions do. So a step reads the rows of its own position in the log,
// in every replay. Rules read them in two ways:
//
//   - An event reads its row once, when it is decoded (model_event.go). Conditions retain those values like any others.
//   - The keyword model reads the current rows of some ids in the user's state (model_current.go). A load therefore
//     evaluates such conditions again.
//
// Compiling reads no rows, because most users of a rule set evaluate nothing. [RuleSet.WithRows] binds them.

// draftModels compiles the declarations of models. It precedes all others, since they change what a path means.
func (c *compiler) draftModels(defs []audience.Versioned) {
	for _, d := range defs {
		if d.Model == nil {
			continue
		}
		if !c.rs.level.HasModels() {
			c.refuse(d.Place, "%v", c.rs.level.Refuse(level.Level.HasModels, "a model"))
		}
		c.rs.models = append(c.rs.models, d.Model)
		for _, path := range d.Model.IDs {
			c.rs.paths.ids = append(c.rs.paths.ids, &idPath{path: path, model: d.Model.Name})
		}
	}
}

// Models returns the models, sorted by name. The caller must not change the slice.
func (rs *RuleSet) Models() []*audience.Model { return rs.models }

// WithColumns returns the rule set for the columns that loads have brought so far, by model. Without it, every column
// counts as listed. It may compile the definitions again, so call it before the other methods that return a copy.
//
// A condition that reads an unlisted column through an event matches no event, and has another identity. So the load
// that lists the column makes it a new condition, which is backfilled.
func (rs *RuleSet) WithColumns(listed map[string][]string) *RuleSet {
	if len(rs.models) == 0 {
		return rs
	}
	with := *rs
	with.listed = make(map[string][]string, len(listed))
	maps.Copy(with.listed, listed)
	differs := func(read columnRead) bool { return rs.lists(read) != with.lists(read) }
	if !slices.ContainsFunc(rs.paths.columns, differs) {
		return &with
	}
	defs := slices.Concat(rs.declarations, rs.Attributes(), rs.Definitions())
	set, err := compileListed(rs.evaluation, rs.level, rs.revision, defs, with.listed)
	if err != nil {
		panic("rules: definitions that were compiled do not compile with other columns: " + err.Error())
	}
	return set
}

// WithRows returns the rule set with the rows that it reads.
func (rs *RuleSet) WithRows(tables model.Tables) *RuleSet {
	if len(rs.models) == 0 {
		return rs
	}
	with := *rs
	with.rows = make(model.Tables, len(tables))
	maps.Copy(with.rows, tables)
	return &with
}

// Rows returns the tables that [RuleSet.WithRows] has bound, or nil. The caller must not change the map.
func (rs *RuleSet) Rows() model.Tables { return rs.rows }

// NeedsRows reports whether the rule set reads a model, and has no rows yet. It can then decode events and states, but
// a step that needs a row fails.
func (rs *RuleSet) NeedsRows() bool {
	return rs.rows == nil && (len(rs.paths.derived) > 0 || (rs.values != nil && rs.values.readsRows))
}

// requireRows stops an evaluation that would take every row for a missing one.
func (rs *RuleSet) requireRows() {
	if rs.rows == nil {
		panic("rules: the rule set reads a model, but has no rows")
	}
}

// load describes a revision that differs from the preceding one only in its rows.
type load struct {
	news bool
	// changed has, for the sources on which conditions depend, the ids whose rows differ in what the source reads. It
	// is nil if the preceding rows were not at hand.
	changed map[*rowSource]map[string]bool
}

// AsLoad returns a rule set that has its rows as the revision of a load, which keeps the definitions of the preceding
// revision. The transitions of a load that is news have the cause traits, and those of any other rule_changed.
//
// before has the rows of the preceding revision. It may be nil, and changes no result: without it, a sweep has to
// evaluate every stored user. The comparison takes time in proportion to the changed rows.
func (rs *RuleSet) AsLoad(revision uint64, news bool, before model.Tables) *RuleSet {
	with := *rs
	with.edit = rs.LastEdit()
	with.revision, with.load = revision, &load{news: news}
	if before == nil || rs.rows == nil {
		return &with
	}
	with.load.changed = make(map[*rowSource]map[string]bool)
	byColumns := make(map[string]map[string]bool)
	for _, c := range rs.rowReaders {
		for _, source := range rs.rowSourcesOf(c) {
			if byColumns[source.reads] == nil {
				byColumns[source.reads] = source.changedIDs(before[source.model], rs.rows[source.model])
			}
			with.load.changed[source] = byColumns[source.reads]
		}
	}
	return &with
}

// IsLoad reports whether the rule set's revision is a load.
func (rs *RuleSet) IsLoad() bool { return rs.load != nil }

// IsLoadAfter reports whether the rule set is a load that directly follows another.
func (rs *RuleSet) IsLoadAfter(from *RuleSet) bool {
	return rs.IsLoad() && rs.revision == from.revision+1
}

// IsNewsAfter reports whether the change from another rule set can fire a trigger. A log that skips a revision may get
// an edit or a silent load with it, so only the direct successor can.
func (rs *RuleSet) IsNewsAfter(from *RuleSet) bool { return rs.IsLoadAfter(from) && rs.load.news }

// knowsChangesSince reports whether load.changed describes the change from another rule set.
func (rs *RuleSet) knowsChangesSince(from *RuleSet) bool {
	return rs.IsLoadAfter(from) && rs.load.changed != nil && rs.evaluation == from.evaluation
}

// findReloaded adds the conditions whose current rows may have changed to those that are evaluated again.
func (diff *ruleDiff) findReloaded() {
	from, to := diff.from, diff.to
	changed := func(source *rowSource) bool {
		if to.knowsChangesSince(from) {
			return len(to.load.changed[source]) > 0
		}
		return from.rows[source.model] != to.rows[source.model]
	}
	for _, c := range to.rowReaders {
		if slices.ContainsFunc(to.rowSourcesOf(c), changed) && !slices.Contains(diff.added, c) {
			diff.added = append(diff.added, c)
		}
	}
}

// Spares reports whether the rule set is a load after from that changes no row which a state of from names. It then
// changes none of the state's conditions, now or at a later deadline.
func (rs *RuleSet) Spares(st *State, from *RuleSet) bool {
	if !rs.knowsChangesSince(from) {
		return false
	}
	for source, ids := range rs.load.changed { // the order does not matter
		if len(ids) > 0 && rs.namesAny(st, source, ids) {
			return false
		}
	}
	return true
}

// namesAny reports whether a state retains one of some ids for a source. It searches the values that do not count now
// as well: the second event of a first becomes current when the first leaves its window.
func (rs *RuleSet) namesAny(st *State, source *rowSource, ids map[string]bool) bool {
	names := func(v value) bool {
		for id := range v.ids {
			if ids[id] {
				return true
			}
		}
		return false
	}
	if trait, ok := rs.conds[source.id.source].leaf.(*traitLeaf); ok {
		return names(trait.value(st.Traits))
	}
	return slices.ContainsFunc(st.valuesOf(source.id.source), func(x any) bool { return names(valueOf(x)) })
}

// missedRows reports whether a condition on current rows has another result than its record. The state has then missed
// a load.
func (e *Evaluator) missedRows() bool {
	if e.set.rows == nil {
		return false
	}
	return slices.ContainsFunc(e.set.rowReaders, func(c condIndex) bool {
		cond := &e.set.conds[c]
		if cond.scope != e.scope {
			return false
		}
		holds, _ := cond.leaf.evaluate(e, c)
		return holds != e.holds(c)
	})
}
