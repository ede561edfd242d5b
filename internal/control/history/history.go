// Package history tracks since when each condition has counted every event.
//
// That follows from the stored revisions, the log's retention and the finished imports. A
// record holds the result up to one revision, and readers apply the later revisions to it,
// so no writer of definitions has to maintain it.
package history

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"math"

	"github.com/usher-audiences/usher/bus"
	"github.com/usher-audiences/usher/rules"
	"github.com/usher-audiences/usher/rules/audience"
)

// Always is the start of a history that lacks nothing.
const Always = math.MinInt64 / 2

// coverage is the period that one condition has counted. Times are Unix milliseconds.
type coverage struct {
	// Revision is the one that added the condition.
	Revision uint64 `json:"r"`
	// Added is when that revision was stored.
	Added int64 `json:"a,omitempty"`
	// Inherits says that it took over the state of an earlier condition.
	Inherits bool `json:"h,omitempty"`
	// Live is the start of the live traffic that it has counted.
	Live int64 `json:"l"`
	// Earlier has an earlier start for the events that it counted before names were added, by [rules.Selector].
	Earlier map[string]int64 `json:"e,omitempty"`
	// Imported is the start of imported history, which ends where the live one begins, by [rules.Selector].
	Imported map[string]int64 `json:"i,omitempty"`
	// Holds is the period of the events that it has from each import, by [pastImport.ID]. It
	// includes partial imports.
	Holds map[int]Period `json:"o,omitempty"`
}

// conditionsRecord is the coverage of every lookback of a revision, by its id.
type conditionsRecord struct {
	Revision   uint64              `json:"revision"`
	Conditions map[uint64]coverage `json:"conditions"`
	Imports    []pastImport        `json:"imports,omitempty"` // oldest first
	Copying    map[string]copying  `json:"copying,omitempty"` // by entity
	// Dropped has the conditions that recent revisions have removed, which cancelling such an edit brings back.
	Dropped map[uint64]dropped `json:"dropped,omitempty"`
}

type dropped struct {
	coverage
	By uint64 `json:"by"` // the revision that removed it
	// Loads is the number of later revisions that only loaded a model. They do not count towards droppedKept.
	Loads uint64 `json:"loads,omitempty"`
}

// droppedKept is the number of revisions that a cancellation can pass. Beyond droppedMax conditions none is kept, so
// that the record stays small enough to store.
const droppedKept, droppedMax = 64, 1000

// History is the coverage of one revision's conditions.
type History struct {
	set     *rules.RuleSet
	log     *logRecord
	record  conditionsRecord
	stored  uint64 // the bucket's revision of the record
	applied int    // revisions since the stored record
}

// Load returns the history of the last edit, which the loads of models do not change. It writes nothing.
func Load(ctx context.Context, conn *bus.Conn) (*History, error) {
	log, _, err := readLog(ctx, conn)
	if err != nil {
		return nil, err
	}
	h := &History{log: log}
	record, err := conn.Records(recordKind).GetJSON(ctx, conditionsKey, &h.record)
	if err != nil {
		return nil, err
	}
	h.stored = record.Revision
	h.record.addUnnamedImports()
	newest, err := conn.Definitions().LastEdit(ctx)
	if err != nil {
		return nil, err
	}
	if h.set, _, err = conn.Definitions().Compiled(ctx, h.record.Revision); err != nil {
		return nil, err
	}
	for h.record.Revision < newest {
		if h, err = h.next(ctx, conn.Definitions()); err != nil {
			return nil, err
		}
	}
	return h, nil
}

