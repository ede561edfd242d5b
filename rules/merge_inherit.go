package rules

import (
	"cmp"
	"maps"
	"slices"

	"github.com/usher-audiences/usher/rules/audience"
	"github.com/usher-audiences/usher/rules/membership"
)

// Definitions may change while a transfer is in flight, and an edited condition has a new id. So a transfer
// carries each condition's state signature and event names. The receiver's conditions with the same signature inherit
// that state, and so do those that widen it, as after an edit (see edit_inherit.go).

// stateSignature identifies a condition's state. A condition with the same signature can inherit it
// unchanged. It is 0 if the state cannot be inherited.
func (c *condition) stateSignature() uint64 {
	if c.eventKey == "" {
		return 0
	}
	return textID(c.eventKey + c.variant)
}

// writeSignatures writes the revision, then the id and signature of each condition that has state in s or
// shares a signature with one, and then their selections, if there are any.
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
	selections := rs.appendSelections(nil, conds)
	w.List(1 + 2*len(conds) + min(len(selections), 1))
	w.Uint(rs.revision)
	for _, c := range conds {
		w.Uint(rs.conds[c].id)
		w.Uint(rs.conds[c].signature)
	}
	if len(selections) > 0 {
		w.Binary(selections)
	}
}

// selectionBytesMax bounds the event names in a transfer. Only conditions with the same names inherit the states of
// those beyond it.
const selectionBytesMax = TransferMax / 8

// appendSelections appends the family and the event names of each signature among some conditions.
func (rs *RuleSet) appendSelections(dst []byte, conds []condIndex) []byte {
	for _, i := range conds {
		c := &rs.conds[i]
		if rs.bySignature[c.signature][0] != i {
			continue
		}
		w := NewSnapshotWriter(dst)
		w.Uint(c.signature)
		w.Uint(c.familyID)
		w.List(len(c.parts))
		for _, part := range c.parts {
			w.Uint(uint64(part.call))
			w.List(len(part.names))
			for _, name := range part.names {
				w.Text(name)
			}
		}
		if len(w.Bytes()) <= selectionBytesMax {
			dst = w.Bytes()
		}
	}
	return dst
}

func (r *SnapshotReader) readSignatures(version uint64) {
	if version == 2 { // of evaluation 6
		r.Uint()
		return
	}
	n := r.List() - 1
	r.revision = r.Uint()
	r.signatures = make(map[uint64]uint64, max(n/2, 0))
	for range n / 2 {
		id := r.Uint()
		r.signatures[id] = r.Uint()
	}
	if n%2 == 1 { // since evaluation 19
		r.selections = r.Binary()
	}
}

// sentCondition is a condition of a transfer's sender. Family and parts are zero if the transfer omits them.
type sentCondition struct {
	id, signature, family uint64
	parts                 []selection
}

// sentConditions returns the transfer's conditions, sorted by id.
func (r *SnapshotReader) sentConditions() (all []sentCondition) {
	bySignature := make(map[uint64]sentCondition)
	in := NewSnapshotReader(r.selections)
	for in.More() {
		signature := in.Uint()
		c := sentCondition{family: in.Uint()}
		for range in.List() {
			part := selection{call: audience.CallType(in.Count(int64(audience.Alias)))}
			for range in.List() {
				part.names = append(part.names, in.Text())
			}
			c.parts = append(c.parts, part)
		}
		bySignature[signature] = c
	}
	if err := in.Err(); err != nil {
		r.Fail("event names: %v", err)
		return nil
	}
	for _, id := range slices.Sorted(maps.Keys(r.signatures)) {
		c := bySignature[r.signatures[id]]
		c.id, c.signature = id, r.signatures[id]
		all = append(all, c)
	}
	return all
}

// successorsOf returns the conditions that inherit the state of a transfer's condition, which may itself still be
// active. They have its signature or widen it, and the sender has listed none of them.
func (r *SnapshotReader) successorsOf(rs *RuleSet, id uint64) []condIndex {
	if len(r.signatures) == 0 || rs.LastEdit() <= r.revision {
		return nil
	}
	if r.successors == nil {
		r.findSuccessors(rs)
	}
	return r.successors[id]
}

// findSuccessors fills r.successors. A total inherits from one condition, and only if the edit is the next one.
// Otherwise it may have been backfilled from the log, with the same events.
func (r *SnapshotReader) findSuccessors(rs *RuleSet) {
	r.successors = make(map[uint64][]condIndex)
	sent := r.sentConditions()
	for i := range rs.conds {
		c := &rs.conds[i]
		if _, listed := r.signatures[c.id]; listed || c.signature == 0 {
			continue
		}
		if c.keepsTotal && !rs.isNextEditAfter(r.revision) {
			continue
		}
		var from []sentCondition
		for _, old := range sent {
			if old.signature == c.signature {
				old.parts = c.parts
				from = append(from, old)
			} else if old.family == c.familyID && widens(c.parts, old.parts) {
				from = append(from, old)
			}
		}
		if c.keepsTotal && len(from) > 1 {
			from = []sentCondition{rs.chooseSentTotal(from)}
		}
		for _, old := range from {
			r.successors[old.id] = append(r.successors[old.id], condIndex(i))
		}
	}
}

