package rules

import (
	"cmp"
	"strings"

	"github.com/usher-audiences/usher/rules/audience"
	"github.com/usher-audiences/usher/rules/membership"
)

// Evaluator is the scratch memory of evaluation, shared by all sessions of
// one partition. It is not safe for concurrent use.
//
// A step of a session goes: [Evaluator.Begin]; then, for each instant at
// which something happens, [Evaluator.At], the methods that say what happens
// (Expire, Forget, Count, Merge, Replace), and [Evaluator.Evaluate]. Nothing is
// decided before Evaluate, so what happens at one instant is seen as a whole.
// [Evaluator.Restore] undoes the step.
//
// Deciding goes in two rounds: what happens touches conditions, whose truth is
// found anew; where that turned, the audiences that name them are decided anew.
// Of many that share a condition those are left out that cannot be true: none
// of their guards is (see node.guards).
type Evaluator struct {
	// Heirless has edited conditions begin with the log alone. Only the simulation sets it,
	// to see that it matters.
	Heirless bool

	set            *RuleSet
	state          *State
	key            membership.UserKey
	idle           audience.Millis
	now            int64
	saved          State // the state as Begin found it
	undo           undoLog
	linksKnownFrom int64         // see Owned
	ledger         *ImportLedger // see Imported
	liveCopy       *liveCopy     // see Recognize
	few            int           // fewOccurrences, another in a test

	expiring   bool // time alone causes the evaluation at this instant
	scheduling bool // a lower bound of the next change will do: see nextChange

	position position // of the event at hand
	values   []*value // by slot, of the event at hand; nil is missing
	cel      celVars  // the event at hand, for CEL

	uncomparable uncomparableCounts
	explaining   bool // a person is told: see outlasts

	sessionEnded bool // a visit ended since the last evaluation
	// beforeCut are the decisions of a key whose past was cut, as they were.
	beforeCut []memberRecord

	period           cachedPeriod
	zones            audience.Zones // that traits have named
	missing          value
	occurrenceBuffer []occurrence // see remembered
	interned         []string     // see Hold
	matched          []*matcher
	tried            map[any]struct{} // scratch of the event index
	fed              []fed
	truths           []bool       // scratch of aggregates
	partials         []float64    // scratch of aggregates
	chains           chains       // scratch of sequences
	groupScratch     groupScratch // scratch of per

	valueScratch valueScratch
	traitBuffers traitBuffers
	waits        waitTracker

	touched   []condIndex         // their truth is to be found anew
	isTouched []bool              // by condition
	queue     heap[decisionIndex] // to be decided anew, in the order of evaluation
	queued    []bool              // by decision
	changes   []Change            // of the last evaluation

	diff     *ruleDiff // between the last two rule sets that Replace saw
	replaced *ruleDiff // set while a rule change is evaluated
}

// fed is a condition that the event at hand feeds, and as what.
type fed struct {
	cond condIndex
	as   marks
}

// NewEvaluator returns an evaluator.
func NewEvaluator() *Evaluator { return &Evaluator{few: fewOccurrences} }

// Begin starts a step over one key's state.
func (e *Evaluator) Begin(st *State, key membership.UserKey, rs *RuleSet, idle audience.Millis) {
	e.use(rs)
	e.state, e.key, e.idle, e.linksKnownFrom = st, key, idle, firstInstant
	e.ledger, e.liveCopy = nil, nil
	e.save()
	e.traitBuffers.begin()
	e.sessionEnded, e.valueScratch.publicTouched = false, false
	e.waits.cause, e.waits.direct = OwnWait, false
	e.occurrenceBuffer = e.occurrenceBuffer[:0]
	e.beforeCut = e.beforeCut[:0]
	e.changes = e.changes[:0]
}

// Restore makes the state what Begin found.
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
	if !edited { // else rejected messages could have them rebuilt again and again
		e.state.summaries = summaries
	}
}

