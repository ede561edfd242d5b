package rules

import (
	"cmp"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/usher-audiences/usher/rules/membership"
)

// TraitsMax bounds the traits of one key, in bytes as [trait.measure] counts.
const TraitsMax = 32 << 10

// trait is the current value of one trait. A trait that was set to null has a nil value.
type trait struct {
	name     string
	value    any
	position // of the message that set it
	setBy
	bytes int32 // the size of value; 0 until an update has measured it
	// hidden is the trusted value that this untrusted one overrides, if there is one.
	hidden *trait
}

// setBy records the origin of a trait's value.
type setBy struct {
	// public is set if it was sent with a public write key.
	public bool
	// untrusted is set if it is public without a visitor token, or if a merge by a public key
	// brought it to the user.
	untrusted bool
	mark      consentMark
	// neverGranted is set for a consent's withdrawal that replaced no grant, and so may mean "never asked".
	neverGranted bool
	// declined is set for such a withdrawal that no user takes from its anonymous id: see [Evaluator.Decline].
	declined bool
}

// The authority of a value's source.
const (
	pageAuthority  = iota
	guestAuthority // a server set it for an id that a public key has merged
	serverAuthority
)

func (by setBy) authority() int {
	switch {
	case by.public:
		return pageAuthority
	case by.untrusted:
		return guestAuthority
	}
	return serverAuthority
}

// overriddenBy reports whether a value replaces the trait: the higher authority wins, and then the later value.
func (t *trait) overriddenBy(next *trait) bool {
	if t.authority() != next.authority() {
		return t.authority() < next.authority()
	}
	return !next.before(&t.position)
}

// evictable reports whether a trait may be dropped to make room for an update.
func (t *trait) evictable(public bool) bool {
	if public {
		return t.public && t.value == nil && t.hidden == nil
	}
	return t.public || t.value == nil
}

// Traits are the traits of one key, sorted by name. Null values stay as tombstones, so that a late update
// cannot restore them. A Traits is immutable: merging makes a new one. The memory of a long one may be reused
// once a later step of its state has replaced it.
type Traits []trait

// search returns the index of a trait, or its insertion point.
func (ts Traits) search(name string) (int, bool) {
	at, end := 0, len(ts)
	for at < end {
		if middle := int(uint(at+end) / 2); ts[middle].name < name {
			at = middle + 1
		} else {
			end = middle
		}
	}
	return at, at < len(ts) && ts[at].name == name
}

// mergeInto fills an empty buffer with the traits after an update at position p, and also returns the names that
// were evicted. It merges the top level only. For each name the latest value wins, or the latest from a server if
// there is one. The result shares no memory with the update.
func (ts Traits) mergeInto(out Traits, u *TraitUpdate, p position, by setBy, declared consents) (Traits, []string, *membership.Rejection) {
	before := ts
	names := slices.AppendSeq(make([]string, 0, len(u.Traits)), maps.Keys(u.Traits))
	slices.Sort(names)
	for _, name := range names {
		i, known := ts.search(name)
		out, ts = append(out, ts[:i]...), ts[i:]
		t := trait{name: strings.Clone(name), value: clonePlain(u.Traits[name]), position: p, setBy: by}
		var stored *trait
		if known {
			stored, ts = &ts[0], ts[1:]
		}
		if c := declared.find(name); c != nil {
			var counts bool
			if t, counts = c.receive(stored, t, u); !counts {
				continue
			}
		} else if known {
			t = stored.updated(t)
		}
		out = append(out, t)
	}
	out, evicted, ok := append(out, ts...).bound(by.public, TraitsMax)
	if !ok && out.size() > before.sizeMax(u) {
		return nil, nil, &membership.Rejection{Reason: membership.ReasonTooLarge,
			Detail: "the user's traits would exceed " + strconv.Itoa(TraitsMax) + " bytes"}
	}
	return out, evicted, nil
}

