package rules

import (
	"maps"
	"slices"
	"strings"

	"github.com/usher-audiences/usher/rules/membership"
)

// Traits is the trait cache of one key: the latest value of each trait. Only messages of the log write it, and a
// missing trait is never fetched.
//
// It is sorted by name, and has each name once. Null values stay as tombstones, so that a late update cannot
// restore them. A Traits is immutable: merging makes a new one. The memory of a long one may be reused once a
// later step of its state has replaced it.
type Traits []trait

// trait is the current value of one trait. A trait that was set to null has a nil value.
type trait struct {
	name     string
	value    any
	position // of the message that set it
	setBy
	bytes int32 // the size of value; 0 until an update has measured it
	// hidden is the trusted value that this untrusted one overrides, if there is one.
	hidden *trait
	// page is the latest value from a page, if this is a server's value of a user's timezone. Its value is nil unless
	// it is a text that can be a zone.
	page *trait
}

// search returns the index of a trait, or its insertion point.
func (ts Traits) search(name string) (int, bool) {
	at, end := 0, len(ts)
	for at < end {
		middle := int(uint(at+end) / 2)
		if ts[middle].name < name {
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
func (ts Traits) mergeInto(
	out Traits, u *TraitUpdate, p position, by setBy, how traitRules,
) (Traits, []string, *membership.Rejection) {
	names := slices.AppendSeq(make([]string, 0, len(u.Traits)), maps.Keys(u.Traits))
	slices.Sort(names)

	rest := ts // the stored traits that come after all of out
	for _, name := range names {
		i, found := rest.search(name)
		out = append(out, rest[:i]...)
		rest = rest[i:]
		var stored *trait
		if found {
			stored = &rest[0]
			rest = rest[1:]
		}

		next := trait{name: strings.Clone(name), value: clonePlain(u.Traits[name]), position: p, setBy: by}
		keep := true
		if consent := how.consents.find(name); consent != nil {
			next, keep = consent.receive(stored, next, u)
		} else if found {
			winner := stored.updated(next)
			winner.page = how.pageValue(&winner, stored, &next)
			next = winner
		}
		if keep {
			out = append(out, next)
		}
	}
	out = append(out, rest...)

	out, evicted, fits := out.bound(by.public, TraitsMax)
	if !fits && out.size() > ts.sizeMax(u) {
		return nil, nil, traitsTooLarge()
	}
	return out, evicted, nil
}

// overriddenBy reports whether a value replaces the trait: the higher authority wins, and then the later value.
func (t *trait) overriddenBy(next *trait) bool {
	if t.authority() != next.authority() {
		return t.authority() < next.authority()
	}
	return !next.before(&t.position)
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

// The authority of a value's source, from the lowest to the highest.
const (
	pageAuthority  = iota // it was sent with a public write key
	guestAuthority        // a server set it for an id that a public key has merged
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