// next returns the history after the next stored change.
func (h *History) next(ctx context.Context, d *bus.Definitions) (*History, error) {
	revision := h.record.Revision + 1
	if len(h.set.Models()) > 0 { // loads may follow
		edit, err := d.NextEdit(ctx, h.record.Revision)
		if err != nil {
			return nil, err
		}
		revision = max(revision, edit)
	}
	h.record.passLoads(revision - h.record.Revision - 1)
	m, set, err := asStored(ctx, d, revision)
	if err != nil {
		return nil, err
	}
	if m.Interim == nil {
		return h.After(set, m.StoredAt().UnixMilli()), nil
	}
	interim := set
	successor, err := d.Next(ctx, m.Interim.Follows)
	if err != nil {
		return nil, err
	}
	follows := m.Interim.Follows
	if m, set, err = asStored(ctx, d, m.Revision+1); err != nil {
		return nil, err
	}
	// A pause or deletion has passed some edits, whose backfill is now measured from this revision.
	at := m.StoredAt().UnixMilli()
	h = h.After(set, at)
	for _, o := range rules.Origins(interim, set) {
		if c := h.record.Conditions[o.ID]; !c.Inherits {
			c.Added, c.Live = at, max(h.log.begins(at), at-int64(o.Backfill))
			h.record.Conditions[o.ID] = c
		}
	}
	if successor == interim.Revision() {
		h.restoreSkipped(interim, follows)
	}
	h.limitToCopies()
	return h, nil
}

// asStored returns a revision with the rule set of the evaluation version that stored it, which has decided what its
// conditions inherit.
func asStored(ctx context.Context, d *bus.Definitions, revision uint64) (bus.Manifest, *rules.RuleSet, error) {
	m, defs, err := d.Revision(ctx, revision)
	if err != nil {
		return m, nil, err
	}
	versioned := make([]audience.Versioned, len(defs))
	for i, def := range defs {
		versioned[i] = audience.Versioned{Definition: def, Version: m.Audiences[i].Version}
	}
	set, err := rules.CompileAt(min(m.Evaluation, rules.EvaluationVersion), m.Level(), revision, versioned)
	if err != nil {
		return m, nil, fmt.Errorf("compile revision %d: %w", revision, err)
	}
	return m, m.Configure(set), nil
}

// restoreSkipped undoes the removals of the revisions that the logs have skipped after an active one.
func (h *History) restoreSkipped(interim *rules.RuleSet, active uint64) {
	for _, l := range interim.Lookbacks() {
		d := h.record.Dropped[l.ID]
		if _, back := h.record.Conditions[l.ID]; back && d.Revision <= active && d.By > active {
			h.record.Conditions[l.ID] = d.coverage
		}
	}
}

// passLoads notes that a number of loads follow the record's revision.
func (r *conditionsRecord) passLoads(loads uint64) {
	for id, d := range r.Dropped {
		d.Loads += loads
		r.Dropped[id] = d
	}
}

// droppedAfter returns Dropped for a revision that has some conditions.
func (r *conditionsRecord) droppedAfter(revision uint64, conditions map[uint64]coverage) map[uint64]dropped {
	all := make(map[uint64]dropped)
	for id, d := range r.Dropped {
		if d.By+d.Loads+droppedKept > revision {
			all[id] = d
		}
	}
	for id, c := range r.Conditions {
		if _, kept := conditions[id]; !kept {
			all[id] = dropped{coverage: c, By: revision}
		}
	}
	if len(all) > droppedMax {
		return nil
	}
	return all
}

// Save stores the history, so that later readers need not apply its revisions again.
// Losing against another writer is no error.
func (h *History) Save(ctx context.Context, conn *bus.Conn) error {
	if h.applied == 0 || len(h.log.Retentions) == 0 { // no node has recorded the retention yet
		return nil
	}
	err := swap(ctx, conn, conditionsKey, &h.record, h.stored)
	if errors.Is(err, bus.ErrRecordChanged) || errors.Is(err, errTooLarge) {
		return nil
	}
	return err
}

// Rules returns the revision's rule set.
func (h *History) Rules() *rules.RuleSet { return h.set }

