package rules

import (
	"cmp"
	"slices"
	"strconv"

	"github.com/usher-audiences/usher/rules/membership"
)

// TraitsMax bounds the traits of one key, in bytes as [trait.measure] counts.
const TraitsMax = 32 << 10

// traitsTooLarge returns the rejection of an update that does not fit.
func traitsTooLarge() *membership.Rejection {
	return &membership.Rejection{
		Reason: membership.ReasonTooLarge,
		Detail: "the user's traits would exceed " + strconv.Itoa(TraitsMax) + " bytes",
	}
}

// bound evicts traits, in place, until the rest fit a limit: public ones first, and the oldest first. It
// returns false if the evictable ones do not suffice.
func (ts Traits) bound(public bool, limit int) (kept Traits, evicted []string, ok bool) {
	excess := -limit
	spare := 0 // the size of the evictable traits
	for i := range ts {
		size := ts[i].measure()
		excess += size
		if ts[i].evictable(public) {
			spare += size
		}
	}
	if excess <= 0 {
		return ts, nil, true
	}
	if excess > spare {
		return ts, nil, false
	}
	dropped := ts.evictions(public, excess)
	slices.Sort(dropped)
	kept = ts[:dropped[0]]
	for n, i := range dropped {
		end := len(ts)
		if n+1 < len(dropped) {
			end = dropped[n+1]
		}
		evicted = append(evicted, ts[i].name)
		kept = append(kept, ts[i+1:end]...)
	}
	clear(ts[len(kept):])
	return kept, evicted, true
}

// evictable reports whether a trait may be dropped to make room for an update.
func (t *trait) evictable(public bool) bool {
	if public {
		return t.public && t.value == nil && t.hidden == nil
	}
	return t.public || t.value == nil
}

// evictions returns the indices of the first evictable traits that together free the given bytes.
func (ts Traits) evictions(public bool, bytes int) (first []int) {
	order := func(i, j int) int {
		switch a, b := &ts[i], &ts[j]; {
		case a.public == b.public:
			return cmp.Or(cmp.Compare(a.at, b.at), cmp.Compare(i, j))
		case a.public:
			return -1
		}
		return 1
	}
	for i := range ts { // most come after all that are needed, so this is cheaper than sorting
		if !ts[i].evictable(public) {
			continue
		}
		if bytes <= 0 && order(i, first[len(first)-1]) > 0 {
			continue // enough are found, and all of them go before this one
		}
		at, _ := slices.BinarySearchFunc(first, i, order)
		first = slices.Insert(first, at, i)
		bytes -= ts[i].measure()
		for { // keep the last ones, as long as the others suffice
			size := ts[first[len(first)-1]].measure()
			if bytes+size > 0 {
				break
			}
			first = first[:len(first)-1]
			bytes += size
		}
	}
	return first
}

// pinnedSize returns the trait's size, or 0 if the update may evict it.
func (t *trait) pinnedSize(public bool) int {
	if t.evictable(public) {
		return 0
	}
	return t.measure()
}

// measure returns the size that counts against TraitsMax: the bytes of all names and strings, 8 for a number,
// and 1 for every other value and every level. It caches the size, so the trait must not be shared yet.
func (t *trait) measure() int {
	if t.bytes == 0 {
		t.bytes = int32(plainSize(t.value))
	}
	if t.hidden == nil {
		return len(t.name) + int(t.bytes)
	}
	if t.hidden.bytes == 0 {
		hidden := *t.hidden
		hidden.measure()
		t.hidden = &hidden
	}
	return len(t.name) + int(t.bytes+t.hidden.bytes)
}

// plainSize is [trait.measure] for a value.
func plainSize(x any) int {
	size := 1
	switch x := x.(type) {
	case float64:
		size = 8
	case string:
		size += len(x)
	case []any:
		for _, y := range x {
			size += plainSize(y)
		}
	case map[string]any:
		for k, y := range x {
			size += len(k) + plainSize(y)
		}
	}
	return size
}
