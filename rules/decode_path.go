package rules

import "strings"

// pathNode is one segment of a path that some rule reads. The nodes below each of properties, context and
// traits form a trie, so that one pass over a message finds all values.
type pathNode struct {
	name   string
	wanted bool  // some rule reads the value at exactly this path
	slot   int32 // the value's slot if it is wanted, else -1
	// first and end bound the slots of this path and its descendants. Slots are assigned depth-first.
	first, end int32
	kids       []*pathNode
	byName     map[string]int // set when there are more kids than kidsScanMax
	lengths    uint64         // bit n is set if a wanted name has n bytes, modulo 64
	// flat is set on a root. It has a child for each dotted path, because a member may be named like the
	// whole path.
	flat *pathNode
	// path is set on a child of flat: the nested node that it overrides.
	path *pathNode
}

// kidsScanMax is the number of children up to which comparing one by one is
// faster than a map.
const kidsScanMax = 8

// pathSet holds every path that a rule set or session tracking reads from an event.
type pathSet struct {
	properties, context, traits pathNode
	sessionID, active           *pathNode
	slots                       int32 // their number, without the flat ones, which come last
	lookups                           // the values that come from models, which are in no trie
}

func newPathSet() *pathSet {
	ps := &pathSet{}
	ps.sessionID = ps.add("context.sessionId")
	ps.active = ps.add("context.active")
	return ps
}

// add registers a path as written in where. It is relative to properties unless it starts with "context." or
// "traits.".
func (ps *pathSet) add(path string) *pathNode {
	if id, column := ps.split(path); id != nil {
		return ps.addColumn(id, column)
	}
	node, rest := &ps.properties, path
	if after, ok := strings.CutPrefix(path, "context."); ok {
		node, rest = &ps.context, after
	} else if after, ok := strings.CutPrefix(path, "traits."); ok {
		node, rest = &ps.traits, after
	}
	top := node
	for name := range strings.SplitSeq(rest, ".") {
		node = node.add(name)
	}
	node.wanted = true
	if strings.Contains(rest, ".") {
		if top.flat == nil {
			top.flat = &pathNode{}
		}
		top.lengths |= 1 << (len(rest) % 64)
		flat := top.flat.add(rest)
		flat.wanted, flat.path = true, node
	}
	return node
}

func (n *pathNode) add(name string) *pathNode {
	if i := n.find(name); i >= 0 {
		return n.kids[i]
	}
	k := &pathNode{name: name}
	n.kids = append(n.kids, k)
	n.lengths |= 1 << (len(name) % 64)
	if n.byName != nil {
		n.byName[name] = len(n.kids) - 1
	} else if len(n.kids) > kidsScanMax {
		n.byName = make(map[string]int)
		for i, k := range n.kids {
			n.byName[k.name] = i
		}
	}
	return k
}

// find returns the index of the child of that name, -1 if there is none.
func (n *pathNode) find(name string) int {
	if n.byName != nil {
		if i, ok := n.byName[name]; ok {
			return i
		}
		return -1
	}
	for i, k := range n.kids {
		if k.name == name {
			return i
		}
	}
	return -1
}

// number gives every wanted node its slot, once all paths are added.
func (ps *pathSet) number() {
	tops := [...]*pathNode{&ps.properties, &ps.context, &ps.traits}
	for _, top := range tops {
		ps.slots = top.number(ps.slots)
	}
	for _, derived := range ps.derived {
		ps.slots = derived.number(ps.slots)
	}
	next := ps.slots
	for _, top := range tops {
		if top.flat != nil {
			next = top.flat.number(next)
		}
	}
}

func (n *pathNode) number(next int32) int32 {
	n.first, n.slot = next, -1
	if n.wanted {
		n.slot = next
		next++
	}
	for _, k := range n.kids {
		next = k.number(next)
	}
	n.end = next
	return next
}