// join merges the traits of another key: first those of servers, then the public ones, each newest first. It
// returns the quoted names of those that do not fit. Any holder of a public key can cause a merge of
// thousands, so it copies the list twice, not once per trait. Withdrawals may exceed the limit by reserve.
func (ts Traits) join(others Traits, declared consents, reserve int) (joined Traits, left []string) {
	others = others.under(declared)
	slices.SortStableFunc(others, func(a, b trait) int { return comparePositions(&b.position, &a.position) })
	for _, public := range [...]bool{false, true} {
		if !slices.ContainsFunc(others, func(t trait) bool { return t.public == public }) {
			continue
		}
		ts = slices.Clone(ts)
		size := 0
		for i := range ts {
			size += ts[i].pinnedSize(public)
		}
		var added Traits
		for i := range others {
			if others[i].public != public {
				continue
			}
			at, found := ts.search(others[i].name)
			next, without := others[i].detached(), size
			c, limit := declared.find(next.name), max(TraitsMax, size)
			if c != nil && c.Withdraws(next.value) {
				limit = max(limit, TraitsMax+reserve)
			}
			if found && c != nil {
				next, without = c.resolve(&ts[at], next, true), size-ts[at].pinnedSize(public)
			} else if found {
				next, without = ts[at].updated(next), size-ts[at].pinnedSize(public)
			}
			if hidden := others[i].hidden; hidden != nil {
				next = next.updated(hidden.detached())
			}
			switch with := without + next.pinnedSize(public); {
			case with > limit:
				left = append(left, strconv.Quote(next.name))
			case found:
				ts[at], size = next, with
			default:
				added, size = append(added, next), with
			}
		}
		ts = append(ts, added...)
		slices.SortFunc(ts, func(a, b trait) int { return strings.Compare(a.name, b.name) })
		ts, _, _ = ts.bound(public, max(TraitsMax, size)) // it succeeds, since the pinned ones fit
	}
	return ts, left
}

// detached returns a copy that shares no memory with the trait, and hides no value.
func (t *trait) detached() trait {
	return trait{name: strings.Clone(t.name), value: clonePlain(t.value), position: t.position, setBy: t.setBy}
}

// pinnedSize returns the trait's size, or 0 if the update may evict it.
func (t *trait) pinnedSize(public bool) int {
	if t.evictable(public) {
		return 0
	}
	return t.measure()
}

// bound evicts traits, in place, until the rest fit a limit: public ones first, and the oldest first. It
// returns false if the evictable ones do not suffice.
func (ts Traits) bound(public bool, limit int) (kept Traits, evicted []string, ok bool) {
	excess, spare := -limit, 0
	for i := range ts {
		size := ts[i].measure()
		if excess += size; ts[i].evictable(public) {
			spare += size
		}
	}
	if excess <= 0 || excess > spare {
		return ts, nil, excess <= 0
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
		if !ts[i].evictable(public) || bytes <= 0 && order(i, first[len(first)-1]) > 0 {
			continue
		}
		at, _ := slices.BinarySearchFunc(first, i, order)
		first, bytes = slices.Insert(first, at, i), bytes-ts[i].measure()
		for last := &ts[first[len(first)-1]]; bytes+last.measure() <= 0; last = &ts[first[len(first)-1]] {
			first, bytes = first[:len(first)-1], bytes+last.measure()
		}
	}
	return first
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

// traitBuffers reuses the memory of long lists of traits. A user may have thousands, and a new
// list for each update would keep the garbage collector busy.
type traitBuffers struct {
	replaced Traits // by the current step, which may still be undone
	free     Traits
}

// begin frees the list that the last step replaced.
func (b *traitBuffers) begin() {
	if b.replaced != nil {
		b.free, b.replaced = b.replaced, nil
	}
}

// mergeTraits applies [Traits.mergeInto] to the current state.
func (e *Evaluator) mergeTraits(u *TraitUpdate, p position, by setBy) (evicted []string, rejection *membership.Rejection) {
	st, b := e.state, &e.traitBuffers
	n, long := len(st.Traits)+len(u.Traits), len(st.Traits)/8 > e.unindexedMax
	var out Traits
	if !long {
		out = make(Traits, 0, n)
	} else if out = b.free[:0]; cap(out) < n || cap(out) > 2*n {
		out = make(Traits, 0, n+n/8)
		b.free = out
	}
	if out, evicted, rejection = st.Traits.mergeInto(out, u, p, by, e.consents()); rejection != nil {
		return nil, rejection
	}
	for _, name := range e.declined {
		if i, found := out.search(name); found {
			out[i].declined = out[i].neverGranted && !st.Traits.withdrawsForUser(e.consents().find(name))
		}
	}
	if long {
		clear(out[len(out):cap(out)]) // it may have been another user's
		b.free, b.replaced = nil, st.Traits
		st.dropTimelines()
	}
	st.Traits = out
	return evicted, nil
}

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
