package audit

import (
	"maps"
	"slices"

	"github.com/usher-audiences/usher/rules/audience"
)

// A field with trusted_only, and an id that only servers can give, are rewritten as ordinary values whose matches have
// these paths in their where. No definition can spell them.
const (
	isTrusted = "..trusted"
	isServers = "..a server's"
	anyCall   = "..any call"
)

func isMarker(path string) bool { return path == isTrusted || path == isServers || path == anyCall }

func requires(m *audience.Match, path string) bool {
	return slices.ContainsFunc(m.Where, func(w audience.Comparison) bool { return w.Path == path })
}

func requiring(m audience.Match, path string) audience.Match {
	m.Where = append(slices.Clone(m.Where), audience.Comparison{Path: path})
	return m
}

// restrictedValue returns a value that reads only the events of a marker, isTrusted or isServers.
func restrictedValue(v *audience.Value, marker string) *audience.Value {
	restrict := func(m *audience.Match, since **audience.Match) {
		if *m = requiring(*m, marker); *since != nil {
			begins := requiring(**since, marker)
			*since = &begins
		}
	}
	out := *v
	switch of := v.Of.(type) {
	case *audience.Count:
		c := *of
		restrict(&c.Match, &c.Since)
		out.Of = &c
	case *audience.Aggregate:
		c := *of
		restrict(&c.Match, &c.Since)
		out.Of = &c
	case *audience.ContextProperty:
		out.Of = &audience.Aggregate{
			Kind: audience.Last, Property: "context." + of.Path, Match: requiring(requiring(audience.Match{}, marker), anyCall),
			Within: audience.Window{Lifetime: true}, Operators: of.Operators, IgnoreCase: of.IgnoreCase,
		}
	}
	return &out
}

func (e *entry) trusted() bool { return (!e.public || e.verified) && !e.untrustedMerge }

// carriedTrait is the trait at a path for a field without from_pages.
func (h *history) carriedTrait(path string, trustedOnly bool) any {
	read := history{list: slices.DeleteFunc(slices.Clone(h.list), func(e *entry) bool { return !e.trusted() && (e.public || trustedOnly) })}
	read.readTraits()
	maps.Copy(read.setBy, slices.DeleteFunc(read.list, func(e *entry) bool { return !e.trusted() }).setters())
	return read.trait(path)
}

// markUntrusted marks all entries of a history as brought by a public key's merge.
func (p *linkedHistory) markUntrusted() {
	one := func(e *entry) *entry {
		marked := *e
		marked.untrustedMerge = true
		return &marked
	}
	all := func(l list) (out list) {
		for _, e := range l {
			out = append(out, one(e))
		}
		return out
	}
	if p.entries = all(p.entries); p.late != nil {
		p.late = one(p.late)
	}
	for id, events := range p.backfilled {
		p.backfilled[id] = all(events)
	}
}
