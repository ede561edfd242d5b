package rules

import (
	"fmt"
	"slices"
	"strings"

	"github.com/usher-audiences/usher/rules/audience"
	"github.com/usher-audiences/usher/rules/membership"
)

// condition is one distinct leaf condition of a rule set, shared by all audiences that use it.
type condition struct {
	id        uint64 // hash of text; stable across rule sets
	text      string // canonical form: equal texts mean the same
	label     string // shown in reasons and explanations
	needs     string // the comparison, as shown beside label
	leaf      leaf
	stateful  statefulLeaf // leaf, if it retains events; nil otherwise
	eventKey  string       // equal for conditions that may inherit each other's state; empty if none may
	family    string       // eventKey without event names, which parts has: see widens
	parts     []selection
	familyID  uint64    // signature without event names
	signature uint64    // see stateSignature
	value     *valueUse // set for a value source, which has no result

	source audience.Condition // as it was first written

	scope        scopeIndex
	emptyResult  bool         // the result for a user without any data
	onDemand     bool         // the result is computed when needed, and not recorded
	scoped       bool         // the result depends on which session is open
	multiFeed    bool         // one event can feed it in several roles
	trustedOnly  bool         // it is a source of a field with trusted_only, or an id that only servers set
	readsSession bool         // it reads a session property, so the sessionIndex has its deadlines
	readsClock   bool         // it reads the time of day
	width        int          // number of values stored per occurrence
	reads        []*typedRead // event properties that must have a certain type

	// Cached from stateful; zero for other conditions.
	stateFormat
	spans spans

	// When the result flips, the decisions in targets and guards are evaluated again. Those in
	// guarded are evaluated only if one of their own guards is true (see node.guards).
	targets, guards, guarded []decisionIndex
}

// leaf is the engine's side of one kind of condition. Each kind is in a file condition_KIND.go
// and is registered in [compiler.draft]. A kind that retains events is a [statefulLeaf].
type leaf interface {
	// evaluate returns the result at e.now, and a lower bound of the later instants at which time
	// alone changes it. The bound ignores the end of the open session.
	evaluate(e *Evaluator, c condIndex) (holds bool, next int64)
	// observed returns the compared value, for reasons and explanations.
	observed(e *Evaluator, c condIndex) observation
	// shortfall says in a few words how far a false condition is from being true, or returns "".
	shortfall(e *Evaluator, c audience.Condition, observed any) string
	// addLookbacks adds the stateful conditions on which the result depends to w.
	addLookbacks(w *lookbackWalk, c *condition, negated bool)
	// affectedBy reports whether the other history of an identity merge could have changed the
	// result at an instant or later. If so, a running linger ends.
	affectedBy(k *lingerCheck, c condIndex, at int64, p polarity) bool
}

// statefulLeaf is a leaf that retains events as occurrences. Snapshots, edits, identity merges,
// imports and retention work on any kind through these methods, and name no kind themselves.
// [draft.setStateful] makes the compiler check that a kind has them all. A kind that counts
// single events gets several of them by embedding [window].
type statefulLeaf interface {
	scopedLeaf
	zonedLeaf

	// format describes the stored state, and spans how long it matters. Both are called once.
	format() stateFormat
	spans() spans
	// from returns the earliest event time that counts at e.now.
	from(e *Evaluator) int64

	// feed retains the current event if it matters, and drops occurrences that no longer can. It
	// reports whether the result or its next deadline may have changed.
	feed(e *Evaluator, c condIndex, as marks) (touched bool)
	// join adds an occurrence from a merge, a backfill or a previous condition to the i-th record.
	join(e *Evaluator, c condIndex, i int, o occurrence, values []any)
	// trim enforces the i-th record's limits after a series of joins.
	trim(e *Evaluator, c condIndex, i int)

	// canInherit reports whether, after an edit, the state of an old condition with the same
	// family is usable, and whether that state is a total (see stateFormat.keepsTotal).
	canInherit(old leaf) (useful, total bool)
	// retainsEnoughFor reports whether the leaf retains as many events as a successor that
	// inherits from it can distinguish.
	retainsEnoughFor(successor leaf) bool

	// explain adds the retained events to an explanation.
	explain(e *Evaluator, c condIndex, source audience.Condition, x *membership.Explained)
}

