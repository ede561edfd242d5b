package audit

import (
	"cmp"
	"slices"
)

// firsts are the events that counted for each dedupId. The auditor does not model their limit.
type firsts map[string]*entry

// replaces reports whether another event has counted in place of this one.
func (f firsts) replaces(e *entry) bool {
	first := f[e.dedupID]
	return first != nil && first.compare(e) != 0
}

// repeatsID remembers an event's dedupId, and reports whether it was known.
func (h *history) repeatsID(e *entry) bool {
	if e.dedupID == "" || h.firsts[e.dedupID] != nil {
		return e.dedupID != ""
	}
	if h.firsts == nil {
		h.firsts = make(firsts)
	}
	h.firsts[e.dedupID] = e
	return false
}

// joinFirsts takes in the dedupIds of a merged id. An event that both have counted is taken
// back from one of them, which cannot restore what that event had displaced.
func (k *keyAudit) joinFirsts(others firsts) {
	for id, theirs := range others {
		if !k.repeatsID(theirs) || !k.firsts.replaces(theirs) {
			continue
		}
		both := list{k.firsts[id], theirs}
		k.firsts[id] = slices.MinFunc(both, func(a, b *entry) int {
			return cmp.Or(cmp.Compare(a.at, b.at), cmp.Compare(a.partition, b.partition), cmp.Compare(a.seq, b.seq))
		})
		for identity, c := range k.rules.distinct {
			if matchesAny(c, both[0]) || matchesAny(c, both[1]) {
				k.markInexact(map[string]bool{identity: true})
			}
		}
		k.manyGoals = true
	}
}
