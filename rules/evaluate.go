package rules

import (
	"cmp"
	"slices"
	"strings"

	"github.com/usher-audiences/usher/rules/audience"
	"github.com/usher-audiences/usher/rules/membership"
)

// Evaluator holds the scratch memory of evaluation, which all users of one partition share. It is not safe
// for concurrent use.
//
// A step starts with [Evaluator.Begin]. For each instant, the caller then calls [Evaluator.At], the methods
// that apply inputs (Expire, Forget, Count, Merge, Replace), and [Evaluator.Evaluate]. Nothing is decided
// before Evaluate, so all inputs of one instant take effect together. [Evaluator.Restore] undoes the step.
//
// Evaluation has two rounds. Inputs touch conditions, whose results are recomputed. Then the audiences that
// use a changed condition are decided again. For a widely shared condition, audiences without a true guard
// are skipped (see node.guards).
type Evaluator struct {
	// Heirless disables state migration, so that edited conditions start from the backfill alone. Only the
	// simulation sets it, to prove that migration matters.
	Heirless bool
	// WholeOnly is [Input.WholeOnly] for the current step.
	WholeOnly bool

	set            *RuleSet
	state          *State
	key            membership.UserKey
	scope          scopeIndex // of key
	idle           audience.Millis
	now            int64
	saved          State // the state as Begin found it
	undo           undoLog
	linksKnownFrom int64         // see Owned
	ledger         *ImportLedger // see Imported
	liveCopy       *liveCopy     // see Recognize
	unindexedMax   int           // fewOccurrences; tests override it

	expiring   bool // a deadline, not a message, causes this evaluation
	scheduling bool // a lower bound of the next change suffices: see nextChange

	position position // of the current event
	values   []*value // the current event's, by slot; nil is missing
	cel      celVars  // the current event, for CEL

	uncomparable uncomparableCounts
	inexact      inexactResults
	explaining   bool // results are for an explanation: see outlastsSession

	sessionEnded bool // a session ended since the last evaluation
	// beforeCut holds the decisions as they were before [Evaluator.Cut] removed the key's history.
	beforeCut []membershipState

	period           cachedPeriod
	zones            audience.Zones // cache of the zones that traits name
	missing          value
	occurrenceBuffer []occurrence // see occurrencesOf
	interned         []string     // see Hold
	matched          []*matcher
	tried            map[any]struct{} // scratch of the event index
	fed              []fed
	chains           chains       // scratch of sequences
	groupScratch     groupScratch // scratch of per

	valueScratch valueScratch
	traitBuffers traitBuffers
	ignored      []string // see Ignored
	declined     []string // see Decline
	waits        waitTracker

	touched   []condIndex         // conditions to recompute
	isTouched []bool              // by condition
	queue     heap[decisionIndex] // decisions to make, in evaluation order
	queued    []bool              // by decision
	changes   []Change            // of the last evaluation

	diff     *ruleDiff // between the last two rule sets that Replace saw
	replaced *ruleDiff // set while a rule change is evaluated
}

// fed is a condition that the current event feeds, and the event's roles in it.
type fed struct {
	cond condIndex
	as   marks
}

// NewEvaluator returns an evaluator.
func NewEvaluator() *Evaluator { return &Evaluator{unindexedMax: fewOccurrences} }

// Begin starts a step over one key's state.
func (e *Evaluator) Begin(st *State, key membership.UserKey, rs *RuleSet, idle audience.Millis) {
	e.state, e.key, e.idle, e.linksKnownFrom = st, key, idle, firstInstant
	e.use(rs)
	e.ledger, e.liveCopy, e.WholeOnly = nil, nil, false
	e.save()
	e.traitBuffers.begin()
	e.ignored, e.declined = e.ignored[:0], e.declined[:0]
	e.sessionEnded, e.valueScratch.publicTouched = false, false
	e.waits.cause, e.waits.direct = OwnWait, false
	clear(e.waits.restoring)
	e.occurrenceBuffer = e.occurrenceBuffer[:0]
	e.beforeCut = e.beforeCut[:0]
	e.changes = e.changes[:0]
	e.inexact.conds = e.inexact.conds[:0]
}