// stateFormat describes how a [statefulLeaf] uses its occurrences.
type stateFormat struct {
	// hasBits is set if occurrence.bits is stored.
	hasBits bool
	// keepsTotal is set if the state covers events that it no longer lists. Such a state cannot be
	// deduplicated against other events, so an edit inherits it whole and skips the backfill.
	keepsTotal bool
	// sumsLifetime is set if that total is a sumRecord. The import ledger then tracks its events.
	sumsLifetime bool
	// hasSlices is set if occurrences beyond the limit are folded into slices: see state_slices.go.
	hasSlices bool
	// roomForImports is set if, besides, imported occurrences do not count against that limit.
	roomForImports bool
	// foldsBySession is set if the sessions can decide which occurrences are retained, so that the
	// state depends on events that the condition does not select.
	foldsBySession bool
	// partialEvents is set if only some of an event's occurrences may be retained. A merge then
	// passes every occurrence to join, instead of skipping the events that the record has.
	partialEvents bool
	// markBits selects the part of occurrence.bits that holds the marks with which the event was
	// fed. Imports compare it to recognize live copies.
	markBits uint64
	// valueNames names an occurrence's values, if equivalent conditions may order them differently.
	valueNames []string
	// variant separates conditions with one eventKey whose states are not interchangeable. It is
	// hashed into stateSignature, which transfers store, so it must not change.
	variant string
}

// spans says how long a [statefulLeaf] depends on an event or a session.
type spans struct {
	// lookback is how far back it counts at most: see [Lookback]. It is 0 if sessions bound it.
	lookback audience.Millis
	// window is the age beyond which an event cannot matter, so that a backfill need not read it. It is 0 if
	// there is none.
	window audience.Millis
	// openSession is set if no event before the start of the open session matters.
	openSession bool
	// retention is how long after an event a window can count it, and so keeps an anonymous
	// visitor from expiring. Session and lifetime windows add nothing.
	retention audience.Millis
	// session is how long after a session the result can depend on that session's bounds, in
	// milliseconds. It is 0 if only the latest sessions matter.
	session int64
	// outlastsSession is set if the end of a session never makes a true result false. Decisions
	// are still evaluated then, but explanations give the real end.
	outlastsSession bool
}

// onDemandLeaf is a leaf whose result can be computed without a record, because it depends only on other
// decisions, the clock, the user's key or a stored value.
type onDemandLeaf interface {
	leaf
	holds(e *Evaluator, c condIndex) bool
	// timed reports whether time alone can change the result. No condition record holds that deadline, so
	// each decision that uses the leaf stores a wake-up time.
	timed() bool
}

// scopedLeaf is a leaf that may depend on which session is open.
type scopedLeaf interface {
	leaf
	scoped() bool
}

// monotonicLeaf is a leaf whose result may flip only once as events are added.
type monotonicLeaf interface {
	monotonic() bool
}

// chainLeaf is a leaf that matches chains of events.
type chainLeaf interface {
	// wait returns how long after its last event a chain completes, in milliseconds.
	wait() int64
}

// zonedLeaf is a leaf that may depend on time zones. It is touched when a trait that names one
// of them changes.
type zonedLeaf interface {
	// zoneRules returns the zones; nil entries are ignored.
	zoneRules() []*zoneRule
}

// referenceLeaf is a leaf whose result is that of another decision.
type referenceLeaf interface {
	// link finds that decision, once the decisions before it are numbered. target then returns it.
	link(c *compiler, d *draft)
	target() decisionIndex
}

