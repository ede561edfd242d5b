package rules

import (
	"cmp"
	"slices"

	"github.com/usher-audiences/usher/rules/audience"
	"github.com/usher-audiences/usher/rules/membership"
)

// contextLeaf compares a value of the context of the latest event of the list. The state keeps
// the value of each path that some rule reads and that the latest event had,
// once for all conditions; a path that no rule read before is unknown until
// the next event.
type contextLeaf struct {
	path    string
	at      int // in RuleSet.context
	compare comparison
	dated   bool // compare is timed
}

func (c *compiler) draftContext(d *draft, cond *audience.ContextProperty) {
	compare := c.comparison(&cond.Comparison)
	d.leaf = &contextLeaf{path: cond.Path, compare: compare, dated: compare.timed()}
	c.readContext(cond.Path)
}

// readContext wants a path of the context, once, and keeps them sorted.
func (c *compiler) readContext(path string) {
	i, ok := slices.BinarySearchFunc(c.rs.context, path, func(p contextPath, path string) int { return cmp.Compare(p.path, path) })
	if !ok {
		c.rs.context = slices.Insert(c.rs.context, i, contextPath{path: path, node: c.rs.paths.add("context." + path)})
	}
}

func (l *contextLeaf) comparison() comparison { return l.compare }
func (l *contextLeaf) timed() bool            { return l.dated }

// holds is false for every operator before the first event.
func (l *contextLeaf) holds(e *Evaluator, c condIndex) bool {
	holds, _ := l.truth(e, c)
	return holds
}

func (l *contextLeaf) truth(e *Evaluator, c condIndex) (holds bool, next int64) {
	switch {
	case e.state.latest == (position{}):
		return false, membership.Never
	case l.dated:
		return e.timedTruth(c, l.compare, e.state.latest, func() value { return e.state.contextValue(l.at) })
	}
	v := e.state.contextValue(l.at)
	return l.compare.holds(&v, e.now), membership.Never
}

func (l *contextLeaf) observed(e *Evaluator, c condIndex) observation {
	v := e.state.contextValue(l.at)
	return e.observeTimed(c, l.compare, e.state.latest, v)
}

func (l *contextLeaf) shortfall(_ *Evaluator, c audience.Condition, observed any) string {
	return shortOfValue(observed, c.(*audience.ContextProperty).Operators)
}

// contextPath is one path of the context that conditions read.
type contextPath struct {
	path string
	node *pathNode
	valuePath
}

// contextRecord is a value that the context of the latest event of the list had.
type contextRecord struct {
	path  int // in RuleSet.context
	value any
}

func (s *State) contextValue(path int) value {
	for i := range s.context {
		if s.context[i].path == path {
			return valueOf(s.context[i].value)
		}
	}
	return value{}
}

// takeContext keeps what the event at hand says of every path that is read, if
// it is the latest of the key.
func (e *Evaluator) takeContext() {
	first := e.state.latest == (position{})
	if !first && e.position.before(&e.state.latest) {
		return
	}
	e.state.latest = e.position
	for i := range e.set.context {
		p := &e.set.context[i]
		before, after := e.state.contextValue(i), *e.eventValue(p.node.slot)
		if !first && before.equal(&after) {
			continue
		}
		e.state.setContext(i, clonePlain(after.plain()))
		if first {
			p.each(e.touch)
		} else {
			p.changed(e, &before, &after)
		}
	}
}

func (s *State) setContext(path int, x any) {
	i, ok := slices.BinarySearchFunc(s.context, path, func(r contextRecord, path int) int { return r.path - path })
	switch {
	case ok && x == nil:
		s.context = slices.Delete(s.context, i, i+1)
	case ok:
		s.context[i].value = x
	case x != nil:
		s.context = slices.Insert(s.context, i, contextRecord{path, x})
	}
}
