package history

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/usher-audiences/usher/bus"
	"github.com/usher-audiences/usher/rules"
	"github.com/usher-audiences/usher/rules/membership"
)

// importsMax bounds the imports that are remembered by their commands. Older ones become unnamed.
const importsMax = 16

// unnamed stands for the imports whose commands are not recorded.
const unnamed = 0

// Period is the times of an oldest and a newest event, in Unix milliseconds.
type Period struct {
	From  int64 `json:"f"`
	Until int64 `json:"u"`
}

// Imported is a claim that a condition has counted some events from an instant on.
type Imported struct {
	ID     uint64
	Events rules.Selector
	Since  int64
}

// Import is a finished import.
type Import struct {
	// Command repeats it.
	Command string
	// Received is the period of the events that each condition took, by its id.
	Received map[uint64]Period
	// Absent are the selectors that match no event of the source.
	Absent []rules.Selector
	// Covers is the history that it completes.
	Covers []Imported
}

// pastImport is the record of an [Import].
type pastImport struct {
	ID      int      `json:"id"`
	Command string   `json:"command"`
	At      int64    `json:"at"`
	Events  []string `json:"events"`          // the selectors by which it filled conditions
	Scope   string   `json:"scope,omitempty"` // of those conditions
}

// RecordImport stores an import that was planned on h. It skips conditions that were edited or
// recreated since.
func (h *History) RecordImport(ctx context.Context, conn *bus.Conn, done *Import) error {
	for {
		now, err := Load(ctx, conn)
		if err != nil {
			return err
		}
		now.addImport(done, h.record.Revision, conn.Now().UnixMilli())
		err = swap(ctx, conn, conditionsKey, &now.record, now.stored)
		if errors.Is(err, errTooLarge) { // the coverage matters more than the commands
			now.record.Imports = nil
			for id, c := range now.record.Conditions {
				c.Holds = nil
				now.record.Conditions[id] = c
			}
			err = swap(ctx, conn, conditionsKey, &now.record, now.stored)
		}
		if !errors.Is(err, bus.ErrRecordChanged) {
			return err
		}
	}
}

func (h *History) addImport(done *Import, revision uint64, at int64) {
	r := &h.record
	for _, a := range done.Covers {
		if c, ok := r.Conditions[a.ID]; ok && c.Revision <= revision {
			c.extend(a.Events.String(), a.Since)
			r.Conditions[a.ID] = c
		}
	}
	past := pastImport{Command: done.Command, At: at}
	if done.Command != "" {
		past.ID = r.importID(done.Command)
	}
	for _, l := range h.set.Lookbacks() {
		p, received := done.Received[l.ID]
		if c := r.Conditions[l.ID]; received && c.Revision <= revision {
			c.hold(past.ID, p)
			past.Scope = l.Scope
			r.Conditions[l.ID] = c
			for _, s := range l.Events {
				if !slices.Contains(done.Absent, s) {
					past.Events = append(past.Events, s.String())
				}
			}
		}
	}
	if past.ID == unnamed || len(past.Events) == 0 {
		return
	}
	slices.Sort(past.Events)
	past.Events = slices.Compact(past.Events)
	r.Imports = append(slices.DeleteFunc(slices.Clone(r.Imports), func(p pastImport) bool { return p.ID == past.ID }), past)
	if len(r.Imports) > importsMax {
		r.forgetOldestImport()
	}
}

// importID returns the id of an earlier import with the same command, or a new one.
func (r *conditionsRecord) importID(command string) int {
	highest := unnamed
	for _, p := range r.Imports {
		if p.Command == command {
			return p.ID
		}
		highest = max(highest, p.ID)
	}
	return highest + 1
}

func (r *conditionsRecord) forgetOldestImport() {
	oldest := r.Imports[0].ID
	r.Imports = r.Imports[1:]
	for id, c := range r.Conditions {
		if p, ok := c.Holds[oldest]; ok {
			c.hold(unnamed, p) // which copies the map
			delete(c.Holds, oldest)
			r.Conditions[id] = c
		}
	}
}

