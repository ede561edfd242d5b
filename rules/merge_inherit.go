package rules

import (
	"cmp"
	"slices"

	"github.com/usher-audiences/usher/rules/membership"
)

// A past may be on its way while definitions change. Where it arrives, a condition that
// was edited has another id. So a transfer says of each condition what it looks for, and
// those that look for the same take over what it remembers, as they do from the
// conditions before them (see heir).

// stateSignature names what a condition remembers, so that another of that name can take it over as
// it is; 0 if none can.
func (c *condition) stateSignature() uint64 {
	if c.eventKey == "" {
		return 0
	}
	return textID(c.eventKey + c.variant)
}

// writeSignatures writes the revision, then id and kin of the conditions that a past holds
// something of, and of those that look for the same.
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
	slices.Sort(conds)
	conds = slices.Compact(conds)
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

// successorsOf returns the conditions that take over what one in a transfer remembers, which may
// be in force still: those that look for the same and were not there before. They go on
// with a total only if there was but one, and the edit is the next (see findHeirs): else
// they count what the log holds, which may be the same.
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

// inFlightState is what a condition remembers that has heirs in the rule set at hand.
type inFlightState struct {
	successors []condIndex
	truncated  bool
	os         []occurrence
	values     []any
}

// inFlightStateOf returns what a record holds for the heirs of its condition.
func (s *State) inFlightStateOf(successors []condIndex, rec *conditionRecord, bits []uint64, values []any) inFlightState {
	o := inFlightState{successors: successors, truncated: rec.truncated, values: values}
	for i, ref := range s.references[rec.from:] {
		occurred := occurrence{moment: s.moments[ref.moment()], since: ref.since()}
		if i < len(bits) {
			occurred.bits = bits[i]
		}
		o.os = append(o.os, occurred)
	}
	return o
}

// inheritInFlight gives conditions that were not there before what others remember that look
// for the same.
func (s *State) inheritInFlight(rs *RuleSet, from []inFlightState) {
	type record struct {
		rec    conditionRecord
		os     []occurrence
		values []any
	}
	var all []record
	for i, rec := range s.records {
		all = append(all, record{rec, s.appendOccurrences(nil, i), s.valuesOf(rec.cond)})
	}
	slices.SortStableFunc(from, func(a, b inFlightState) int { return cmp.Compare(len(b.os), len(a.os)) }) // who has most
	taken := make(map[condIndex]bool)
	for i := range from {
		for _, c := range from[i].successors {
			if taken[c] || len(from[i].values) != rs.conds[c].width*len(from[i].os) {
				continue
			}
			taken[c] = true
			all = append(all, record{conditionRecord{cond: c, truncated: from[i].truncated, next: membership.Never}, from[i].os, slices.Clone(from[i].values)})
		}
	}
	if len(taken) == 0 {
		return
	}
	slices.SortFunc(all, func(a, b record) int { return cmp.Compare(a.rec.cond, b.rec.cond) })
	s.records, s.references, s.bits, s.values = nil, nil, nil, nil
	for i := range all {
		s.append(&rs.conds[all[i].rec.cond], all[i].rec, all[i].os, all[i].values)
	}
}
