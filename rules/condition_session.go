package rules

import (
	"cmp"
	"math"
	"slices"
	"strings"

	"github.com/usher-audiences/usher/rules/audience"
	"github.com/usher-audiences/usher/rules/membership"
)

// sessionProperty is a property that a session condition can name.
type sessionProperty uint8

const (
	sessionEvents sessionProperty = iota
	sessionPages
	sessionNumber
	sessionDuration
	sessionAge
	sessionIdle
	sessionIDProperty
	sessionEntry // the entry at sessionEntry + i is the i-th of entryPaths
)

// entryPath says where an event has a property of the session's entry: at the first of the paths that has a
// value.
type entryPath struct {
	property string
	paths    []string
	ofPage   []string // tried first for a page call
}

// entryPathCount is the length of entryPaths, for code that must not allocate them.
const entryPathCount = 8

func entryPaths() []entryPath {
	return (&[entryPathCount]entryPath{
		{"entry.page", []string{"context.page.path", "context.page.url"}, []string{"path", "url"}},
		{"entry.referrer", []string{"context.page.referrer"}, []string{"referrer"}},
		{"campaign.source", []string{"context.campaign.source"}, nil},
		{"campaign.medium", []string{"context.campaign.medium"}, nil},
		{"campaign.name", []string{"context.campaign.name"}, nil},
		{"campaign.term", []string{"context.campaign.term"}, nil},
		{"campaign.content", []string{"context.campaign.content"}, nil},
		{"device.type", []string{"context.device.type"}, nil},
	})[:]
}

func sessionPropertyOf(name string) (sessionProperty, bool) {
	plain := []string{"events", "pages", "number", "duration", "age", "idle", "id"}
	if i := slices.Index(plain, name); i >= 0 {
		return sessionProperty(i), true
	}
	i := slices.IndexFunc(entryPaths(), func(p entryPath) bool { return p.property == name })
	return sessionEntry + sessionProperty(i), i >= 0
}

// sessionLeaf compares a property of the open session. It has no state of its own: its deadlines for age and
// idle time are fixed offsets from the session's start and last activity.
type sessionLeaf struct {
	property sessionProperty
	compare  comparison
	points   []int64 // ascending values at which a numeric property flips the result
}

func (c *compiler) draftSession(d *draft, cond *audience.SessionProperty) {
	property, ok := sessionPropertyOf(cond.Path)
	if !ok {
		c.refuse(cond.Place, "a session has no property %q", cond.Path)
	}
	d.leaf, d.readsSession = newSessionLeaf(property, c.comparison(&cond.Comparison)), true
	if d.value != nil {
		d.value.perEvent = property <= sessionDuration
	}
}

func newSessionLeaf(property sessionProperty, compare comparison) *sessionLeaf {
	l := &sessionLeaf{property: property, compare: compare}
	if property > sessionIdle {
		return l
	}
	for i := range compare {
		p := &compare[i]
		for _, v := range append(slices.Clone(p.list), p.operand) {
			if v.kind == numberValue && math.Abs(v.number) < 1<<52 {
				l.points = append(l.points, int64(math.Ceil(v.number)), int64(math.Floor(v.number))+1)
			}
		}
	}
	slices.Sort(l.points)
	l.points = slices.DeleteFunc(slices.Compact(l.points), func(p int64) bool { return l.at(p-1) == l.at(p) })
	return l
}

// at returns the result for a value of a numeric property.
func (l *sessionLeaf) at(n int64) bool {
	v := value{kind: numberValue, number: float64(n)}
	return l.compare.holds(&v, 0)
}

func (l *sessionLeaf) scoped() bool { return true }

// comparison returns nil unless it compares a value that events sent: the other properties are always
// comparable.
func (l *sessionLeaf) comparison() comparison {
	if l.property <= sessionIdle {
		return nil
	}
	return l.compare
}

// evaluate is false for every operator, including exists, while no session is open.
func (l *sessionLeaf) evaluate(e *Evaluator, _ condIndex) (holds bool, next int64) {
	v := e.openSession()
	if v == nil {
		return false, membership.Never
	}
	next = membership.Never
	if from, ok := l.runsFrom(v); ok {
		next = nextPoint(l.points, from, e.now)
	}
	x := l.value(e, v)
	return l.compare.holds(&x, e.now), next
}

func (l *sessionLeaf) value(e *Evaluator, v *session) value {
	switch l.property {
	case sessionEvents:
		return valueOf(int64(v.events))
	case sessionPages:
		return valueOf(int64(v.pages))
	case sessionNumber:
		return valueOf(e.state.sessionCount())
	case sessionDuration:
		return valueOf(v.last - v.begin)
	case sessionAge:
		return valueOf(e.now - v.begin)
	case sessionIdle:
		return valueOf(e.now - v.last)
	case sessionIDProperty:
		if v.id == "" {
			return value{}
		}
		return valueOf(v.id)
	}
	for _, x := range v.entered {
		if x.property == int(l.property-sessionEntry) {
			return valueOf(x.text)
		}
	}
	return value{}
}

