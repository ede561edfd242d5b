package rules

import (
	"github.com/usher-audiences/usher/rules/audience"
	"github.com/usher-audiences/usher/rules/membership"
)

// Evaluator applies inputs to a [State], and decides its memberships. It holds only scratch memory, which all
// users of one partition share. It is not safe for concurrent use.
//
// For an ordinary event, the caller makes these calls:
//
//  1. [Evaluator.Begin] selects the user's state, and [Evaluator.At] sets the time.
//  2. [Evaluator.InitKey] queues the audiences that a new user may be in without any history.
//  3. [Evaluator.Count] gives the event to the conditions that match it, and so "touches" them.
//  4. [Evaluator.Evaluate] recomputes the touched conditions, and decides the audiences that use a changed one.
//
// Other inputs take the place of Count: Expire for a deadline, Update for traits, Replace for new definitions, and
// Forget for an erasure. Nothing is decided before Evaluate, so all inputs of one instant take effect together. A
// step may have several instants, each from At to Evaluate. [Evaluator.Rollback] undoes the whole step.
//
// For a widely shared condition, audiences without a true guard are skipped (see node.guards).
type Evaluator struct {
	// Heirless disables state migration, so that edited conditions start from the backfill alone. Only the
	// simulation sets it, to prove that migration matters.
	Heirless bool
	// WholeOnly is [Input.WholeOnly] for the current step.
	WholeOnly bool

	// The current step, from Begin on.
	set            *RuleSet
	state          *State
	key            membership.UserKey
	scope          scopeIndex      // of key
	idle           audience.Millis // the session timeout
	now            int64           // the current instant; it never decreases within a step
	saved          State           // the state as Begin found it
	undo           undoLog
	linksKnownFrom int64         // see SetLinksKnownFrom
	ledger         *ImportLedger // see SetLedger
	liveCopy       *liveCopy     // see FindImported
	unindexedMax   int           // fewOccurrences; tests override it

	expiring   bool // a deadline, not a message, causes this evaluation
	scheduling bool // a lower bound of the next change suffices: see nextChange

	// The current event, during Count.
	position position
	values   []*value // by slot; nil is missing, and all are nil between events
	cel      celVars

	uncomparable uncomparableCounts
	inexact      inexactResults
	explaining   bool // results are for an explanation: see outlastsSession

	sessionEnded bool // a session ended since the last evaluation
	// beforeCut holds the decisions as they were before [Evaluator.Cut] removed the key's history.
	beforeCut []membershipState

	// Caches, and buffers that are reused.
	period           cachedPeriod
	zones            audience.Zones // those that traits name
	missing          value
	occurrenceBuffer []occurrence     // see occurrencesOf
	interned         []string         // see Intern
	matched          []*matcher       // those that the current event satisfies
	tried            map[any]struct{} // of the event index
	fed              []fed            // the conditions of matched
	chains           chains           // of sequences
	groupScratch     groupScratch     // of per

	valueScratch valueScratch
	traitBuffers traitBuffers
	ignored      []string // see Ignored
	declined     []string // see Decline
	waits        waitTracker

	// The pending work, which Evaluate completes.
	touched   []condIndex         // conditions to recompute, each once
	isTouched []bool              // by condition: it is in touched
	queue     heap[decisionIndex] // decisions to make, each once, in evaluation order
	queued    []bool              // by decision: it is in queue
	changes   []Change            // of the last evaluation

	diff     *ruleDiff // between the last two rule sets that Replace saw
	replaced *ruleDiff // set while a rule change is evaluated
}

// NewEvaluator returns an evaluator.
func NewEvaluator() *Evaluator { return &Evaluator{unindexedMax: fewOccurrences} }

// Begin starts a step over one key's state. idle is the session timeout.
func (e *Evaluator) Begin(st *State, key membership.UserKey, rs *RuleSet, idle audience.Millis) {
	e.state = st
	e.key = key
	e.idle = idle
	e.use(rs)
	e.save() // for Rollback
	e.resetStep()
}

// At sets the time of the following inputs. It must not decrease.
func (e *Evaluator) At(now int64) { e.now, e.expiring = now, false }

// InitKey initializes a key at its first message, and does nothing for a later one. It queues the decisions that
// can be true without any history, such as "has not ordered": no event would touch their conditions.
func (e *Evaluator) InitKey() {
	if e.state.known {
		return
	}
	e.state.known = true
	e.markAll(e.set.first)
	if e.set.level.ReadsConstantAttributes() {
		for _, c := range e.set.constantDates {
			e.touch(c)
			e.markDependents(c) // it need not flip: an id that was merged has kept its record
		}
	}
}

// Count applies an event that was ingested at the evaluator's time, and has the sequence seq in its partition's
// log. If active is set, the event may start or extend a session. It reports whether the event started the open
// session.
//
// It counts every event that it is given. The caller drops duplicates: see [Evaluator.Deduplicate].
func (e *Evaluator) Count(ev *Event, seq uint64, partition int, active bool) (began bool) {
	ev = ev.under(e.set)
	e.position = e.positionOf(min(ev.Timestamp, e.now), seq, partition)
	e.loadEvent(ev)
	e.Deduplicate(ev, seq, partition) // records the id in the fresh state to which a late event is applied

	began = e.updateSessions(ev, active)
	if values := e.set.values; values != nil {
		e.touchAll(values.perEvent)
	}
	e.takeContext()

	e.matched = e.set.events.match(e, ev, e.position.at, e.matched[:0])
	e.feed()
	if e.set.measurements != nil {
		e.countGoals()
	}

	e.unloadEvent(ev)
	return began
}

// feed passes the current event to the conditions that match it, and touches those whose state changes.
func (e *Evaluator) feed() {
	e.gatherFed()
	if e.liveCopy != nil {
		e.feedCopy()
		return
	}
	for _, f := range e.fed {
		condition := e.set.conds[f.cond].stateful
		if condition.feed(e, f.cond, f.as) {
			e.touch(f.cond)
		}
	}
}

// Evaluate makes every pending decision, once and in dependency order, and returns the changed memberships in
// that order. The slice is valid until the next evaluation.
func (e *Evaluator) Evaluate() []Change {
	e.changes = e.changes[:0]
	e.settle()
	for len(e.queue) > 0 {
		d := e.next()
		if e.set.decisions[d].audience.Definition == nil {
			e.decideHeld(d)
		} else {
			e.decideAudience(d)
		}
	}
	return e.finish()
}