func (e *Evaluator) use(rs *RuleSet) {
	e.set = rs
	e.uncomparable.use(rs)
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

// Hold tells texts that the session holds, so that the state does not keep
// others that say the same.
func (e *Evaluator) Hold(ids ...string) { e.interned = append(e.interned[:0], ids...) }

// intern returns a copy of a text that does not keep a message's body alive: one
// that is held already, if it says the same.
func (e *Evaluator) intern(text string) string {
	for _, held := range e.interned {
		if held == text {
			return held
		}
	}
	return strings.Clone(text)
}

// Owned says from when on it is known whose the key was. What happened before is given to
// nobody, so no total may have it in it.
func (e *Evaluator) Owned(from int64) { e.linksKnownFrom = from }

// At sets the instant at which what follows happens. Instants never go back.
func (e *Evaluator) At(now int64) { e.now, e.expiring = now, false }

// Deadline returns the next instant at which time alone may change something.
func (e *Evaluator) Deadline() int64 { return e.state.Deadline(e.set, e.idle, e.now) }

// sessionEnd is when the open visit ends, Never if none is open.
func (e *Evaluator) sessionEnd() int64 {
	if v := e.openSession(); v != nil {
		return later(v.last, e.idle)
	}
	return membership.Never
}

// Expire lets what waits for this instant look at the clock. It reports
// whether a visit ended.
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

// markEnded marks the audiences that their members leave with the visit.
func (e *Evaluator) markEnded() {
	for i := range e.state.members {
		if rec := &e.state.members[i]; rec.member && e.set.decisions[rec.decision].exitsWithSession() {
			e.mark(rec.decision)
		}
	}
}

// touchScoped touches what depends on which visit is open.
func (e *Evaluator) touchScoped() {
	for i := range e.state.records {
		if c := e.state.records[i].cond; e.set.conds[c].scoped {
			e.touch(c)
		}
	}
	for _, c := range e.set.sessionIndex.all {
		e.touch(c)
	}
}

// Greet is the first message of a key: what may hold of a key of which nothing
// is known is decided.
func (e *Evaluator) Greet() {
	if e.state.known {
		return
	}
	e.state.known = true
	e.markAll(e.set.first)
}

// Forget makes the key one of which nothing is known but its enrollments. Nobody may
// be waiting for a decision.
func (e *Evaluator) Forget() {
	e.saveOccurrences()
	e.ledger = nil
	*e.state = State{inTransit: e.state.inTransit, measurements: e.state.measurements}
	e.state.expireMeasurements(e.set)
}

// Count takes an event in, which entered the log at the evaluator's instant.
// Active says whether it may begin or prolong a visit; it reports whether it
// began the one that is open.
func (e *Evaluator) Count(ev *Event, seq uint64, partition int, active bool) (began bool) {
	ev = ev.under(e.set)
	e.position = position{at: min(ev.Timestamp, e.now), ingested: e.now, seq: seq, part: uint16(partition)}
	e.cel.reset(ev)
	for i := range ev.values {
		e.values[ev.values[i].slot] = &ev.values[i]
	}
	e.Deduplicate(ev, seq, partition) // for a late event, whose state is a new one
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
	e.cel.reset(nil)
	return began
}

// feed feeds the event at hand to the conditions that look for it.
func (e *Evaluator) feed() {
	e.gatherFed()
	if e.liveCopy != nil {
		e.feedCopy()
		return
	}
	for _, f := range e.fed {
		if e.set.conds[f.cond].feeds.feed(e, f.cond, f.as) {
			e.touch(f.cond)
		}
	}
}

// gatherFed lists the conditions that the event at hand feeds.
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

// alsoAs adds to what an event that feeds a condition already feeds it as.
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

// Merge merges an update into the traits, which was so at an instant and entered
// the log as [Evaluator.Count] says of events: of each name what was set last
// counts. What is public counts only where nothing else was ever set.
func (e *Evaluator) Merge(update map[string]any, public bool, at int64, seq uint64, partition int) *membership.Rejection {
	return e.merge(update, setBy{public: public, untrusted: public}, at, seq, partition)
}

// Identify is [Evaluator.Merge] for the traits of an identify call, which may be verified.
func (e *Evaluator) Identify(ev *Event, at int64, seq uint64, partition int) *membership.Rejection {
	return e.merge(ev.Traits, setBy{public: ev.Public, untrusted: !ev.trusted()}, at, seq, partition)
}

func (e *Evaluator) merge(update map[string]any, by setBy, at int64, seq uint64, partition int) *membership.Rejection {
	if len(update) == 0 {
		return nil
	}
	before := e.state.Traits
	evicted, rejection := e.mergeTraits(update, position{at: at, ingested: e.now, seq: seq, part: uint16(partition)}, by)
	if rejection != nil {
		return rejection
	}
	for name := range update { // marks only; their order does not matter
		e.set.traits.changed(e, name, before, e.state.Traits)
	}
	for _, name := range evicted {
		e.set.traits.changed(e, name, before, e.state.Traits)
	}
	return nil
}

// mark puts a decision into the queue, once.
func (e *Evaluator) mark(d decisionIndex) {
	if e.queued[d] {
		return
	}
	e.queued[d] = true
	e.queue.push(d)
}

// next takes the first decision in the order of evaluation from the queue.
func (e *Evaluator) next() decisionIndex {
	first := e.queue.pop()
	e.queued[first] = false
	return first
}

// InputKind says what an [Input] is.
type InputKind uint8

// The kinds of input.
const (
	// EventInput is a behavioural event of the key.
	EventInput InputKind = iota
	// TraitsInput merges traits. It is not activity.
	TraitsInput
	// TickInput only lets time pass: deadlines at or before At fire.
	TickInput
	// RulesInput puts another rule set in force for the key.
	RulesInput
	// TransferInput is what another key gives this one when somebody signs in.
	TransferInput
)

// Input is one log message as one key sees it. At is log time in Unix
// milliseconds and Seq the message's sequence; inputs reach a key in the
// order of (At, Seq). Before an input is applied, every deadline of the key
// at or before At fires.
type Input struct {
	Kind InputKind
	At   int64
	Seq  uint64
	// Partition is the one in whose log the message stands.
	Partition int
	Event     *Event       // EventInput
	Traits    *TraitUpdate // TraitsInput
	Rules     *RuleSet     // RulesInput
	// Backfill is what the new conditions begin with; nil for nothing.
	Backfill *Backfill // RulesInput
	Transfer *Transfer // TransferInput
	// Follows is set for what comes right after a message, at the same place: a
	// transfer in a log that holds none, and another evaluation. The latter comes
	// after all that the key was stepped by, also if that is later.
	Follows bool
	// Order is that of the next transition at that place.
	Order int
}

// TraitUpdate is the decoded body of a traits.<key> message.
type TraitUpdate struct {
	Key         membership.UserKey
	UserID      string
	AnonymousID string
	Timestamp   int64          // when it was so, Unix milliseconds; Never if it does not say
	Traits      map[string]any // merged at the top level; nil deletes
	Public      bool           // as an event's
	Imported    bool           // the values were loaded in bulk, and did not just change
}

// heap gives out the smallest first.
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
