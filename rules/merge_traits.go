package rules

import (
	"slices"
	"strconv"
	"strings"
)

// join merges the traits of another key: first those of servers, then the public ones, each newest first. It
// returns the quoted names of those that do not fit. Withdrawals may exceed the limit by reserve.
func (ts Traits) join(others Traits, how traitRules, reserve int) (joined Traits, left []string) {
	others = others.under(how.consents)
	slices.SortStableFunc(others, func(a, b trait) int { return comparePositions(&b.position, &a.position) })
	ts, leftOfServers := ts.joinFrom(false, others, how, reserve)
	ts, leftOfPages := ts.joinFrom(true, others, how, reserve)
	return ts, append(leftOfServers, leftOfPages...)
}

// joinFrom joins either the public traits among others, or the rest. Any holder of a public key can cause a merge
// of thousands, so it copies the list once, and not once per trait.
func (ts Traits) joinFrom(public bool, others Traits, how traitRules, reserve int) (joined Traits, left []string) {
	if !slices.ContainsFunc(others, func(t trait) bool { return t.public == public }) {
		return ts, nil
	}
	ts = slices.Clone(ts)
	size := 0 // of the traits in ts and added that may not be evicted
	for i := range ts {
		size += ts[i].pinnedSize(public)
	}
	var added Traits
	for i := range others {
		other := &others[i]
		if other.public != public {
			continue
		}
		consent := how.consents.find(other.name)
		limit := max(TraitsMax, size)
		if consent != nil && consent.Withdraws(other.value) {
			limit = max(limit, TraitsMax+reserve)
		}

		next := other.detached()
		nextSize := size
		at, found := ts.search(other.name)
		var stored *trait
		if found {
			stored = &ts[at]
			if consent != nil {
				next = consent.resolve(stored, next, true)
			} else {
				next = stored.updated(next)
			}
			nextSize -= stored.pinnedSize(public)
		}
		if other.hidden != nil {
			next = next.updated(other.hidden.detached())
		}
		next.page = how.pageValue(&next, stored, other)
		nextSize += next.pinnedSize(public)

		if nextSize > limit {
			left = append(left, strconv.Quote(next.name))
			continue
		}
		size = nextSize
		if found {
			ts[at] = next
		} else {
			added = append(added, next)
		}
	}
	ts = append(ts, added...)
	slices.SortFunc(ts, func(a, b trait) int { return strings.Compare(a.name, b.name) })
	ts, _, _ = ts.bound(public, max(TraitsMax, size)) // it succeeds, since the pinned ones fit
	return ts, left
}

// detached returns a copy that shares no memory with the trait, and has no hidden or page value.
func (t *trait) detached() trait {
	return trait{name: strings.Clone(t.name), value: clonePlain(t.value), position: t.position, setBy: t.setBy}
}