// Restore undoes all changes to the state since [Evaluator.Begin].
func (e *Evaluator) Restore() {
	for _, d := range e.queue {
		e.queued[d] = false
	}
	clear(e.isTouched)
	clear(e.values)
	e.queue, e.touched = e.queue[:0], e.touched[:0]
	e.replaced, e.scheduling, e.traitBuffers.replaced = nil, false, nil
	summaries, edited := e.state.summaries, e.undo.edited
	e.saveOccurrences()
	e.state.copyRecords(&e.saved)
	e.state.copyOccurrences(&e.saved)
	if !edited { // otherwise each rejected message could force a rebuild
		e.state.summaries = summaries
	}
}

func (e *Evaluator) use(rs *RuleSet) {
	e.set, e.scope = rs, scopeIndex(rs.scopes.Index(e.key)+1)
	e.uncomparable.use(rs)
	e.inexact.use(rs)
	e.queued = atLeastLong(e.queued, len(rs.decisions))
	e.isTouched = atLeastLong(e.isTouched, len(rs.conds))
	e.values = atLeastLong(e.values, int(rs.paths.slots))
}

func atLeastLong[T any](s []T, n int) []T {
	if len(s) < n {
		s = append(s, make([]T, n-len(s))...)
	}
	return s
}

// Hold interns strings that the caller already retains, so that the state shares them instead of keeping
// copies.
func (e *Evaluator) Hold(ids ...string) { e.interned = append(e.interned[:0], ids...) }

// intern returns an equal string that does not keep a message's body alive: an interned one, or else a copy.
func (e *Evaluator) intern(text string) string {
	if i := slices.Index(e.interned, text); i >= 0 {
		return e.interned[i]
	}
	return strings.Clone(text)
}

// Owned sets the earliest time for which the key's identity links are known. No merge transfers earlier
// events, so a lifetime total must not absorb them.
func (e *Evaluator) Owned(from int64) { e.linksKnownFrom = from }

// At sets the time of the following inputs. It must not decrease.
func (e *Evaluator) At(now int64) { e.now, e.expiring = now, false }

// Deadline returns the next instant at which time alone may change something.
func (e *Evaluator) Deadline() int64 { return e.state.Deadline(e.set, e.idle, e.now) }

// sessionEnd returns when the open session ends, or Never if none is open.
func (e *Evaluator) sessionEnd() int64 {
	if v := e.openSession(); v != nil {
		return later(v.last, e.idle)
	}
	return membership.Never
}

// Expire fires the deadlines that are due. It reports whether a session ended.
func (e *Evaluator) Expire() (ended bool) {
	st := e.state
	e.expiring = true
	if n := len(st.sessions); n > 0 && later(st.sessions[n-1].last, e.idle) == e.now {
		e.sessionEnded = true
		e.touchScoped()
		e.markEnded()
	}
	for i := range st.records {
		if st.records[i].next <= e.now {
			e.touch(st.records[i].cond)
		}
	}
	e.set.sessionIndex.pass(e)
	for i := range st.members {
		if st.members[i].wake <= e.now {
			e.mark(st.members[i].decision)
		}
	}
	return e.sessionEnded
}

// markEnded queues the user's audiences that have on_session_end: exit.
func (e *Evaluator) markEnded() {
	for i := range e.state.members {
		if rec := &e.state.members[i]; rec.member && e.set.decisions[rec.decision].exitsWithSession() {
			e.mark(rec.decision)
		}
	}
}

// touchScoped touches the conditions that depend on the open session.
func (e *Evaluator) touchScoped() {
	for i := range e.state.records {
		if c := e.state.records[i].cond; e.set.conds[c].scoped {
			e.touch(c)
		}
	}
	e.touchAll(e.set.sessionIndex.all)
}

// Greet initializes a key at its first message. It queues the decisions that can be true without any history.
func (e *Evaluator) Greet() {
	if e.state.known {
		return
	}
	e.state.known = true
	e.markAll(e.set.first)
}

