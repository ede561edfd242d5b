package rules

import (
	"maps"
	"slices"
	"strings"

	"github.com/usher-audiences/usher/internal/base/dotpath"
)

// A path has two spellings: one trait named "account.tier", or the member tier of the
// trait account. Merging keeps both, name by name, so that the result does not depend
// on the order of updates or identity merges. Reading resolves the conflict: a trait
// from a server, null included, owns its name and every path below it, and traits
// of a lower authority are ignored there.

// ownedAbove reports whether a source of more than an authority has set the path or one above it.
func (ts Traits) ownedAbove(path string, authority int) bool {
	for end := len(path); end >= 0; end = strings.LastIndexByte(path[:end], '.') {
		if i, ok := ts.search(path[:end]); ok && ts[i].authority() > authority {
			return true
		}
	}
	return false
}

// valueFor returns a trait as it counts for a path at or below its name, nil if it
// is missing or a server overrides it there.
func (ts Traits) valueFor(name, path string) any {
	i, ok := ts.search(name)
	if !ok {
		return nil
	}
	if ts[i].authority() < serverAuthority && ts.ownedAbove(path, ts[i].authority()) {
		return nil
	}
	if ts[i].yieldsToPage() {
		return ts[i].page.value
	}
	return ts[i].value
}

// Map returns the traits in plain form, without the public values that a server
// overrides. The caller must not change the values.
func (ts Traits) Map() map[string]any {
	out := make(map[string]any, len(ts))
	for i := range ts {
		if v := ts.valueFor(ts[i].name, ts[i].name); v != nil {
			out[ts[i].name] = v
		}
	}
	for i := range ts {
		name := ts[i].name
		for end := strings.LastIndexByte(name, '.'); end >= 0 && !ts[i].public; end = strings.LastIndexByte(name[:end], '.') {
			if above, ok := ts.search(name[:end]); ok && ts[above].authority() < ts[i].authority() && out[name[:end]] != nil {
				out[name[:end]] = withoutPath(out[name[:end]], name[end+1:])
			}
		}
	}
	return out
}

// withoutPath returns a value without its member at a path, in either spelling. It copies the objects that it
// changes.
func withoutPath(x any, path string) any {
	object, ok := x.(map[string]any)
	if !ok {
		return x
	}
	object = maps.Clone(object)
	delete(object, path)
	if name, rest, nested := strings.Cut(path, "."); nested && object[name] != nil {
		object[name] = withoutPath(object[name], rest)
	}
	return object
}

// trusted returns the trait's value among those that trusted messages set, or nil.
func (t *trait) trusted() *trait {
	if t.untrusted {
		return t.hidden
	}
	return t
}

// updated returns the trait after another value was set. The result does not depend on the
// order of updates.
func (t *trait) updated(next trait) trait {
	winner, trusted := *t, t.trusted()
	if t.overriddenBy(&next) {
		winner = next
	}
	if !winner.untrusted {
		return winner
	}
	if !next.untrusted && (trusted == nil || trusted.overriddenBy(&next)) {
		trusted = &next
	}
	winner.hidden = nil
	if trusted != nil {
		hidden := *trusted
		winner.hidden = &hidden
	}
	return winner
}

// carried returns the traits that a carried field without from_pages reads.
func (ts Traits) carried(trustedOnly bool) Traits {
	out := make(Traits, 0, len(ts))
	for i := range ts {
		t := &ts[i]
		if t.public || t.hidden != nil || trustedOnly {
			t = t.trusted()
		}
		if t != nil {
			own := *t
			own.page = nil
			out = append(out, own)
		}
	}
	return out
}

// distrusted returns the traits as they are after a merge by a public key.
func (ts Traits) distrusted() Traits {
	ts = slices.Clone(ts)
	for i := range ts {
		ts[i].untrusted, ts[i].hidden = true, nil
	}
	return ts
}

// split returns the values that were set up to an instant, and the later ones.
func (ts Traits) split(at int64) (until, after Traits) {
	add := func(t trait) {
		if t.at <= at {
			until = append(until, t)
		} else {
			after = append(after, t)
		}
	}
	for _, t := range ts {
		var apart *trait // what belongs to the other side
		if t.hidden != nil && t.hidden.setUntil(at) != t.setUntil(at) {
			apart, t.hidden = t.hidden, nil
		}
		if t.page != nil && t.page.setUntil(at) != t.setUntil(at) {
			page := *t.page
			if apart != nil {
				page = page.updated(*apart)
			}
			apart, t.page = &page, nil
		}
		if apart != nil {
			add(*apart)
		}
		add(t)
	}
	return until, slices.Clip(after)
}

// setUntil reports whether a value was set up to an instant. The trait may be nil.
func (t *trait) setUntil(at int64) bool { return t != nil && t.at <= at }

// Lookup returns the value that conditions read at a path, and the latest one that a server set for this key.
// No holder of a public key can choose the second, not even through an identity merge. Either is nil if missing.
func (ts Traits) Lookup(path string) (current, fromServer any) {
	current, fromServer = ts.valueFor(path, path), ts.serverValue(path)
	name, rest, nested := strings.Cut(path, ".")
	if nested && current == nil {
		current = dotpath.Nested(ts.valueFor(name, path), rest)
	}
	if nested && fromServer == nil {
		fromServer = dotpath.Nested(ts.serverValue(name), rest)
	}
	return current, fromServer
}

// Trusted returns the value at a path as a carried field with trusted_only reads it, or nil.
func (ts Traits) Trusted(path string) any {
	value, _ := ts.carried(true).Lookup(path)
	return value
}

func (ts Traits) serverValue(name string) any {
	if i, ok := ts.search(name); ok {
		if t := ts[i].trusted(); t != nil && !t.public {
			return t.value
		}
	}
	return nil
}
