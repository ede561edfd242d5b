package rules

import (
	"slices"

	"github.com/usher-audiences/usher/rules/audience"
	"github.com/usher-audiences/usher/rules/membership"
)

// condition is one distinct leaf condition of a rule set, shared by all
// audiences that name it.
type condition struct {
	id        uint64 // hash of text; stable across rule sets
	text      string // canonical: equal texts mean the same
	label     string // for a person
	needs     string // for a person
	leaf      leaf
	feeds     feedingLeaf // leaf, if it is one
	eventKey  string      // for which events: see heir; empty if that is of no use to others
	signature uint64      // see kinship
	value     *valueUse   // set for a value source, which has no truth

	source     audience.Condition // as it was first written
	windowSpan audience.Millis    // for how long after an event: see windowSpan

	emptyResult bool         // its truth for a key of which nothing is known
	onDemand    bool         // its truth is found when it is asked for, and not recorded
	scoped      bool         // its truth depends on which visit is open
	multiFeed   bool         // one event can feed it as more than one thing
	trustedOnly bool         // it is a source of a field with trusted_only
	width       int          // how many values it keeps of each occurrence
	hasBits     bool         // it keeps occurrence.bits
	reads       []*typedRead // of its events

	// When its truth turns, targets are decided anew, and what it guards; of
	// guarded, which others guard, those one of whose guards is true (see
	// node.guards).
	targets, guards, guarded []decisionIndex
}

// leaf is the evaluation of one kind of condition.
type leaf interface {
	// truth decides at e.now. Next is a lower bound of the instants after it
	// at which time alone changes the truth, the end of the open visit aside.
	truth(e *Evaluator, c condIndex) (holds bool, next int64)
	// observed returns what is compared, for a person.
	observed(e *Evaluator, c condIndex) observation
	// shortfall says what it takes for a false condition to become true, given what is
	// observed, if that can be told in a few words.
	shortfall(e *Evaluator, c audience.Condition, observed any) string
}

// feedingLeaf is a leaf that remembers events.
type feedingLeaf interface {
	leaf
	// feed remembers the event at hand, if it matters, and forgets what cannot
	// matter any more. It reports whether the truth, or when it changes by time,
	// may be another now.
	feed(e *Evaluator, c condIndex, as marks) (touched bool)
	// join remembers an occurrence of another key, in the condition's i-th
	// record, and trim forgets what cannot matter any more.
	join(e *Evaluator, c condIndex, i int, o occurrence, values []any)
	trim(e *Evaluator, c condIndex, i int)
}

// onDemandLeaf is a leaf whose truth is not recorded: it depends on other
// decisions, on the clock, or on the key alone.
type onDemandLeaf interface {
	leaf
	holds(e *Evaluator, c condIndex) bool
	// timed reports whether it changes by time without a record to say when; a
	// decision over it keeps a wake.
	timed() bool
}

// scopedLeaf is a leaf that may depend on which visit is open.
type scopedLeaf interface {
	leaf
	scoped() bool
}

// observation is what a condition compares, for a person.
type observation struct {
	value   any
	inexact bool
}

// describe fills in what follows from the kind of condition. The evaluator is
// one of a key of which nothing is known.
func (c *condition) describe(e *Evaluator, i condIndex) {
	c.feeds, _ = c.leaf.(feedingLeaf)
	if _, plain := c.leaf.(*countLeaf); !plain && c.feeds != nil {
		c.hasBits = true
	}
	if l, ok := c.leaf.(onDemandLeaf); ok && c.value == nil {
		_, value := c.leaf.(valueLeaf)
		c.onDemand = !value || l.timed()
	}
	if l, ok := c.leaf.(scopedLeaf); ok {
		c.scoped = l.scoped()
	}
	if !c.onDemand && c.value == nil {
		c.emptyResult, _ = c.leaf.truth(e, i)
	}
}

// holds reports the truth of a condition at e.now. What was touched must have
// been settled.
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

// turns returns the truth of a condition and a lower bound of the instants
// after e.now at which time alone changes it.
func (e *Evaluator) turns(c condIndex) (holds bool, next int64) {
	cond := &e.set.conds[c]
	holds, next = cond.leaf.truth(e, c)
	if cond.scoped && holds != cond.emptyResult && (!e.explaining || !cond.outlastsSession()) {
		next = min(next, e.sessionEnd())
	}
	return holds, next
}

// outlastsSession reports whether the end of a visit changes nothing of a condition that is true.
// Decisions look at it again then all the same; a person is told when it really ends.
func (c *condition) outlastsSession() bool {
	l, is := c.leaf.(*sequenceLeaf)
	return is && l.lasts > 0
}

// touch has a condition's truth decided anew.
func (e *Evaluator) touch(c condIndex) {
	if !e.isTouched[c] {
		e.isTouched[c] = true
		e.touched = append(e.touched, c)
	}
}

// settle decides the truth of every condition that was touched, and marks
// what is to be decided anew for those that turned.
func (e *Evaluator) settle() {
	if e.set.values != nil {
		e.settleValues()
	}
	turned := e.touched[:0]
	for _, c := range e.touched {
		e.isTouched[c] = false
		if e.decideCondition(c) {
			turned = append(turned, c)
		}
	}
	for _, c := range turned {
		e.markDependents(c)
	}
	e.touched = e.touched[:0]
}

// decideCondition finds the truth of a condition, records it, and reports
// whether it turned.
func (e *Evaluator) decideCondition(c condIndex) (turned bool) {
	cond := &e.set.conds[c]
	if cond.onDemand {
		return true // nobody knows what it was
	}
	e.scheduling = !e.expiring
	holds, next := cond.leaf.truth(e, c)
	e.scheduling = false
	if _, indexed := cond.leaf.(*sessionLeaf); indexed {
		next = membership.Never // the index of all of them knows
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
	turned = rec.holds != holds
	rec.holds, rec.next = holds, next
	if rec.n == 0 && holds == cond.emptyResult && next == membership.Never && !rec.truncated {
		st.records = slices.Delete(st.records, i, i+1)
	}
	return turned
}

// insertRecord inserts the record of a condition that remembers nothing.
func (s *State) insertRecord(i int, c condIndex, holds bool) {
	from := uint32(len(s.references))
	if i < len(s.records) {
		from = s.records[i].from
	}
	s.records = slices.Insert(s.records, i, conditionRecord{cond: c, from: from, holds: holds, next: membership.Never})
}

// markDependents marks the decisions that depend on a condition whose truth is
// another.
func (e *Evaluator) markDependents(c condIndex) {
	cond := &e.set.conds[c]
	e.markAll(cond.targets)
	e.markAll(cond.guards)
	e.markGuarded(cond.guarded)
}