// Forget erases the key's state, except for its enrollments. No decision may be pending.
func (e *Evaluator) Forget() {
	e.saveOccurrences()
	e.ledger = nil
	*e.state = State{inTransit: e.state.inTransit, measurements: e.state.measurements}
	e.state.expireMeasurements(e.set)
}

// Count applies an event that was ingested at the evaluator's time. If active is set, the event may start or
// extend a session. It reports whether the event started the open session.
func (e *Evaluator) Count(ev *Event, seq uint64, partition int, active bool) (began bool) {
	ev = ev.under(e.set)
	e.position = position{at: min(ev.Timestamp, e.now), ingested: e.now, seq: seq, part: uint16(partition)}
	e.cel.reset(ev, e.position.at)
	for i := range ev.values {
		e.values[ev.values[i].slot] = &ev.values[i]
	}
	e.Deduplicate(ev, seq, partition) // for a late event, which is applied to a fresh state
	began = e.updateSessions(ev, active)
	if vs := e.set.values; vs != nil {
		e.touchAll(vs.perEvent)
	}
	e.takeContext()
	e.matched = e.set.events.match(e, ev, e.position.at, e.matched[:0])
	e.feed()
	if e.set.measurements != nil {
		e.countGoals()
	}
	for i := range ev.values {
		e.values[ev.values[i].slot] = nil
	}
	e.cel.reset(nil, 0)
	return began
}

// feed passes the current event to the conditions that match it.
func (e *Evaluator) feed() {
	e.gatherFed()
	if e.liveCopy != nil {
		e.feedCopy()
		return
	}
	for _, f := range e.fed {
		if e.set.conds[f.cond].stateful.feed(e, f.cond, f.as) {
			e.touch(f.cond)
		}
	}
}

// gatherFed lists the conditions that the current event feeds.
func (e *Evaluator) gatherFed() {
	e.fed = e.fed[:0]
	for _, m := range e.matched {
		for _, f := range m.feeds {
			if !e.set.conds[f.cond].multiFeed || !e.alsoAs(f) {
				e.fed = append(e.fed, f)
			}
		}
	}
	e.state.reserve(len(e.fed))
}

// alsoAs adds f's roles to the condition's entry in e.fed, and reports whether there was one.
func (e *Evaluator) alsoAs(f fed) bool {
	for i := range e.fed {
		if e.fed[i].cond == f.cond {
			e.fed[i].as |= f.as
			return true
		}
	}
	return false
}

func (e *Evaluator) eventValue(slot int32) *value {
	if v := e.values[slot]; v != nil {
		return v
	}
	return &e.missing
}

// Merge applies a trait update with event time at; seq and partition are as for [Evaluator.Count]. For each
// name the latest value wins, but a public value never overrides one that a server set.
func (e *Evaluator) Merge(update map[string]any, public bool, at int64, seq uint64, partition int) *membership.Rejection {
	return e.Update(&TraitUpdate{Traits: update, Public: public}, at, seq, partition)
}

// Update is [Evaluator.Merge] for a decoded update, which may say that its values did not just change.
func (e *Evaluator) Update(u *TraitUpdate, at int64, seq uint64, partition int) *membership.Rejection {
	by := setBy{public: u.Public, untrusted: u.Public}
	if u.Oversize != nil {
		by.untrusted = u.Public && !u.Oversize.verified
		u = e.withoutKnownAddresses(u)
	}
	return e.merge(u, by, at, seq, partition)
}

// Identify is [Evaluator.Merge] for the traits of an identify call, which may be verified.
func (e *Evaluator) Identify(ev *Event, at int64, seq uint64, partition int) *membership.Rejection {
	return e.merge(&TraitUpdate{Traits: ev.Traits, context: ev.context}, setBy{public: ev.Public, untrusted: !ev.trusted()}, at, seq, partition)
}

