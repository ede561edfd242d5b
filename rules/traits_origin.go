package rules

import (
	"maps"
	"strings"
)

// A path has two spellings: one trait named "account.tier", or the member tier of the
// trait account. Merging keeps both, name by name, so that the result does not depend
// on the order of updates or identity merges. Reading resolves the conflict: a trait
// from a server, null included, owns its name and every path below it, and traits
// that came with a public key are ignored there.

// serverOwns reports whether a server has set the path or one above it.
func (ts Traits) serverOwns(path string) bool {
	for end := len(path); end >= 0; end = strings.LastIndexByte(path[:end], '.') {
		if i, ok := ts.search(path[:end]); ok && !ts[i].public {
			return true
		}
	}
	return false
}

// valueFor returns a trait as it counts for a path at or below its name, nil if it
// is missing or a server overrides it there.
func (ts Traits) valueFor(name, path string) any {
	i, ok := ts.search(name)
	if !ok || ts[i].public && ts.serverOwns(path) {
		return nil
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
			if above, ok := ts.search(name[:end]); ok && ts[above].public && out[name[:end]] != nil {
				out[name[:end]] = withoutPath(out[name[:end]], name[end+1:])
			}
		}
	}
	return out
}

// withoutPath returns a value without what it has at a path, in either spelling. It
// copies the objects that it changes.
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
