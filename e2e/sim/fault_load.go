package sim

import (
	"fmt"
	"maps"
	"slices"

	"github.com/usher-audiences/usher/actors/partition"
	"github.com/usher-audiences/usher/actors/session"
	"github.com/usher-audiences/usher/e2e/audit"
	"github.com/usher-audiences/usher/e2e/generate"
	"github.com/usher-audiences/usher/internal/model"
	"github.com/usher-audiences/usher/rules"
	"github.com/usher-audiences/usher/rules/membership"
)

// A sync stores a load only when every revision is complete. The runs do not wait for that, because an edit may race
// with a load. So loads also overlap backfills, sweeps, stops and each other.

const (
	// loadStream is the random stream of loads.
	loadStream = 101
	// sparedSpan is for how many milliseconds checkSpared follows a user. It exceeds every drawn duration.
	sparedSpan = 4 * 60 * 60 * 1000
)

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
	if edit := h.lastEdit(revision); edit > 0 {
		set = set.WithEdits(edit, h.lastEdit(edit-1))
	}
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

// checkSpared compares a user whom a load's sweep skips with one who gets the full evaluation, as under a load that
// lacks the preceding rows. Their states may have other deadlines that change nothing, so it compares what follows.
func (w *world) checkSpared(key membership.UserKey, state []byte, from *rules.RuleSet, change rules.Input) {
	if !change.Rules.IsLoadAfter(from) {
		return
	}
	if w.isSavedWith(key, change.Rules.Revision()) { // the scan's batch is outdated, so state need not be valid under from
		w.faults["user saved during a load's scan"]++
		return
	}
	w.faults["user skipped by a load"]++
	full := change
	full.Rules = w.rows.asLoad(change.Rules, change.Rules.Revision(), nil)
	later := rules.Input{Kind: rules.TickInput, At: change.At + sparedSpan, Seq: change.Seq + 1}
	got := w.transitionsOf(key, state, change.Rules, later)
	want := w.transitionsOf(key, state, from, full, later)
	if !slices.Equal(got, want) {
		detail := fmt.Sprintf("after the load of revision %d: got %q, want %q", change.Rules.Revision(), got, want)
		w.alarms = append(w.alarms, audit.Difference{Kind: audit.Wrong, Register: "skipped " + string(key), Detail: detail})
	}
}

// isSavedWith reports whether a user's stored snapshot already has a revision's change.
func (w *world) isSavedWith(key membership.UserKey, revision uint64) (saved bool) {
	w.bus.ReadSnapshot(partitionOf(string(key)), partition.ReadSnapshot{Key: key}, func(in partition.SnapshotRead) {
		head, err := partition.DecodeSnapshotHead(in.Data)
		saved = err == nil && head.Revision >= revision
	})
	return saved
}

// transitionsOf applies inputs to a stored state, and describes their transitions.
func (w *world) transitionsOf(key membership.UserKey, state []byte, set *rules.RuleSet, inputs ...rules.Input) (all []string) {
	s, err := session.DecodeUnaffected(key, state, set, w.userConfig())
	if err != nil {
		panic(fmt.Sprintf("sim: decode %q: %v", key, err))
	}
	ev := rules.NewEvaluator()
	for _, in := range inputs {
		out, err := s.Step(ev, in)
		if err != nil {
			panic(fmt.Sprintf("sim: step of %q: %v", key, err))
		}
		for _, t := range slices.Concat(out.Transitions, out.HeldOut) {
			all = append(all, fmt.Sprintf("%s %s at %s by %s with %v", t.Kind, t.Audience, t.Position, t.Cause, t.Data))
		}
	}
	return all
}