func (e *Evaluator) merge(u *TraitUpdate, by setBy, at int64, seq uint64, partition int) *membership.Rejection {
	if len(u.Traits) == 0 {
		return nil
	}
	before := e.state.Traits
	evicted, rejection := e.mergeTraits(u, position{at: at, ingested: e.now, seq: seq, part: uint16(partition)}, by)
	if rejection != nil {
		return rejection
	}
	applied := appliedUpdate{TraitUpdate: u, before: before, evicted: evicted, by: by, at: at}
	for name, sent := range u.Traits { // marks only; their order does not matter
		e.noteIgnored(name, sent, by.public)
		e.set.traits.changed(e, name, before, e.state.Traits)
		e.recordChanges(name, &applied)
	}
	for _, name := range evicted {
		e.set.traits.changed(e, name, before, e.state.Traits)
		e.recordChanges(name, &applied)
	}
	return nil
}

// mark puts a decision into the queue, once, unless it belongs to another scope.
func (e *Evaluator) mark(d decisionIndex) {
	if e.queued[d] || e.set.scopes != nil && e.set.decisions[d].scope != e.scope {
		return
	}
	e.queued[d] = true
	e.queue.push(d)
}

// next removes the first decision in evaluation order from the queue.
func (e *Evaluator) next() decisionIndex {
	first := e.queue.pop()
	e.queued[first] = false
	return first
}

// InputKind is the kind of an [Input].
type InputKind uint8

// The kinds of input.
const (
	// EventInput is a behavioural event of the key.
	EventInput InputKind = iota
	// TraitsInput merges traits. It is not activity.
	TraitsInput
	// TickInput only advances time: deadlines at or before At fire.
	TickInput
	// RulesInput activates another rule set for the key.
	RulesInput
	// TransferInput is a message of an identity merge, from another key.
	TransferInput
)

// Input is one log message for one key. At is its ingestion time in Unix milliseconds, and Seq its log
// sequence; a key receives its inputs in (At, Seq) order. Every deadline at or before At fires before the
// input is applied.
type Input struct {
	Kind InputKind
	At   int64
	Seq  uint64
	// Partition identifies the log that holds the message.
	Partition int
	Event     *Event       // EventInput
	Traits    *TraitUpdate // TraitsInput
	Rules     *RuleSet     // RulesInput
	// Backfill is the initial state of new conditions, or nil.
	Backfill *Backfill // RulesInput
	Transfer *Transfer // TransferInput
	// Follows marks an input that directly follows a message and shares its position: a transfer in a log
	// that stores none, or a change of evaluation version. The latter applies after all inputs that the key
	// has processed, even later ones.
	Follows bool
	// Order is the index of the next transition at that position.
	Order int
	// QuietBefore, in a change of evaluation version, is the first deadline that had an output under the earlier one.
	QuietBefore int64
	// WholeOnly marks a message from before evaluation 21, whose withdrawals are lost if it exceeds a size limit.
	WholeOnly bool
}

// TraitUpdate is the decoded body of a traits.<key> message.
type TraitUpdate struct {
	Key         membership.UserKey
	UserID      string
	AnonymousID string
	Timestamp   int64          // event time in Unix milliseconds; Never if it has none
	Traits      map[string]any // merged at the top level; nil deletes
	Public      bool           // see Event.Public
	Imported    bool           // the values were loaded in bulk, and did not just change
	Owner       string         // the user id that claims the key, if that is an owned entity
	Oversize    *Oversize      // set if only its withdrawals count: see [RuleSet.Withdrawals]

	initial      []any  // the names of single values that may not have just changed
	changedAfter int64  // the other values changed at an unknown time after this; 0 if they did at Timestamp
	context      string // the message from its context on, or ""
}

// heap is a binary min-heap.
type heap[T cmp.Ordered] []T

func (h *heap[T]) push(x T) {
	q := append(*h, x)
	for i := len(q) - 1; i > 0; {
		parent := (i - 1) / 2
		if q[parent] <= q[i] {
			break
		}
		q[parent], q[i] = q[i], q[parent]
		i = parent
	}
	*h = q
}

func (h *heap[T]) pop() T {
	q := *h
	first, last := q[0], len(q)-1
	q[0] = q[last]
	q = q[:last]
	for i := 0; ; {
		least := i
		for _, kid := range [2]int{2*i + 1, 2*i + 2} {
			if kid < last && q[kid] < q[least] {
				least = kid
			}
		}
		if least == i {
			break
		}
		q[i], q[least] = q[least], q[i]
		i = least
	}
	*h = q
	return first
}
