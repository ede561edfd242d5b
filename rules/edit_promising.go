package rules

import "slices"

// Promising reports whether a key's replayed state for a span suggests that the change makes it a member: it
// satisfies a new condition that an audience asks for, or a whole audience. It is only a hint, because the replay
// lacks the key's other history.
func (r *Replay) Promising(span int, st *State) bool {
	satisfied := func(rec conditionRecord) bool {
		return r.conds[rec.cond].span == span && r.favoured[rec.cond] && rec.holds && !r.Set.conds[rec.cond].emptyResult
	}
	matches := func(rec membershipState) bool { return rec.raw && r.backfilled[rec.decision] }
	return slices.ContainsFunc(st.records, satisfied) || slices.ContainsFunc(st.members, matches)
}

// planHints finds the decisions and conditions that [Replay.Promising] reads.
func (r *Replay) planHints(w *replayPlanner) {
	r.favoured = make([]bool, len(r.Set.conds))
	r.backfilled = make([]bool, len(r.Set.decisions))
	for _, key := range w.audiences {
		if d, ok := r.Set.decisionByName[string(key)]; ok {
			r.backfilled[d] = true
			r.favour(&r.Set.decisions[d].root, true)
		}
	}
}

// favour marks the leaves that help to give a tree the wanted result by being true.
func (r *Replay) favour(n *node, want bool) {
	if n.kind == leafNode && want {
		r.favoured[n.cond] = true
	}
	if n.kind == notNode {
		want = !want
	}
	for i := range n.kids {
		r.favour(&n.kids[i], want)
	}
}