// waitingLeaf is a leaf that can delay an entry: see [WaitCause].
type waitingLeaf interface {
	// outlook returns the result, or outlookUnknown during a wait. wanted favors the entry.
	outlook(e *Evaluator, c condIndex, wanted bool) outlook
}

// backfilledLeaf is a leaf that retains no events, but has other state that a backfill can fill.
type backfilledLeaf interface {
	// needsBackfill reports whether the previous rule set lacks that state.
	needsBackfill(previous *RuleSet, c *condition) bool
	// assignBackfill maps the leaf's state under [Replay.Set] to that of the same leaf in the new
	// rule set. span is an index in [Replay.Spans].
	assignBackfill(r *Replay, span int, to leaf)
}

// valueSourceLeaf is a leaf that can be a value source: a condition compiled without its
// comparison. A source is stored, merged, inherited and backfilled like any condition, but has no
// result, and is computed on demand. Its feed must report every event that may change the value.
type valueSourceLeaf interface {
	leaf
	// yield returns the value at e.now. Its next may ignore the end of the open session.
	yield(e *Evaluator, c condIndex) valueResult
}

// valueResult is a value at one instant.
type valueResult struct {
	value   any   // plain; nil is missing
	inexact bool  // events were dropped at a limit
	next    int64 // lower bound of the next change by time alone, or Never
}

// observation is the value that a condition compares, as reasons and explanations show it.
type observation struct {
	value   any
	inexact bool
}

// draft is the registry of kinds: it compiles a leaf condition into d. If d.value is set, the
// condition is the source of a value.
func (c *compiler) draft(d *draft, cond audience.Condition) {
	switch cond := cond.(type) {
	case *audience.Count:
		c.draftCount(d, cond)
	case *audience.Aggregate:
		c.draftAggregate(d, cond)
	case *audience.Sequence:
		c.draftSequence(d, cond)
	case *audience.Trait:
		c.draftTrait(d, cond)
	case *audience.Changed:
		c.draftChanged(d, cond)
	case *audience.SessionProperty:
		c.draftSession(d, cond)
	case *audience.ContextProperty:
		c.draftContext(d, cond)
	case *audience.Membership:
		c.draftMembership(d, cond)
	case *audience.Held:
		c.draftHeld(d, cond)
	case *audience.TimeOfDay:
		c.draftTime(d, cond)
	case *audience.Bucket:
		c.draftBucket(d, cond)
	case *audience.User:
		c.draftUser(d, cond)
	case *audience.AttributeRef:
		c.draftAttribute(d, cond)
	case *audience.Formula:
		c.draftFormula(d, cond)
	case *audience.ModelRows:
		c.draftModelRows(d, cond)
	case *audience.Value:
		c.draftValue(d, cond)
	default:
		kind := strings.TrimPrefix(fmt.Sprintf("%T", cond), "*audience.")
		c.refuse(cond.At(), "a condition of kind %s cannot be evaluated by this version", kind)
		d.leaf = &heldLeaf{}
	}
}

// draftValue compiles the source of a value.
func (c *compiler) draftValue(d *draft, v *audience.Value) {
	d.value = &valueUse{def: v}
	c.draft(d, v.Of)
	if _, ok := d.leaf.(valueSourceLeaf); !ok {
		c.refuse(v.Place, "%s cannot be a value", v.Label())
	}
}

// setStateful sets the leaf of a condition that retains events. The leaf must be fully configured.
func (d *draft) setStateful(l statefulLeaf) {
	d.leaf = l
	d.stateful = l
	d.stateFormat = l.format()
	d.spans = l.spans()
}

// describe fills in the fields that follow from the leaf's optional interfaces. e must evaluate a user
// without any data.
func (c *condition) describe(e *Evaluator, i condIndex) {
	if l, ok := c.leaf.(onDemandLeaf); ok && c.value == nil {
		_, value := c.leaf.(valueLeaf)
		c.onDemand = !value || l.timed()
	}
	if l, ok := c.leaf.(scopedLeaf); ok {
		c.scoped = l.scoped()
	}
	if !c.onDemand && c.value == nil {
		c.emptyResult, _ = c.leaf.evaluate(e, i)
	}
}