// After returns the history once the next revision is stored at an instant.
func (h *History) After(set *rules.RuleSet, at int64) *History {
	conditions := make(map[uint64]coverage, len(h.record.Conditions))
	for _, l := range set.Lookbacks() {
		if kept, ok := h.record.Conditions[l.ID]; ok {
			conditions[l.ID] = kept
		}
	}
	events := make(map[uint64][]rules.Selector)
	for _, l := range h.set.Lookbacks() {
		events[l.ID] = l.Events
	}
	for _, o := range rules.Origins(h.set, set) {
		c := coverage{Revision: set.Revision(), Added: at, Inherits: len(o.Inherits) > 0, Live: max(h.log.begins(at), at-int64(o.Backfill))}
		for _, from := range o.Inherits {
			floor := int64(Always)
			if from.Span != rules.Everything {
				floor = at - int64(from.Span)
			}
			old := h.record.Conditions[from.ID]
			if from.Narrower {
				for _, s := range events[from.ID] {
					c.begin(s.String(), max(old.Live, floor))
				}
			} else {
				c.Live = min(c.Live, max(old.Live, floor))
			}
			for selector, live := range old.Earlier {
				c.begin(selector, max(live, floor))
			}
			for selector, since := range old.Imported {
				c.extend(selector, max(since, floor))
			}
			for id, p := range old.Holds {
				c.hold(id, Period{max(p.From, floor), p.Until})
			}
		}
		conditions[o.ID] = c
	}
	record := conditionsRecord{set.Revision(), conditions, h.record.Imports, copyingAfter(h.record.Copying, set, at), h.record.droppedAfter(set.Revision(), conditions)}
	next := &History{set: set, log: h.log, record: record, stored: h.stored, applied: h.applied + 1}
	next.limitToCopies()
	return next
}

// begin records the start of some events' live history in a new coverage, unless it has an earlier one.
func (c *coverage) begin(selector string, live int64) {
	if c.Earlier == nil {
		c.Earlier = make(map[string]int64)
	}
	if known, ok := c.Earlier[selector]; !ok || live < known {
		c.Earlier[selector] = live
	}
}

// live returns the start of the live traffic that it has counted for all events of a selector.
func (c *coverage) live(selector string) int64 {
	since := c.Live
	for events, live := range c.Earlier {
		if audience.NameCovers(events, selector) {
			since = min(since, live)
		}
	}
	return since
}

// extend records that some events are counted from an earlier instant.
func (c *coverage) extend(selector string, since int64) {
	if since >= c.since(selector) {
		return
	}
	imported := map[string]int64{}
	maps.Copy(imported, c.Imported) // earlier revisions share it
	imported[selector] = since
	c.Imported = imported
}

func (c *coverage) since(selector string) int64 {
	if imported, ok := c.Imported[selector]; ok {
		return min(c.live(selector), imported)
	}
	return c.live(selector)
}

// Live returns the start of the live traffic that a condition has counted.
func (h *History) Live(id uint64) int64 { return h.record.Conditions[id].Live }

// Earlier returns earlier starts than [History.Live] for some of a condition's events, by [rules.Selector]. The
// caller must not change the result.
func (h *History) Earlier(id uint64) map[string]int64 { return h.record.Conditions[id].Earlier }

// Added returns when a condition was added. It has the live traffic before that from a backfill.
func (h *History) Added(id uint64) int64 { return h.record.Conditions[id].Added }

// Existed reports whether a condition may hold events that were imported under a revision.
func (h *History) Existed(id, revision uint64) bool {
	c := h.record.Conditions[id]
	return c.Revision <= revision || c.Inherits
}

// AddedAfter reports whether a condition was added, or recreated, after a revision.
func (h *History) AddedAfter(id, revision uint64) bool {
	return h.record.Conditions[id].Revision > revision
}

// LogBegins returns the ingestion time from which the retention guarantees a complete log.
func (h *History) LogBegins(now int64) int64 { return h.log.begins(now) }
