package sim

import (
	"fmt"
	"maps"

	"github.com/usher-audiences/usher/actors/session"
	"github.com/usher-audiences/usher/e2e/audit"
	"github.com/usher-audiences/usher/e2e/generate"
	"github.com/usher-audiences/usher/internal/model"
	"github.com/usher-audiences/usher/rules"
	"github.com/usher-audiences/usher/rules/membership"
)

// A sync stores a load only when every revision is complete. The runs do not wait for that, because an edit may race
// with a load. So loads also overlap backfills, sweeps, stops and each other.

// loadStream is the random stream of loads.
const loadStream = 101

// revisionRows is the content of the models in one revision.
type revisionRows struct {
	generate.Load
	loaded bool // the revision is that of the load; otherwise it has kept the rows
}

func (r revisionRows) isLoad() bool { return r.loaded && !r.Edit }

// rowHistory has the content of the models by revision. It is nil in a run without models.
type rowHistory map[uint64]revisionRows

// inherit gives a revision the rows of the one from which it is derived.
func (h rowHistory) inherit(revision, from uint64) {
	if h != nil {
		h[revision] = revisionRows{Load: h[from].Load}
	}
}

// lastEdit returns the latest revision up to one that is no load. A load keeps its settings.
func (h rowHistory) lastEdit(revision uint64) uint64 {
	for h[revision].isLoad() {
		revision--
	}
	return revision
}

// bind gives a rule set the columns and the rows of its revision, as package bus does.
func (h rowHistory) bind(set *rules.RuleSet) *rules.RuleSet {
	if h == nil {
		return set
	}
	revision := set.Revision()
	rows := h[revision]
	set = set.WithColumns(rows.Columns).WithRows(rows.Tables)
	if rows.isLoad() {
		return h.asLoad(set, revision, h[revision-1].Tables)
	}
	return set
}

// asLoad returns a rule set of the same definitions as the load of a revision.
func (h rowHistory) asLoad(set *rules.RuleSet, revision uint64, before model.Tables) *rules.RuleSet {
	return set.WithRows(h[revision].Tables).AsLoad(revision, h[revision].News, before)
}

// audited returns the history for the auditor.
func (h rowHistory) audited() map[uint64]audit.Models {
	all := make(map[uint64]audit.Models)
	for revision, rows := range h {
		tables := make(map[string]audit.Table)
		for name, table := range rows.Tables {
			tables[name] = audit.Table{Columns: rows.Columns[name], Rows: maps.Collect(table.All())}
		}
		all[revision] = audit.Models{Tables: tables, Load: rows.isLoad(), News: rows.News}
	}
	return all
}

// loadIfDue stores a load at random turns.
func (w *world) loadIfDue() {
	if w.models == nil || w.models.IntN(900) > 0 {
		return
	}
	newest := w.newestRevision()
	if w.cfg.SignIns && newest < knownFrom(1) { // the ledger's audiences come with fixed revisions
		w.changeRules()
		return
	}
	load := w.models.Load(w.milli())
	kind := "silent load"
	if load.Edit {
		kind = "load of new columns"
	} else if load.News {
		kind = "load that is news"
	}
	w.faults[kind]++
	if w.changing() {
		w.faults["load amid a change of rules"]++
	}
	w.rows[newest+1] = revisionRows{Load: load, loaded: true}
	w.bus.Define(w.bus.Definitions()[newest])
	w.trace.line(w.turn, "revision %d is a %s: %v", newest+1, kind, w.rows.audited()[newest+1].Tables)
	if w.models.IntN(4) == 0 {
		w.scheduleStop()
	}
}

// bindRows is [rowHistory.bind] for an owner. In half of the runs, a load shares the compilation of its predecessor.
// Every seventh load lacks the preceding rows, as after a restart.
func (w *world) bindRows(set *rules.RuleSet) *rules.RuleSet {
	revision := set.Revision()
	if !w.rows[revision].isLoad() {
		return w.rows.bind(set)
	}
	if w.cfg.Seed/2%2 == 0 {
		set = w.ruleSet(revision-1, set.Evaluation())
	} else {
		set = w.rows.bind(set)
	}
	if (w.cfg.Seed+revision)%7 == 0 {
		return w.rows.asLoad(set, revision, nil)
	}
	return w.rows.asLoad(set, revision, w.rows[revision-1].Tables)
}

// checkSpared checks a user whom a load's sweep skips. If that is because their state names no changed row, the full
// probe must agree. A load without the preceding rows gets the full probe.
func (w *world) checkSpared(probe *session.Probe, key membership.UserKey, state []byte, from *rules.RuleSet, change rules.Input) {
	if !change.Rules.IsLoadAfter(from) {
		return
	}
	w.faults["user skipped by a load"]++
	change.Rules = w.rows.asLoad(change.Rules, change.Rules.Revision(), nil)
	if !probe.Unaffected(key, state, from, change) {
		detail := fmt.Sprintf("the full probe finds that the load of revision %d affects the user", change.Rules.Revision())
		w.alarms = append(w.alarms, audit.Difference{Kind: audit.Wrong, Register: "skipped " + string(key), Detail: detail})
	}
}
