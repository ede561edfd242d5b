package rules

import (
	"slices"

	"github.com/usher-audiences/usher/rules/audience"
	"github.com/usher-audiences/usher/rules/membership"
)

// Selector names the events of one call type that a condition counts: a name, a prefix
// pattern, or "*".
type Selector struct {
	Call audience.CallType
	Name string
}

// Matches reports whether an event is among those selected.
func (s Selector) Matches(call audience.CallType, name string) bool {
	return s.Call == call && Names{s.Name}.Has(name)
}

// String returns the call type and the name, such as "track Order Completed".
func (s Selector) String() string { return audience.CallTypes()[s.Call] + " " + s.Name }

// Lookback describes a condition or value that counts events regardless of sessions.
type Lookback struct {
	ID     uint64 // equal for equivalent conditions
	Label  string
	Scope  string          // the entity whose events it counts; empty for users
	Span   audience.Millis // how far back it counts at most; [Everything] for a lifetime
	Events []Selector
	// AddsUp reports that it keeps a total instead of the individual events.
	AddsUp bool
	// Admits reports that missing events can put a user into the audience.
	// Only [RuleSet.LookbacksOf] sets it.
	Admits bool

	calendar *window // nil unless it counts a day, week or month
}

// CompleteAt returns the instant from which it counts no event before from, or [membership.Never] for a lifetime.
func (l *Lookback) CompleteAt(from int64) int64 {
	switch {
	case l.calendar != nil:
		return l.calendar.beginsFrom(from)
	case l.Span == Everything:
		return membership.Never
	}
	return from + int64(l.Span)
}

// Lookbacks returns every condition and value that counts events regardless of sessions.
func (rs *RuleSet) Lookbacks() []Lookback {
	var all []Lookback
	for i := range rs.conds {
		if c := &rs.conds[i]; c.spans.lookback > 0 {
			all = append(all, rs.lookback(c))
		}
	}
	return all
}

func (rs *RuleSet) lookback(c *condition) Lookback {
	l := Lookback{ID: c.id, Label: c.label, Scope: rs.scopeName(c.scope), Span: c.spans.lookback, Events: c.selectors(), AddsUp: c.sumsLifetime}
	if windowed, ok := c.leaf.(interface{ calendar() *window }); ok {
		l.calendar = windowed.calendar()
	}
	return l
}

func (c *condition) selectors() (all []Selector) {
	audience.Walk(c.source, func(part audience.Condition) {
		for _, m := range part.Events() {
			for _, s := range selectorsOf(m) {
				if !slices.Contains(all, s) {
					all = append(all, s)
				}
			}
		}
	})
	return all
}

func selectorsOf(m *audience.Match) []Selector {
	if len(m.Names) == 0 {
		return []Selector{{m.Call, "*"}}
	}
	all := make([]Selector, len(m.Names))
	for i, name := range m.Names {
		all[i] = Selector{m.Call, name}
	}
	return all
}

// LookbacksOf returns the lookbacks that decide an audience or an attribute, also through
// the audiences and attributes that it refers to, followed by those that it carries.
func (rs *RuleSet) LookbacksOf(key membership.AudienceKey) []Lookback {
	return rs.walkLookbacks(key).found
}

// SessionLookbackOf reports whether a definition reads the session's number, as far as [RuleSet.LookbacksOf] looks. The
// result has no events. It admits users if earlier sessions would keep them out, and no trait or older event can.
func (rs *RuleSet) SessionLookbackOf(key membership.AudienceKey) (Lookback, bool) {
	w := rs.walkLookbacks(key)
	if w.sessionNumber == nil {
		return Lookback{}, false
	}
	l := *w.sessionNumber
	l.Span, l.Admits = Everything, l.Admits && !w.excludesKnown
	return l, true
}

func (rs *RuleSet) walkLookbacks(key membership.AudienceKey) *lookbackWalk {
	w := &lookbackWalk{set: rs, seen: make(map[signedCondition]bool), inputs: make(map[signedAttribute]bool)}
	d, ok := rs.definition(key)
	if !ok {
		return w
	}
	if d.Attribute() == "" {
		w.node(&rs.decisions[rs.decisionByName[string(key)]].root, false)
	}
	for _, x := range rs.expressionsOf(d.Definition) {
		w.expression(x, risk{})
	}
	return w
}

type signedCondition struct {
	cond    condIndex
	negated bool
}

type signedAttribute struct {
	attribute *attribute
	risk      risk
}

// risk says which errors of a value can put a user into an audience.
type risk struct {
	lower, higher bool
	unknown       bool // assumed for an error whose direction is unknown
}

// ofInput returns the risk of a formula's input.
func (r risk) ofInput(t trend) risk {
	switch t {
	case falling:
		return risk{lower: r.higher, higher: r.lower, unknown: r.unknown}
	case anyTrend:
		return risk{lower: r.unknown, higher: r.unknown, unknown: r.unknown}
	}
	return r
}

