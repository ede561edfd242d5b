package rules

import (
	"cmp"
	"slices"

	"github.com/usher-audiences/usher/rules/audience"
	"github.com/usher-audiences/usher/rules/membership"
)

// contextLeaf compares a context value of the user's latest event, by event time. The state stores each path
// that some rule reads once, for all conditions. A path that no rule read before is unknown until the next
// event.
type contextLeaf struct {
	path    string
	at      int // index in RuleSet.context
	compare comparison
	dated   bool // compare depends on the time
}

func (c *compiler) draftContext(d *draft, cond *audience.ContextProperty) {
	if c.trustedOnly {
		c.draftTrustedContext(d, cond)
		return
	}
	compare := c.comparison(&cond.Comparison)
	lookups, _ := c.rs.lookupsOf(cond)
	name := c.inScope(cond.Path) + lookups
	d.leaf = &contextLeaf{path: name, compare: compare, dated: compare.timed()}
	c.readContext(name, cond.Path)
}

// readContext adds a path to the sorted RuleSet.context under a name, unless it is there.
func (c *compiler) readContext(name, path string) {
	i, ok := slices.BinarySearchFunc(c.rs.context, name, func(p contextPath, path string) int { return cmp.Compare(p.path, path) })
	if !ok {
		c.rs.context = slices.Insert(c.rs.context, i, contextPath{path: name, scope: c.scope, node: c.rs.paths.add("context." + path)})
	}
}

func (l *contextLeaf) comparison() comparison { return l.compare }
func (l *contextLeaf) timed() bool            { return l.dated }

// holds is false for every operator before the first event.
func (l *contextLeaf) holds(e *Evaluator, c condIndex) bool {
	holds, _ := l.evaluate(e, c)
	return holds
}

func (l *contextLeaf) evaluate(e *Evaluator, c condIndex) (holds bool, next int64) {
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
	return e.observe(c, l.compare, e.state.latest, v)
}

func (l *contextLeaf) shortfall(_ *Evaluator, c audience.Condition, observed any) string {
	return shortOfValue(observed, c.(*audience.ContextProperty).Operators)
}

func (l *contextLeaf) yield(e *Evaluator, c condIndex) valueResult {
	v := e.state.contextValue(l.at)
	return e.memoized(l, e.withZones([]any{v.plain()}, l.compare), func() valueResult {
		return e.timedRows(c, l.compare, e.state.latest, func() value { return v })
	})
}

func (l *contextLeaf) zoneRules() []*zoneRule { return l.compare.zoneRules() }

func (l *contextLeaf) addLookbacks(*lookbackWalk, *condition, bool) {}

func (l *contextLeaf) affectedBy(k *lingerCheck, _ condIndex, at int64, _ polarity) bool {
	return k.hasSession(k.sessionBefore(at))
}

func (l *contextLeaf) needsBackfill(previous *RuleSet, _ *condition) bool {
	return !slices.ContainsFunc(previous.context, func(p contextPath) bool { return p.path == l.path })
}

func (l *contextLeaf) assignBackfill(r *Replay, span int, to leaf) {
	r.context[l.at].widen(span, to.(*contextLeaf).at)
}

// indexContext connects each context condition with its path, once conditions are numbered.
func (rs *RuleSet) indexContext() {
	for i := range rs.conds {
		if l, ok := rs.conds[i].leaf.(*contextLeaf); ok {
			l.at, _ = slices.BinarySearchFunc(rs.context, l.path, func(p contextPath, path string) int { return cmp.Compare(p.path, path) })
			rs.context[l.at].add(condIndex(i), l)
		}
	}
}

// contextPath is one path of the context that conditions read.
type contextPath struct {
	path  string // with the prefix of its scope
	scope scopeIndex
	node  *pathNode
	valuePath
}

// contextRecord is one context value of the user's latest event.
type contextRecord struct {
	path  int // index in RuleSet.context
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

// takeContext stores the current event's context values, unless the user has a later event.
func (e *Evaluator) takeContext() {
	first := e.state.latest == (position{})
	if !first && e.position.before(&e.state.latest) {
		return
	}
	e.state.latest = e.position
	for i := range e.set.context {
		p := &e.set.context[i]
		if p.scope != e.scope {
			continue
		}
		before, after := e.state.contextValue(i), *e.eventValue(p.node.slot)
		if !first && before.equal(&after) {
			continue
		}
		e.state.setContext(i, clonePlain(after.plain()))
		if first {
			e.touchAll(p.all)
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

// trustedContext is the value at a path of the context, from the latest trusted event that has
// one. A server's event without a device must not hide the token that the app registered.
type trustedContext struct {
	*aggregateLeaf
	rows comparison
}

func (c *compiler) draftTrustedContext(d *draft, of *audience.ContextProperty) {
	last := &audience.Aggregate{Kind: audience.Last, Property: "context." + of.Path, Within: audience.Window{Lifetime: true}}
	l := &trustedContext{newAggregateLeaf(last, nil), c.comparison(&of.Comparison)}
	d.width, d.eventKey = 1, c.draftSource(l.aggregateLeaf, last)
	d.family, d.parts = d.eventKey, selectionsOf(&last.Match)
	d.setStateful(l)
	for call := audience.Track; call <= audience.Alias; call++ {
		d.feed(c.matcher(&audience.Match{Call: call}), counted)
	}
}

func (l *trustedContext) yield(e *Evaluator, c condIndex) valueResult {
	live := l.live(e, c)
	var from position
	if n := len(live.refs); n > 0 {
		m := e.state.moments[live.refs[n-1].moment()]
		from = position{at: m.at, seq: m.seq, part: m.part}
	}
	return e.timedRows(c, l.rows, from, func() value { return l.without(&live, 0) })
}

// spans has no lookback, because imported events do not change the context.
func (l *trustedContext) spans() spans { return spans{} }

func (l *trustedContext) keeper(c condIndex) Keeper {
	return Keeper{
		Who: "whose trusted events have that context", Why: contextWhy, Remedy: contextRemedy,
		keeps: func(s *State, _ int64) bool { return len(s.referencesTo(c)) > 0 },
	}
}

func (l *trustedContext) affectedBy(k *lingerCheck, c condIndex, at int64, _ polarity) bool {
	return k.hasActivity(c, k.sessionBefore(at))
}
