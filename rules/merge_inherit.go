package rules

import (
	"cmp"
	"fmt"
	"hash/fnv"
	"slices"

	"github.com/usher-audiences/usher/rules/audience"
	"github.com/usher-audiences/usher/rules/membership"
)

// A past may be on its way while definitions change. Where it arrives, a condition that
// was edited has another id. So a transfer says of each condition what it looks for, and
// those that look for the same take over what it remembers, as they do from the
// conditions before them (see heir).

// kinship names what a condition remembers, so that another of that name can take it over as
// it is; 0 if none can.
func (c *condition) kinship() uint64 {
	if c.looks == "" {
		return 0
	}
	h := fnv.New64a()
	_, _ = h.Write([]byte(c.looks))                 // does not fail
	if sequence, ok := c.leaf.(*sequenceLeaf); ok { // a transfer's values are not rearranged
		_, _ = fmt.Fprintf(h, "%q", sequence.names)
	}
	l, aggregate := aggregateOf(c.leaf)
	switch {
	case c.adds():
		_, _ = h.Write([]byte("total"))
	case aggregate && l.kind == audience.Distinct:
		_, _ = h.Write([]byte{byte(l.keep >> 8), byte(l.keep)})
	}
	return h.Sum64()
}

// adds reports whether a condition keeps a total, of which nobody can tell what is in it.
func (c *condition) adds() bool {
	l, aggregate := aggregateOf(c.leaf)
	return aggregate && l.total && l.folds()
}

// writeKin writes the revision, then id and kin of the conditions that a past holds
// something of, and of those that look for the same.
func (s *State) writeKin(w *SnapshotWriter, rs *RuleSet) {
	var conds []condIndex
	if s != nil {
		for i := range s.records {
			conds = append(conds, rs.kins[rs.conds[s.records[i].cond].kin]...)
		}
		for i := range s.sums {
			conds = append(conds, rs.kins[rs.conds[s.sums[i].cond].kin]...)
		}
	}
	slices.Sort(conds)
	conds = slices.Compact(conds)
	w.List(1 + 2*len(conds))
	w.Uint(rs.revision)
	for _, c := range conds {
		w.Uint(rs.conds[c].id)
		w.Uint(rs.conds[c].kin)
	}
}

func (r *SnapshotReader) readKin(version uint64) {
	if version == 2 { // of evaluation 6
		r.Uint()
		return
	}
	n := r.List()
	r.revision = r.Uint()
	r.kin = make(map[uint64]uint64, n/2)
	for range n / 2 {
		id := r.Uint()
		r.kin[id] = r.Uint()
	}
}

// heirsOf returns the conditions that take over what one in a transfer remembers, which may
// be in force still: those that look for the same and were not there before. They go on
// with a total only if there was but one, and the edit is the next (see findHeirs): else
// they count what the log holds, which may be the same.
func (r *SnapshotReader) heirsOf(rs *RuleSet, id uint64) (heirs []condIndex) {
	kin := r.kin[id]
	if kin == 0 || rs.revision <= r.revision {
		return nil
	}
	totals := 0
	for _, other := range r.kin { // counted; their order does not matter
		if other == kin {
			totals++
		}
	}
	for _, c := range rs.kins[kin] {
		_, there := r.kin[rs.conds[c].id]
		if !there && (!rs.conds[c].adds() || totals == 1 && rs.revision == r.revision+1) {
			heirs = append(heirs, c)
		}
	}
	return heirs
}

// overtaken is what a condition remembers that has heirs in the rule set at hand.
type overtaken struct {
	heirs  []condIndex
	lost   bool
	os     []occurrence
	values []any
}

// bequest returns what a record holds for the heirs of its condition.
func (s *State) bequest(heirs []condIndex, rec *conditionRecord, bits []uint64, values []any) overtaken {
	o := overtaken{heirs: heirs, lost: rec.lost, values: values}
	for i, ref := range s.references[rec.from:] {
		occurred := occurrence{moment: s.moments[ref.moment()], since: ref.since()}
		if i < len(bits) {
			occurred.bits = bits[i]
		}
		o.os = append(o.os, occurred)
	}
	return o
}

// takeOver gives conditions that were not there before what others remember that look
// for the same.
func (s *State) takeOver(rs *RuleSet, from []overtaken) {
	type record struct {
		rec    conditionRecord
		os     []occurrence
		values []any
	}
	var all []record
	for i, rec := range s.records {
		all = append(all, record{rec, s.appendRemembered(nil, i), s.valuesOf(rec.cond)})
	}
	slices.SortStableFunc(from, func(a, b overtaken) int { return cmp.Compare(len(b.os), len(a.os)) }) // who has most
	taken := make(map[condIndex]bool)
	for i := range from {
		for _, c := range from[i].heirs {
			if taken[c] || len(from[i].values) != rs.conds[c].width*len(from[i].os) {
				continue
			}
			taken[c] = true
			all = append(all, record{conditionRecord{cond: c, lost: from[i].lost, next: membership.Never}, from[i].os, slices.Clone(from[i].values)})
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