// customerSpanMin is the shortest window in which the absence of an event tells new visitors from customers.
const customerSpanMin = 30 * dayMillis

type lookbackWalk struct {
	set    *RuleSet
	seen   map[signedCondition]bool
	inputs map[signedAttribute]bool
	found  []Lookback

	sessionNumber *Lookback // nil unless something reads it
	// excludesKnown is set by a condition that can keep earlier customers out, by a trait or an older event.
	excludesKnown bool
}

func (w *lookbackWalk) node(n *node, negated bool) {
	for i := range n.kids {
		w.node(&n.kids[i], negated != (n.kind == notNode))
	}
	if n.kind != leafNode || w.seen[signedCondition{n.cond, negated}] {
		return
	}
	w.seen[signedCondition{n.cond, negated}] = true
	c := &w.set.conds[n.cond]
	c.leaf.addLookbacks(w, c, negated)
}

// admitsEmpty reports whether a condition, or its negation, is true without any event.
func (c *condition) admitsEmpty(negated bool) bool { return c.emptyResult != negated }

// boundedAbove reports whether a value can fail the comparison by growing.
func (c comparison) boundedAbove() bool {
	return slices.ContainsFunc(c, func(p predicate) bool {
		return slices.Contains([]audience.Op{audience.OpEq, audience.OpIn, audience.OpBetween, audience.OpLt, audience.OpLte}, p.op)
	})
}

func (c comparison) hasOnly(ops ...audience.Op) bool {
	return !slices.ContainsFunc(c, func(p predicate) bool { return !slices.Contains(ops, p.op) })
}

// expression adds the sources of a value. Missing events lower each, except that a latest value is right or missing.
func (w *lookbackWalk) expression(x *expression, r risk) {
	if x.draft != nil {
		c := &w.set.conds[x.source]
		aggregate, ok := c.leaf.(interface{ isLatest() bool })
		isLatest := ok && aggregate.isLatest()
		w.add(c, r.lower && (r.unknown || !isLatest))
	}
	for _, a := range x.inputs {
		input := signedAttribute{a, r.ofInput(x.trends[a.name])}
		if !w.inputs[input] {
			w.inputs[input] = true
			w.expression(a.value, input.risk)
		}
	}
}

func (w *lookbackWalk) add(c *condition, admits bool) {
	if l, ok := c.leaf.(*sessionLeaf); ok && l.property == sessionNumber {
		if w.sessionNumber == nil {
			w.sessionNumber = new(w.set.lookback(c))
		}
		w.sessionNumber.Admits = w.sessionNumber.Admits || admits
	}
	if c.spans.lookback == 0 {
		return
	}
	w.excludesKnown = w.excludesKnown || (admits && c.spans.lookback >= customerSpanMin)
	i := slices.IndexFunc(w.found, func(l Lookback) bool { return l.ID == c.id })
	if i < 0 {
		i, w.found = len(w.found), append(w.found, w.set.lookback(c))
	}
	w.found[i].Admits = w.found[i].Admits || admits
}

// Origin describes the source of a new condition's state.
type Origin struct {
	ID uint64
	// Backfill is how much of the log it asks for; 0 if it inherits a total of all its events instead.
	Backfill audience.Millis
	// Inherits lists the previous conditions that retain enough events to cover it for their spans.
	Inherits []Inherited
}

// Inherited is a previous condition whose state a new one takes over.
type Inherited struct {
	ID   uint64
	Span audience.Millis
	// Narrower is set if it lacks some of the new condition's event names, and so covers only its own.
	Narrower bool
}

// Origins returns the origin of each lookback that is new when to follows from.
func Origins(from, to *RuleSet) []Origin {
	wants := planReplay(from, to)
	diff := &ruleDiff{from: from, to: to}
	diff.planMigrations()
	migrations := make(map[condIndex]migration, len(diff.migrations))
	for _, h := range diff.migrations {
		migrations[h.to] = h
	}
	var all []Origin
	for i := range to.conds {
		c, at := &to.conds[i], condIndex(i)
		if _, kept := from.condition(c.id); kept || c.spans.lookback == 0 {
			continue
		}
		o := Origin{ID: c.id}
		if h := migrations[at]; !h.total || h.addsNames {
			o.Backfill = wants.conds[at]
		}
		for _, old := range migrations[at].from {
			if before := &from.conds[old]; before.spans.lookback > 0 && before.stateful.retainsEnoughFor(c.leaf) {
				o.Inherits = append(o.Inherits, Inherited{before.id, before.spans.lookback, before.eventKey != c.eventKey})
			}
		}
		all = append(all, o)
	}
	return all
}