// runsFrom returns the instant from which age or idle time is measured, and false for other properties.
func (l *sessionLeaf) runsFrom(v *session) (int64, bool) {
	switch l.property {
	case sessionAge:
		return v.begin, true
	case sessionIdle:
		return v.last, true
	default:
		return 0, false
	}
}

// nextPoint returns the first from + point after now.
func nextPoint(points []int64, from, now int64) int64 {
	i, _ := slices.BinarySearch(points, now-from+1)
	if i == len(points) {
		return membership.Never
	}
	return from + points[i]
}

func (l *sessionLeaf) observed(e *Evaluator, _ condIndex) observation {
	v := e.openSession()
	if v == nil {
		return observation{}
	}
	x := l.value(e, v)
	switch l.property {
	case sessionDuration, sessionAge, sessionIdle:
		return observation{value: audience.Millis(int64(x.number)).String()}
	}
	return observation{value: x.plain()}
}

func (l *sessionLeaf) shortfall(e *Evaluator, c audience.Condition, observed any) string {
	v, of := e.openSession(), c.(*audience.SessionProperty)
	switch {
	case v == nil:
		return "no session is open"
	case of.IsDuration():
		return l.durationShortfall(e, v, of.Operators)
	}
	return shortOf(observed, of.Operators, 1)
}

// durationShortfall says how much longer a session must last, or be idle.
func (l *sessionLeaf) durationShortfall(e *Evaluator, v *session, ops []audience.Operator) string {
	x := l.value(e, v)
	for _, o := range ops {
		bound, ok := o.Operand.(audience.Millis)
		if ok && (o.Op == audience.OpGt || o.Op == audience.OpGte) && x.number < float64(bound) {
			return (bound - audience.Millis(x.number)).String() + " more"
		}
	}
	return ""
}

// yield gives durations in seconds, which is how the language reads a bare number.
func (l *sessionLeaf) yield(e *Evaluator, _ condIndex) valueResult {
	y := valueResult{next: membership.Never}
	open := e.openSession()
	if open == nil {
		return y
	}
	v := l.value(e, open)
	if l.property == sessionDuration || l.property == sessionAge || l.property == sessionIdle {
		v.number /= 1000
	}
	y.value = v.plain()
	return y
}

func (l *sessionLeaf) addLookbacks(w *lookbackWalk, c *condition, negated bool) {
	leavesAt := func(n int64) bool { return n > 1 && l.at(n) == negated }
	w.add(c, slices.ContainsFunc(l.points, leavesAt))
}

func (l *sessionLeaf) affectedBy(k *lingerCheck, _ condIndex, at int64, _ polarity) bool {
	if l.property == sessionNumber {
		return k.hasSession(distantPast)
	}
	return k.hasSession(k.sessionBefore(at))
}

// sessionIndex finds the session conditions that a change of the open session can flip.
type sessionIndex struct {
	all    []condIndex
	texts  []condIndex                    // of the id and of the entry
	steps  [sessionIdle + 1][]sessionStep // by point
	points [sessionIdle + 1][]int64       // the distinct points

	hasValue bool // a session property is the source of a value
}

// sessionStep is a condition and a value of its property at which its result flips.
type sessionStep struct {
	point int64
	cond  condIndex
}

func newSessionIndex(conds []condition) *sessionIndex {
	ix := &sessionIndex{}
	for i := range conds {
		l, ok := conds[i].leaf.(*sessionLeaf)
		if !ok {
			continue
		}
		ix.all = append(ix.all, condIndex(i))
		ix.hasValue = ix.hasValue || conds[i].value != nil
		if l.property >= sessionIDProperty {
			ix.texts = append(ix.texts, condIndex(i))
		}
		for _, p := range l.points {
			ix.steps[l.property] = append(ix.steps[l.property], sessionStep{p, condIndex(i)})
			ix.points[l.property] = append(ix.points[l.property], p)
		}
	}
	for p := range ix.steps {
		slices.SortFunc(ix.steps[p], func(a, b sessionStep) int { return cmp.Compare(a.point, b.point) })
		ix.points[p] = sortedSet(ix.points[p])
	}
	return ix
}

// between touches the conditions that flip as a property moves through the interval (from, to].
func (ix *sessionIndex) between(e *Evaluator, p sessionProperty, from, to int64) {
	steps := ix.steps[p]
	i, _ := slices.BinarySearchFunc(steps, from+1, func(s sessionStep, n int64) int { return cmp.Compare(s.point, n) })
	for ; i < len(steps) && steps[i].point <= to; i++ {
		e.touch(steps[i].cond)
	}
}