// addUnnamedImports completes a record that has the coverage of imports, but not their events.
func (r *conditionsRecord) addUnnamedImports() {
	for id, c := range r.Conditions {
		if len(c.Holds) == 0 && len(c.Imported) > 0 {
			c.hold(unnamed, Period{slices.Min(slices.Collect(maps.Values(c.Imported))), c.Live})
			r.Conditions[id] = c
		}
	}
}

// hold records that the condition has events of an import, unless the period is empty.
func (c *coverage) hold(id int, p Period) {
	if p.From > p.Until {
		return
	}
	if held, ok := c.Holds[id]; ok {
		p = Period{min(p.From, held.From), max(p.Until, held.Until)}
	}
	holds := map[int]Period{}
	maps.Copy(holds, c.Holds) // earlier revisions share it
	holds[id] = p
	c.Holds = holds
}

// Loss is a condition whose imported events a change discards.
type Loss struct {
	Key     membership.AudienceKey `json:"key" doc:"An audience, or attribute:NAME, that has the condition before the change."`
	Problem string                 `json:"problem"`
	Remedy  string                 `json:"remedy" doc:"The imports to repeat."`
}

// Losses returns the conditions that hold imported events, and would lack some of them after
// the change to next and its rollback. No backfill restores imported events.
func (h *History) Losses(next *History, now time.Time) []Loss {
	var losses []Loss
	var back *History
	reported := map[uint64]bool{}
	widened := map[uint64][]uint64{} // the conditions that inherit from one, and have more names
	for _, o := range rules.Origins(h.set, next.set) {
		for _, from := range o.Inherits {
			if from.Narrower {
				widened[from.ID] = append(widened[from.ID], o.ID)
			}
		}
	}
	for _, key := range h.Keys() {
		for _, l := range h.set.LookbacksOf(key) {
			held := h.record.Conditions[l.ID].Holds
			if _, kept := next.record.Conditions[l.ID]; kept || len(held) == 0 || reported[l.ID] {
				continue
			}
			from := now.UnixMilli() - int64(l.Span)
			holdsAll := func(id uint64) bool { return len(lostImports(held, next.record.Conditions[id].Holds, from)) == 0 }
			if slices.ContainsFunc(widened[l.ID], holdsAll) {
				continue // the rollback, which removes names, is the change that discards them
			}
			if back == nil {
				back = next.After(h.set, now.UnixMilli())
			}
			if lost := lostImports(held, back.record.Conditions[l.ID].Holds, from); len(lost) > 0 {
				reported[l.ID] = true
				losses = append(losses, Loss{key, fmt.Sprintf("this change discards imported events of %q, and undoing it does not restore them", l.Label), h.repeat(lost)})
			}
		}
	}
	return losses
}

// lostImports returns the imports of which fewer events from an instant on are left than were held.
func lostImports(held, left map[int]Period, from int64) (ids []int) {
	for _, id := range slices.Sorted(maps.Keys(held)) {
		before := held[id]
		if after, ok := left[id]; before.Until >= from && (!ok || after.From > max(before.From, from)) {
			ids = append(ids, id)
		}
	}
	return ids
}

// unused returns the recorded imports of a condition's events that have not filled it.
func (h *History) unused(l *rules.Lookback) (ids []int) {
	for _, p := range h.record.Imports {
		_, held := h.record.Conditions[l.ID].Holds[p.ID]
		if !held && p.Scope == l.Scope && slices.ContainsFunc(l.Events, func(s rules.Selector) bool { return slices.Contains(p.Events, s.String()) }) {
			ids = append(ids, p.ID)
		}
	}
	return ids
}

// repeat tells the user to repeat some imports.
func (h *History) repeat(ids []int) string {
	var imports []string
	if slices.Contains(ids, unnamed) {
		imports = append(imports, "each earlier `usher import` of these events")
	}
	for _, p := range h.record.Imports {
		if slices.Contains(ids, p.ID) {
			imports = append(imports, fmt.Sprintf("`%s` (last run %s)", p.Command, minute(time.UnixMilli(p.At).UTC())))
		}
	}
	return "repeat " + strings.Join(imports, " and ")
}