// holds returns a condition's result at e.now. Touched conditions must have been settled.
func (e *Evaluator) holds(c condIndex) bool {
	cond := &e.set.conds[c]
	if cond.onDemand {
		return cond.leaf.(onDemandLeaf).holds(e, c)
	}
	if i, ok := e.state.search(c); ok {
		return e.state.records[i].holds
	}
	return cond.emptyResult
}

// turns returns a condition's result and a lower bound of the instants after e.now at which time alone
// changes it, including the end of the session.
func (e *Evaluator) turns(c condIndex) (holds bool, next int64) {
	cond := &e.set.conds[c]
	holds, next = cond.leaf.evaluate(e, c)
	if cond.scoped && holds != cond.emptyResult && (!e.explaining || !cond.spans.outlastsSession) {
		next = min(next, e.sessionEnd())
	}
	return holds, next
}

// touch queues a condition for the next settle, unless it belongs to another scope.
func (e *Evaluator) touch(c condIndex) {
	if !e.isTouched[c] && (e.set.scopes == nil || e.set.conds[c].scope == e.scope) {
		e.isTouched[c] = true
		e.touched = append(e.touched, c)
	}
}

// settle evaluates every touched condition, and marks the decisions that depend on those that flipped.
func (e *Evaluator) settle() {
	if e.set.values != nil {
		e.settleValues()
	}
	flipped := e.touched[:0]
	for _, c := range e.touched {
		e.isTouched[c] = false
		if e.decideCondition(c) {
			flipped = append(flipped, c)
		}
	}
	for _, c := range flipped {
		e.markDependents(c)
	}
	e.touched = e.touched[:0]
}

// decideCondition evaluates a condition, records its result, and reports whether it flipped.
func (e *Evaluator) decideCondition(c condIndex) (flipped bool) {
	cond := &e.set.conds[c]
	if cond.onDemand {
		return true // the previous result was not recorded
	}
	e.scheduling = !e.expiring
	holds, next := cond.leaf.evaluate(e, c)
	e.scheduling = false
	if cond.readsSession {
		next = membership.Never // the sessionIndex has the deadline
	}
	st := e.state
	i, ok := st.search(c)
	if !ok {
		if holds == cond.emptyResult && next == membership.Never {
			return false
		}
		st.insertRecord(i, c, cond.emptyResult)
	}
	rec := &st.records[i]
	flipped = rec.holds != holds
	rec.holds, rec.next = holds, next
	if holds == cond.emptyResult && next == membership.Never && st.retainsNothing(i) {
		st.records = slices.Delete(st.records, i, i+1)
	}
	return flipped
}

// retainsNothing reports whether the i-th record has no occurrences, slices or losses.
func (s *State) retainsNothing(i int) bool {
	return !s.hasEvents(&s.records[i]) && !s.records[i].truncated
}

// hasEvents reports whether a record has occurrences or a list of slices.
func (s *State) hasEvents(rec *conditionRecord) bool { return rec.n > 0 || s.slicesOf(rec.cond) != nil }

// insertRecord inserts a record without occurrences.
func (s *State) insertRecord(i int, c condIndex, holds bool) {
	from := uint32(len(s.references))
	if i < len(s.records) {
		from = s.records[i].from
	}
	s.records = slices.Insert(s.records, i, conditionRecord{cond: c, from: from, holds: holds, next: membership.Never})
}

// markDependents marks the decisions that depend on a condition whose result has flipped.
func (e *Evaluator) markDependents(c condIndex) {
	cond := &e.set.conds[c]
	e.markAll(cond.targets)
	e.markAll(cond.guards)
	e.markGuarded(cond.guarded)
}
