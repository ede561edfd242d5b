package rules

import "github.com/usher-audiences/usher/rules/audience"

// listIndex holds the members of earlier lists by their text, for each reference that
// compares for equality. Without it, comparing two lists takes quadratic time.
type listIndex []map[string][]value

// indexLists indexes the lists that the references refer to. It returns nil if there are none.
func (r *referring) indexLists(earlier func(i int) value) (index listIndex) {
	for i := range r.refs {
		ref, list := &r.refs[i], earlier(i)
		if list.kind != listValue || ref.op != audience.OpEq && ref.op != audience.OpNeq && ref.op != audience.OpIncludes {
			continue
		}
		if index == nil {
			index = make(listIndex, len(r.refs))
		}
		index[i] = make(map[string][]value)
		for member := range list.scalars {
			key := ref.indexKey(&member)
			index[i][key] = append(index[i][key], member)
		}
	}
	return index
}

// indexKey is the same for scalars that may be equal.
func (r *refersTo) indexKey(v *value) string {
	text, _ := v.asText()
	if r.mode == caseFolded {
		return fold(text)
	}
	return text
}

// fitsAny is [refersTo.fitsAny] for the i-th reference.
func (index listIndex) fitsAny(r *refersTo, i int, v, earlier *value) bool {
	if index == nil || index[i] == nil {
		return r.fitsAny(v, earlier)
	}
	candidates := index[i][r.indexKey(v)]
	for at := range candidates {
		if r.fits(v, &candidates[at]) {
			return true
		}
	}
	return false
}