// deadline returns the next instant at which age or idle time reaches a point.
func (ix *sessionIndex) deadline(v *session, now int64) int64 {
	return min(nextPoint(ix.points[sessionAge], v.begin, now), nextPoint(ix.points[sessionIdle], v.last, now))
}

// pass touches the conditions that age or idle time flips at e.now.
func (ix *sessionIndex) pass(e *Evaluator) {
	if v := e.openSession(); v != nil {
		ix.between(e, sessionAge, e.now-v.begin-1, e.now-v.begin)
		ix.between(e, sessionIdle, e.now-v.last-1, e.now-v.last)
	}
}

// updateSessions adds the current event to the user's sessions, and reports whether it started the open one.
func (e *Evaluator) updateSessions(ev *Event, active bool) (began bool) {
	st, ix := e.state, e.set.sessionIndex
	active = active && !ev.Inactive()
	was, count := session{last: firstInstant}, st.sessionCount()
	if v := e.openSession(); v != nil {
		was = *v
	}
	if ev.UserID == "" {
		st.anonymousEvents = append(st.anonymousEvents, anonymousEvent{e.position.at, active, ev.Call == audience.Page})
		st.anonymousEvents = st.anonymousEvents[max(0, len(st.anonymousEvents)-anonymousEventsMax):]
	}
	if active {
		i, isNew := e.recordActivity(e.position.at)
		v := &st.sessions[i]
		began = isNew && i == len(st.sessions)-1
		e.updateEntry(v, ev)
		v.count(ev.Call == audience.Page)
		st.absorbPassive(v, e.idle)
	} else {
		st.addPassive(e.position.at, ev.Call == audience.Page, e.idle, e.now)
	}
	now := e.openSession()
	if now == nil {
		return false
	}
	began = began && was.last == firstInstant
	if now.begin != was.begin || was.last == firstInstant || st.sessionCount() != count {
		e.touchScoped()
		if began || was.last == firstInstant {
			e.markBegun()
		}
		return began
	}
	ix.between(e, sessionEvents, int64(was.events), int64(now.events))
	ix.between(e, sessionPages, int64(was.pages), int64(now.pages))
	ix.between(e, sessionDuration, was.last-was.begin, now.last-now.begin)
	ix.between(e, sessionIdle, e.now-now.last, e.now-was.last)
	if now.id != was.id || now.entryOf != was.entryOf || now.paged != was.paged {
		e.touchAll(ix.texts)
	}
	return began
}

// markBegun marks the audiences whose entry may wait for the next session.
func (e *Evaluator) markBegun() {
	for i := range e.state.members {
		rec := &e.state.members[i]
		awaitsEntry := rec.raw && !rec.member
		if rec.awaitsSlot || (awaitsEntry && e.set.decisions[rec.decision].waitsForSession()) {
			e.mark(rec.decision)
		}
	}
}

// updateEntry makes the current event the session's entry if it outranks the present one, and takes its
// session id if it is the latest event with one.
func (e *Evaluator) updateEntry(v *session, ev *Event) {
	of := newOccurrence(&e.position, 0).moment
	if ev.SessionID != "" && (v.id == "" || compareMoments(&of, &v.idOf) >= 0) {
		v.idOf = of
		if v.id != ev.SessionID {
			v.id = e.intern(ev.SessionID)
		}
	}
	_, paged := e.set.entry[0].text(e, ev.Call)
	if n := (entry{entryOf: of, paged: paged}); n.earlier(&v.entry) {
		for i := range e.set.entry {
			if text, ok := e.set.entry[i].text(e, ev.Call); ok {
				n.entered = append(n.entered, entryText{i, strings.Clone(text)})
			}
		}
		v.entry = n
	}
}

// entryNodes holds the compiled paths of an entryPath.
type entryNodes struct{ nodes, ofPage []*pathNode }

func newEntryNodes(paths *pathSet) []entryNodes {
	out := make([]entryNodes, len(entryPaths()))
	for i, p := range entryPaths() {
		for _, path := range p.paths {
			out[i].nodes = append(out[i].nodes, paths.add(path))
		}
		for _, path := range p.ofPage {
			out[i].ofPage = append(out[i].ofPage, paths.add(path))
		}
	}
	return out
}

// text returns the property's value in the current event.
func (n *entryNodes) text(e *Evaluator, call audience.CallType) (string, bool) {
	if call == audience.Page {
		if text, ok := firstText(e, n.ofPage); ok {
			return text, true
		}
	}
	return firstText(e, n.nodes)
}

func firstText(e *Evaluator, nodes []*pathNode) (string, bool) {
	for _, node := range nodes {
		if text, ok := e.eventValue(node.slot).asText(); ok {
			return text, true
		}
	}
	return "", false
}
