package rules

import (
	"cmp"
	"slices"

	"github.com/usher-audiences/usher/rules/membership"
)

// Definitions may change while a transfer is in flight, and an edited condition has a new id. So a transfer
// carries each condition's state signature, and the receiver's conditions with the same signature inherit
// that state, as after an edit (see edit_inherit.go).

// stateSignature identifies a condition's state. A condition with the same signature can inherit it
// unchanged. It is 0 if the state cannot be inherited.
func (c *condition) stateSignature() uint64 {
	if c.eventKey == "" {
		return 0
	}
	return textID(c.eventKey + c.variant)
}

// writeSignatures writes the revision, then the id and signature of each condition that has state in s or
// shares a signature with one.
func (s *State) writeSignatures(w *SnapshotWriter, rs *RuleSet) {
	var conds []condIndex
	if s != nil {
		for i := range s.records {
			conds = append(conds, rs.bySignature[rs.conds[s.records[i].cond].signature]...)
		}
		for i := range s.sums {
			conds = append(conds, rs.bySignature[rs.conds[s.sums[i].cond].signature]...)
		}
	}
	conds = sortedSet(conds)
	w.List(1 + 2*len(conds))
	w.Uint(rs.revision)
	for _, c := range conds {
		w.Uint(rs.conds[c].id)
		w.Uint(rs.conds[c].signature)
	}
}

func (r *SnapshotReader) readSignatures(version uint64) {
	if version == 2 { // of evaluation 6
		r.Uint()
		return
	}
	n := r.List()
	r.revision = r.Uint()
	r.signatures = make(map[uint64]uint64, n/2)
	for range n / 2 {
		id := r.Uint()
		r.signatures[id] = r.Uint()
	}
}

// successorsOf returns the new conditions that inherit the state of a transfer's condition, which may itself
// still be active. They have its signature, and the sender did not have them. A total is inherited only if it
// was the only one with that signature and the edit is the next revision (see planMigrations). Otherwise the
// successors were backfilled from the log, possibly with the same events.
func (r *SnapshotReader) successorsOf(rs *RuleSet, id uint64) (successors []condIndex) {
	signature := r.signatures[id]
	if signature == 0 || rs.revision <= r.revision {
		return nil
	}
	totals := 0
	for _, other := range r.signatures { // counted; their order does not matter
		if other == signature {
			totals++
		}
	}
	for _, c := range rs.bySignature[signature] {
		_, there := r.signatures[rs.conds[c].id]
		if !there && (!rs.conds[c].keepsTotal || totals == 1 && rs.revision == r.revision+1) {
			successors = append(successors, c)
		}
	}
	return successors
}

// inFlightState is the state of a transfer's condition that has successors in the receiver's rule set.
type inFlightState struct {
	successors []condIndex
	truncated  bool
	occs       []occurrence
	values     []any
}

// inFlightStateOf copies a record that was just read, for its successors.
func (s *State) inFlightStateOf(successors []condIndex, rec *conditionRecord, bits []uint64, values []any) inFlightState {
	o := inFlightState{successors: successors, truncated: rec.truncated, values: values}
	for i, ref := range s.references[rec.from:] {
		occurred := occurrence{moment: s.moments[ref.moment()], since: ref.since()}
		if i < len(bits) {
			occurred.bits = bits[i]
		}
		o.occs = append(o.occs, occurred)
	}
	return o
}

// inheritInFlight gives each successor the state of one of its predecessors.
func (s *State) inheritInFlight(rs *RuleSet, from []inFlightState) {
	type record struct {
		rec    conditionRecord
		occs   []occurrence
		values []any
	}
	var all []record
	for i, rec := range s.records {
		all = append(all, record{rec, s.appendOccurrences(nil, i), s.valuesOf(rec.cond)})
	}
	slices.SortStableFunc(from, func(a, b inFlightState) int { return cmp.Compare(len(b.occs), len(a.occs)) }) // prefer the one with the most occurrences
	taken := make(map[condIndex]bool)
	for i := range from {
		for _, c := range from[i].successors {
			if taken[c] || len(from[i].values) != rs.conds[c].width*len(from[i].occs) {
				continue
			}
			taken[c] = true
			all = append(all, record{conditionRecord{cond: c, truncated: from[i].truncated, next: membership.Never}, from[i].occs, slices.Clone(from[i].values)})
		}
	}
	if len(taken) == 0 {
		return
	}
	slices.SortFunc(all, func(a, b record) int { return cmp.Compare(a.rec.cond, b.rec.cond) })
	s.records, s.references, s.bits, s.values = nil, nil, nil, nil
	for i := range all {
		s.append(&rs.conds[all[i].rec.cond], all[i].rec, all[i].occs, all[i].values)
	}
}
