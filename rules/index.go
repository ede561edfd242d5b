package rules

import (
	"slices"

	"github.com/usher-audiences/usher/rules/audience"
)

// matcher is one distinct event filter, shared by all conditions that use it.
type matcher struct {
	call  audience.CallType
	names []string // empty: any name
	where []slotComparison
	cel   *celTest   // nil: none
	read  *typedRead // stands for every value that cel reads
	feeds []fed      // the conditions that use it
	reads []*typedRead
	goals []*measurement // the measurements that have it as their goal

	scope       scopeIndex
	trustedOnly bool // it selects only trusted events
	serverOnly  bool // it selects no public event, not even a verified one
}

// slotComparison compares the value at one path of an event.
type slotComparison struct {
	name    string // the path as written
	path    *pathNode
	compare comparison
	read    *typedRead // nil if every value can be compared
}

func (m *matcher) matches(e *Evaluator, now int64) bool {
	if m.scope != e.scope {
		return false
	}
	if m.trustedOnly && !e.cel.ev.trusted() {
		return false
	}
	if m.serverOnly && e.cel.ev.Public {
		return false
	}
	for i := range m.where {
		w := &m.where[i]
		if v := e.eventValue(w.path.slot); !w.compare.holds(v, now) {
			if w.read != nil && (w.read.date || v.kind != numberValue) && w.compare.uncomparable(v) {
				e.uncomparable.note(e.set, e.key, w.read)
			}
			return false
		}
	}
	if m.cel == nil {
		return true
	}
	holds, failed := m.cel.holds(&e.cel)
	if failed {
		e.uncomparable.note(e.set, e.key, m.read)
	}
	return holds
}

// eventIndex finds the matchers that an event could satisfy: by call and name, then by a property's required
// value, then by a numeric bound.
type eventIndex struct {
	named [audience.Alias + 1]map[string]*matcherList
	any   [audience.Alias + 1]*matcherList
	// begun holds the matchers of patterns ("Product *") by prefix, and lengths the distinct lengths of those
	// prefixes.
	begun   [audience.Alias + 1]map[string]*matcherList
	lengths [audience.Alias + 1][]int
}

// matcherList is the matchers of one call and name.
type matcherList struct {
	candidates // without an indexable equality
	keyed      []matchersByValue
}

// candidates holds matchers that an event may satisfy.
type candidates struct {
	plain   []*matcher // without an indexable bound
	bounded []matchersByBound
}

// matchersByValue indexes the matchers that require one of certain values at a path.
type matchersByValue struct {
	path *pathNode
	by   *valueIndex[*candidates]
}

// selects reports whether any matcher has the event's call and name.
func (ix *eventIndex) selects(ev *Event) bool {
	return ix.any[ev.Call] != nil || ix.named[ev.Call][ev.Name] != nil || slices.ContainsFunc(ix.lengths[ev.Call], func(n int) bool {
		return n <= len(ev.Name) && ix.begun[ev.Call][ev.Name[:n]] != nil
	})
}

func newEventIndex(matchers []*matcher) *eventIndex {
	ix := &eventIndex{}
	for _, m := range matchers {
		if len(m.names) == 0 {
			if ix.any[m.call] == nil {
				ix.any[m.call] = &matcherList{}
			}
			ix.any[m.call].add(m)
		}
		for _, name := range m.names {
			ix.list(m.call, name).add(m)
		}
	}
	for call := range ix.named {
		for _, list := range ix.named[call] {
			list.split()
		}
		for _, list := range ix.begun[call] {
			list.split()
		}
		if ix.any[call] != nil {
			ix.any[call].split()
		}
	}
	return ix
}

// list returns the matchers of a name or of a pattern.
func (ix *eventIndex) list(call audience.CallType, name string) *matcherList {
	lists := &ix.named[call]
	if prefix, pattern := audience.NamePrefix(name); pattern {
		name, lists = prefix, &ix.begun[call]
		if !slices.Contains(ix.lengths[call], len(prefix)) {
			ix.lengths[call] = append(ix.lengths[call], len(prefix))
		}
	}
	if *lists == nil {
		*lists = make(map[string]*matcherList)
	}
	if (*lists)[name] == nil {
		(*lists)[name] = &matcherList{}
	}
	return (*lists)[name]
}

func (c *candidates) add(m *matcher) { c.plain = append(c.plain, m) }

// split moves the matchers that require an equality into indexes by value. A matcher with several is indexed
// by the path that most matchers use, so that an event needs few lookups.
func (l *matcherList) split() {
	uses := make(map[*pathNode]int)
	for _, m := range l.plain {
		for i := range m.where {
			if len(m.where[i].compare.keys()) > 0 {
				uses[m.where[i].path]++
			}
		}
	}
	matchers := l.plain
	l.plain = nil
	all := []*candidates{&l.candidates}
	indexes := make(map[*pathNode]*valueIndex[*candidates])
	for _, m := range matchers {
		by := m.indexBy(uses)
		if by == nil {
			l.add(m)
			continue
		}
		if indexes[by.path] == nil {
			indexes[by.path] = &valueIndex[*candidates]{}
			l.keyed = append(l.keyed, matchersByValue{by.path, indexes[by.path]})
		}
		indexes[by.path].add(by.compare.keys(), func(c *candidates) *candidates {
			if c == nil {
				c = &candidates{}
				all = append(all, c)
			}
			c.add(m)
			return c
		})
	}
	for _, c := range all {
		c.splitByBounds()
	}
}

// indexBy chooses the equality by which the matcher is indexed, or nil if it has none.
func (m *matcher) indexBy(uses map[*pathNode]int) *slotComparison {
	var best *slotComparison
	for i := range m.where {
		w := &m.where[i]
		if len(w.compare.keys()) == 0 {
			continue
		}
		if best == nil || uses[w.path] > uses[best.path] {
			best = w
		}
	}
	return best
}

// match appends the matchers that the current event satisfies. One that selects it by both a name and a
// pattern may appear twice, which is harmless.
func (ix *eventIndex) match(e *Evaluator, ev *Event, now int64, out []*matcher) []*matcher {
	out = ix.any[ev.Call].match(e, now, out)
	if ix.named[ev.Call] != nil {
		out = ix.named[ev.Call][ev.Name].match(e, now, out)
	}
	for _, n := range ix.lengths[ev.Call] {
		if n <= len(ev.Name) {
			out = ix.begun[ev.Call][ev.Name[:n]].match(e, now, out)
		}
	}
	return out
}

func (l *matcherList) match(e *Evaluator, now int64, out []*matcher) []*matcher {
	if l == nil {
		return out
	}
	out = l.candidates.match(e, now, out)
	for i := range l.keyed {
		out = l.keyed[i].match(e, now, out)
	}
	return out
}

func (c *candidates) match(e *Evaluator, now int64, out []*matcher) []*matcher {
	for _, m := range c.plain {
		if m.matches(e, now) {
			out = append(out, m)
		}
	}
	for i := range c.bounded {
		out = c.bounded[i].match(e, now, out)
	}
	return out
}

// Names is a list of event names. A name that ends in an asterisk matches by prefix.
type Names []string

// Has reports whether name matches one of the names.
func (ns Names) Has(name string) bool {
	return slices.ContainsFunc(ns, func(pattern string) bool { return audience.NameCovers(pattern, name) })
}