// chooseSentTotal returns the first total with the names that an edit would choose.
func (rs *RuleSet) chooseSentTotal(from []sentCondition) sentCondition {
	var sources []totalSource
	for _, old := range from {
		_, kept := rs.condition(old.id)
		sources = append(sources, totalSource{old.parts[0].names, kept})
	}
	names := inheritedNames(sources)
	return from[slices.IndexFunc(sources, func(s totalSource) bool { return slices.Equal(s.names, names) })]
}

// inFlightState is the state of a transfer's condition that has successors in the receiver's rule set.
type inFlightState struct {
	successors []condIndex
	signature  uint64
	slicedState
	values []any
}

// inFlightStateOf copies a record that was just read, for its successors.
func (s *State) inFlightStateOf(successors []condIndex, rec *conditionRecord, bits []uint64, values []any) inFlightState {
	o := inFlightState{successors: successors, slicedState: slicedState{truncated: rec.truncated}, values: values}
	for i, ref := range s.references[rec.from:] {
		occurred := occurrence{moment: s.moments[ref.moment()], since: ref.since()}
		if i < len(bits) {
			occurred.bits = bits[i]
		}
		o.occs = append(o.occs, occurred)
	}
	return o
}

// inheritInFlight gives each successor the occurrences of its predecessors.
func (s *State) inheritInFlight(rs *RuleSet, from []inFlightState) {
	slices.SortStableFunc(from, func(a, b inFlightState) int { return cmp.Compare(len(b.occs), len(a.occs)) }) // of an event in two, the fuller state counts
	states := make(map[condIndex]inFlightState)
	addsNames := make(map[condIndex]bool)
	for _, old := range from {
		for _, c := range old.successors {
			cond := &rs.conds[c]
			addsNames[c] = addsNames[c] || old.signature != cond.signature
			if len(old.values) == cond.width*len(old.occs) {
				states[c] = states[c].with(old, cond, editOverlap(addsNames[c]))
			}
		}
	}
	if len(states) == 0 {
		return
	}
	records := make(map[condIndex]conditionRecord)
	for c, st := range states { // fills a map; the order does not matter
		records[c] = conditionRecord{cond: c, truncated: st.truncated, next: membership.Never}
		s.setSlices(c, st.list)
	}
	for i, rec := range s.records {
		records[rec.cond] = rec
		states[rec.cond] = inFlightState{slicedState: slicedState{occs: s.appendOccurrences(nil, i)}, values: s.valuesOf(rec.cond)}
	}
	s.records = nil
	s.references = nil
	s.bits = nil
	s.values = nil
	for _, c := range slices.Sorted(maps.Keys(records)) {
		s.append(&rs.conds[c], records[c], states[c].occs, states[c].values)
	}
}

// with returns a copy of the state that also has the other's events. It drops the occurrences before the latest since,
// and folds or drops the oldest beyond what a record may hold.
func (s inFlightState) with(other inFlightState, cond *condition, shared overlap) inFlightState {
	var out inFlightState
	if cond.hasSlices && (s.list != nil || other.list != nil) {
		out.list, s.occs, other.occs = reconcile(s.slicedState, other.slicedState, shared)
	} else {
		other.slicedState = other.flattened(firstInstant)
		out.truncated = s.truncated || other.truncated
	}
	width := cond.width
	limit := max(len(s.occs), len(other.occs), audience.OccurrencesMax)
	if cond.roomForImports {
		limit = retainedMax // the receiver folds them
	}
	take := func(from *inFlightState, keep bool) {
		if keep && from.occs[0].since {
			out.occs, out.values = out.occs[:0], out.values[:0]
		}
		if keep {
			out.occs, out.values = append(out.occs, from.occs[0]), append(out.values, from.values[:width]...)
		}
		from.occs, from.values = from.occs[1:], from.values[width:]
	}
	for len(s.occs)+len(other.occs) > 0 {
		switch {
		case len(s.occs) == 0:
			take(&other, true)
		case len(other.occs) == 0:
			take(&s, true)
		case compareMoments(&s.occs[0].moment, &other.occs[0].moment) < 0:
			take(&s, true)
		default:
			take(&other, s.occs[0].moment != other.occs[0].moment)
		}
	}
	if surplus := len(out.occs) - limit; surplus > 0 && cond.hasSlices {
		out.slicedState = out.folded(surplus)
	} else if surplus > 0 {
		out.occs = out.occs[surplus:]
		out.values = out.values[surplus*width:]
		out.truncated = true
	}
	return out
}
