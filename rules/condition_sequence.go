package rules

import (
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/usher-audiences/usher/rules/audience"
	"github.com/usher-audiences/usher/rules/membership"
)

// sequenceLeaf is true once a sequence of events has completed.
//
// It retains, ordered by event time, the events that can be a step and those that break its absence. One pass
// over them finds an assignment of events to steps (see [chains]), so events may arrive in any order and
// nothing has to be retracted. Beyond fewOccurrences a [sequenceIndex] gives the same results without that
// pass.
//
// At its limit of events it folds the old ones: for each prefix of the steps it keeps only the newest event
// that ends one, and marks it. It does not fold earlier, because a merge or an import can bring events of any
// age.
type sequenceLeaf struct {
	session   bool  // all steps must lie in one session
	last      int64 // the longest time from the first step to the last; 0 is any
	lifetime  bool  // neither session nor last bounds it
	lasts     int64 // how long it holds after completion; 0 leaves that to its window
	steps     []sequenceStep
	absence   *sequenceStep // the last step, if that is an absence; not in steps
	paths     []*pathNode   // the values that are retained of each event
	names     []string      // the paths as text, in the order in which they were written
	keep      int           // limit of occurrences: OccurrencesMax, less in tests
	foldAbove int           // folding starts above this many; less in tests
	plan      sequencePlan
}

// sequenceStep is a compiled step. Its own filters are in the matcher that feeds it.
type sequenceStep struct {
	refs   []earlierValue
	within int64 // time limit since the previous step; 0 is none
	after  int64 // for an absence: the time after the previous step at which it completes
}

// earlierValue compares a value of the event with values of earlier steps. All are given by their index in
// sequenceLeaf.paths.
type earlierValue struct {
	own int
	referring
	earlier []stepValue // parallel to refs
}

// stepValue identifies a value of an earlier step.
type stepValue struct{ step, path int }

// The low stepBits of occurrence.bits say which steps the event matches, including an absence. In the next
// stepBits, bit j says that a folded prefix ends at the event, with step j.
const (
	stepBits    = 16
	stepsMarked = 1<<stepBits - 1
)

// foldEnd marks the newest event of a fold. A late event that precedes it makes the result inexact.
const foldEnd = 1 << (2 * stepBits)

func (l *sequenceLeaf) scoped() bool { return !l.lifetime }

func (l *sequenceLeaf) refers() bool { return len(l.paths) > 0 }

// wait returns how long after its last step a chain completes.
func (l *sequenceLeaf) wait() int64 {
	if l.absence == nil {
		return 0
	}
	return l.absence.after
}

// floor returns the earliest event time that may matter now or later.
func (l *sequenceLeaf) floor(e *Evaluator) int64 {
	if l.lifetime {
		return firstInstant
	}
	from := e.state.retentionHorizon(e.idle, e.now)
	switch {
	case l.lasts > 0 && l.session:
		from, _ = e.state.sessionBegin(min(from, e.horizon(l.wait()+l.lasts)), e.idle)
	case l.lasts > 0:
		from = min(from, e.now-l.lasts)
	case !l.session:
		from = e.state.finalSessionEnd(e.idle, e.now)
	}
	if from == firstInstant {
		return from
	}
	return from - l.last
}

func (l *sequenceLeaf) feed(e *Evaluator, c condIndex, as marks) (touched bool) {
	i, at, ok := e.findSlot(c, l.floor(e))
	if !ok {
		return true // findSlot may have dropped occurrences
	}
	var values []any
	for _, path := range l.paths {
		values = append(values, clonePlain(e.eventValue(path.slot).plain()))
	}
	newest := at == int(e.state.records[i].n)
	noteFolded(e, i, at)
	e.put(i, at, newOccurrence(&e.position, uint64(as)), values...)
	if e.position.part == importPartition { // the events after it are still to come
		l.trimBefore(e, c, i, e.position.at)
	} else {
		l.trim(e, c, i)
	}
	// The newest event cannot change the result unless it is the last step or breaks the absence.
	return !newest || as>>(len(l.steps)-1) != 0
}

func (l *sequenceLeaf) join(e *Evaluator, _ condIndex, i int, o occurrence, values []any) {
	at, _ := e.state.upTo(e.state.referencesOf(i), &o.moment)
	noteFolded(e, i, at)
	if o.bits&foldEnd != 0 { // the record's own events may fall into the other's fold
		e.state.records[i].truncated = true
	}
	e.put(i, at, o, values...)
}

// noteFolded marks the i-th record as inexact if index at lies in its folded part.
func noteFolded(e *Evaluator, i, at int) {
	rec := &e.state.records[i]
	bits := e.state.bitsOf(rec.cond)
	const foldedMax = 2 * audience.StepsMax // more than a fold leaves
	for ; at < min(len(bits), foldedMax); at++ {
		rec.truncated = rec.truncated || bits[at]&foldEnd != 0
	}
}

func (l *sequenceLeaf) trim(e *Evaluator, c condIndex, i int) { l.trimBefore(e, c, i, e.now) }

// trimBefore is trim that folds nothing at or after an instant.
func (l *sequenceLeaf) trimBefore(e *Evaluator, c condIndex, i int, before int64) {
	if int(e.state.records[i].n) <= l.foldAbove {
		return
	}
	// Only the newest chain stays, so it must be complete.
	l.fold(e, c, i, min(before, e.state.mergeHorizon(e.idle, e.now), e.now-l.wait()))
	if int(e.state.records[i].n) > l.keep {
		l.shed(e, c, i)
	}
}

func (l *sequenceLeaf) evaluate(e *Evaluator, c condIndex) (holds bool, next int64) {
	i, ok := e.state.search(c)
	if !ok || e.state.records[i].n == 0 {
		return false, membership.Never
	}
	done, complete, pending := l.completion(e, c, i)
	if !complete || !l.stands(e, &done) {
		return false, pending
	}
	if l.lasts > 0 {
		return true, done.completed(l) + l.lasts
	}
	return true, membership.Never
}

// completion returns the newest complete chain of the i-th record, if any, and when the next pending absence
// completes.
func (l *sequenceLeaf) completion(e *Evaluator, c condIndex, i int) (done chain, ok bool, pending int64) {
	if ix := l.indexOf(e, i); ix != nil {
		return ix.completion(e)
	}
	l.findChains(e, c)
	newest, pending := e.chains.completion(l, e.now)
	if newest == nil {
		return chain{}, false, pending
	}
	return *newest, true, pending
}

// findChains fills e.chains from the condition's occurrences.
func (l *sequenceLeaf) findChains(e *Evaluator, c condIndex) {
	var occs []occurrence
	if i, ok := e.state.search(c); ok {
		occs = e.occurrencesOf(i)
	}
	e.chains.run(e, l, occs, e.state.valuesOf(c))
}

// stands reports whether a complete chain still satisfies the sequence.
func (l *sequenceLeaf) stands(e *Evaluator, done *chain) bool {
	at := done.completed(l)
	switch {
	case l.lasts > 0:
		return e.now < at+l.lasts
	case l.lifetime:
		return true
	case l.session:
		v := e.openSession()
		return v != nil && done.prev >= v.begin
	default:
		return at >= e.state.lastEnd(e.idle, e.now)
	}
}

// inScope reports whether a chain of all steps lies within the sequence's
// bounds.
func (l *sequenceLeaf) inScope(e *Evaluator, ch *chain) bool {
	if l.last > 0 && ch.completed(l)-ch.first >= l.last {
		return false
	}
	if !l.session {
		return true
	}
	begin, ok := e.state.sessionBegin(ch.prev, e.idle)
	return ok && ch.first >= begin
}

// observed returns the number of completed steps.
func (l *sequenceLeaf) observed(e *Evaluator, c condIndex) observation {
	i, ok := e.state.search(c)
	if !ok {
		return observation{value: 0}
	}
	if e.state.records[i].n == 0 {
		return observation{value: 0, inexact: e.state.records[i].truncated}
	}
	all := len(l.steps)
	if l.absence != nil {
		all++
	}
	if holds, _ := l.evaluate(e, c); holds {
		return observation{value: all, inexact: e.state.records[i].truncated}
	}
	if ix := l.indexOf(e, i); ix != nil {
		return observation{value: ix.furthest(e), inexact: e.state.records[i].truncated}
	}
	furthest, _ := e.chains.furthest(e, l)
	return observation{value: furthest.steps, inexact: e.state.records[i].truncated}
}

// shortfall is empty because explain reports each step.
func (l *sequenceLeaf) shortfall(*Evaluator, audience.Condition, any) string { return "" }

// fold reduces the events before an instant that no late event reaches to the newest one that ends each
// prefix of the sequence. If steps refer to earlier ones, it keeps the end of the newest complete chain.
// Events that a later one may still continue also stay.
func (l *sequenceLeaf) fold(e *Evaluator, c condIndex, i int, before int64) {
	continued := before - l.last
	if l.session && l.last == 0 {
		continued, _ = e.state.sessionBegin(before, e.idle)
	}
	n, folded := e.state.before(e.state.referencesOf(i), before), e.state.before(e.state.referencesOf(i), continued)
	// The pass reads n events, so it must free a fair share of them.
	if folded <= max(len(l.steps)+2, n/8) {
		return
	}
	if l.refers() && (l.lifetime || l.absence != nil) {
		return
	}
	old := make([]occurrence, n)
	for at, r := range e.state.referencesOf(i)[:n] {
		old[at] = occurrence{moment: e.state.moments[r.moment()], bits: e.state.bitsOf(c)[at]}
	}
	width := len(l.paths)
	values := slices.Clone(e.state.valuesOf(c)[:n*width])
	e.chains.run(e, l, old, values)
	kept := e.chains.ends(l, old)
	kept[folded-1] |= foldEnd
	for at := folded; at < n; at++ {
		if kept[at] != 0 {
			old[at].bits |= kept[at]
			e.drop(i, at, at+1)
			e.put(i, at, old[at], values[at*width:(at+1)*width]...)
		}
	}
	e.drop(i, 0, folded)
	absent := uint64(1) << len(l.steps) // the newest such event stays: it also breaks imported chains
	for at := folded - 1; at >= 0; at-- {
		if kept[at] != 0 || old[at].bits&absent != 0 {
			absent &^= old[at].bits
			old[at].bits |= kept[at]
			e.put(i, 0, old[at], values[at*width:(at+1)*width]...)
		}
	}
}

// draftSequence compiles a sequence.
func (c *compiler) draftSequence(d *draft, cond *audience.Sequence) {
	l := &sequenceLeaf{
		session: cond.Within.Session, last: int64(cond.Within.Last), lifetime: cond.Within.Lifetime,
		lasts: int64(cond.Lasts), keep: audience.OccurrencesMax, foldAbove: audience.OccurrencesMax,
	}
	names := make(map[string]int)
	for i := range cond.Steps {
		s := &cond.Steps[i]
		step := sequenceStep{within: int64(s.Within), after: int64(s.For)}
		plain := s.Match
		plain.Where = nil
		for _, w := range s.Match.Where {
			if rest := c.references(l, &step, w, names); len(rest.Operators) > 0 {
				plain.Where = append(plain.Where, rest)
			}
		}
		d.feed(c.matcher(&plain), 1<<i)
		if s.Absent {
			l.absence = &step
		} else {
			l.steps = append(l.steps, step)
		}
		if s.As != "" {
			names[s.As] = i
		}
	}
	if len(l.steps) == 0 {
		c.refuse(cond.Place, "a sequence needs a step that is not an absence")
	}
	l.plan = newSequencePlan(l)
	d.setStateful(l)
	d.width, d.eventKey = len(l.paths), sequenceEventKey(cond)
	d.family = sequenceEventKey(withoutNames(cond).(*audience.Sequence))
	d.parts = selectionsOf(cond.Events()...)
}

// sequenceEventKey is equal for sequences that match the same chains of events.
// They differ only in lasts and, unless their window bounds it, in the wait of an absence.
func sequenceEventKey(cond *audience.Sequence) string {
	same := *cond
	same.Lasts, same.Steps = 0, slices.Clone(cond.Steps)
	if last := len(same.Steps) - 1; last > 0 && same.Steps[last].Absent && same.Within.Last == 0 {
		same.Steps[last].For = 1
	}
	return audience.CanonicalCondition(&same)
}

func (l *sequenceLeaf) format() stateFormat {
	// The names are part of the variant because a transfer's values are not rearranged.
	return stateFormat{hasBits: true, foldsBySession: true, markBits: stepsMarked, valueNames: l.names, variant: fmt.Sprintf("%q", l.names)}
}

func (l *sequenceLeaf) spans() spans {
	s := spans{retention: audience.Millis(l.lasts + l.duration()), outlastsSession: l.lasts > 0}
	switch {
	case l.lifetime:
		s.lookback = Everything
	case l.lasts == 0: // true until a session ends, which for a completion outside any session can take any time
		s.openSession = l.session
	case l.session:
		s.session = l.wait() + l.lasts
	default:
		s.lookback = min(audience.Millis(l.lasts+l.last), Everything)
		s.window = s.lookback
	}
	return s
}

// duration returns the length of a sliding window, or else the sum of the steps' own time limits.
func (l *sequenceLeaf) duration() (sum int64) {
	if !l.session && l.last > 0 {
		return l.last
	}
	for _, s := range l.steps {
		sum += s.within + s.after
	}
	if l.absence != nil {
		sum += l.absence.within + l.absence.after
	}
	return sum
}

func (l *sequenceLeaf) zoneRules() []*zoneRule { return nil }

func (l *sequenceLeaf) canInherit(leaf) (useful, total bool) { return true, false }

func (l *sequenceLeaf) retainsEnoughFor(leaf) bool { return true }

func (l *sequenceLeaf) addLookbacks(w *lookbackWalk, c *condition, negated bool) {
	w.add(c, c.admitsEmpty(negated))
}

func (l *sequenceLeaf) affectedBy(k *lingerCheck, c condIndex, at int64, _ polarity) bool {
	start := at - l.lasts - l.duration()
	switch {
	case l.lifetime:
		return k.hasEvents(c, distantPast)
	case l.session && l.lasts > 0:
		return k.hasEvents(c, k.sessionBefore(start))
	case l.session:
		return k.hasActivity(c, k.sessionBefore(start))
	case l.lasts > 0:
		return k.hasEvents(c, start)
	}
	// The sequence may have completed between two sessions.
	return k.hasActivity(c, k.sessionBefore(k.sessionBefore(start))-l.last)
}

// from returns the earliest start of a chain that is true now or may become so.
func (l *sequenceLeaf) from(e *Evaluator) int64 {
	switch {
	case l.lifetime:
		return firstInstant
	case l.session && l.lasts > 0:
		begin, _ := e.state.sessionBegin(e.now-l.lasts-l.wait(), e.idle)
		return begin
	case l.session:
		return (&window{session: true}).from(e)
	case l.lasts > 0:
		return e.now - l.lasts - l.last
	}
	return max(e.state.lastEnd(e.idle, e.now), distantPast) - l.last
}

// references moves a comparison's operators that refer to an earlier step into step, and returns the others.
func (c *compiler) references(l *sequenceLeaf, step *sequenceStep, w audience.Comparison, names map[string]int) audience.Comparison {
	rest, ref := w, earlierValue{}
	rest.Operators = nil
	for i := range w.Operators {
		o := &w.Operators[i]
		if o.Ref == "" {
			rest.Operators = append(rest.Operators, *o)
			continue
		}
		name, path, _ := strings.Cut(o.Ref, ".")
		at, ok := names[name]
		if !ok {
			c.refuse(o.Place, "ref %q names no earlier step", o.Ref)
		}
		ref.refs = append(ref.refs, refersTo{op: o.Op, mode: modeOf(&w)})
		ref.earlier = append(ref.earlier, stepValue{at, l.path(c.rs.paths, path)})
	}
	if len(ref.refs) > 0 {
		ref.own, ref.rest = l.path(c.rs.paths, w.Path), c.comparison(&rest)
		step.refs = append(step.refs, ref)
	}
	return rest
}

// path returns the index of a path in l.paths, after adding it if necessary.
func (l *sequenceLeaf) path(set *pathSet, name string) int {
	i := slices.Index(l.names, name)
	if i < 0 {
		i = len(l.paths)
		l.paths, l.names = append(l.paths, set.add(name)), append(l.names, name)
	}
	return i
}

// explain says which steps are done, which one is awaited, and until when.
func (l *sequenceLeaf) explain(e *Evaluator, i condIndex, source audience.Condition, x *membership.Explained) {
	cond := source.(*audience.Sequence)
	for s := range cond.Steps {
		x.Steps = append(x.Steps, membership.ExplainedStep{Step: cond.Steps[s].Label(), Done: x.True})
	}
	l.findChains(e, i)
	best := chain{steps: len(l.steps)}
	if x.True {
		if done, _ := e.chains.completion(l, e.now); done != nil {
			best = *done
		}
	} else {
		best, x.OtherMatches = e.chains.furthest(e, l)
		x.Observed = best.steps
	}
	if r, ok := e.state.search(i); ok {
		occs := e.occurrencesOf(r)
		for s := range best.steps {
			x.Steps[s].Done = true
			if at := int(best.took[s]); at < len(occs) {
				event := explainedEvent(&occs[at])
				x.Steps[s].Event = &event
			}
		}
	}
	if x.True {
		return
	}
	next := &x.Steps[best.steps]
	next.Waits, next.Until = true, explainedAt(l.until(e, &best))
	next.Step += l.referred(e, cond, i, &best)
	x.Missing = "step " + strconv.Itoa(best.steps+1) + " of " + strconv.Itoa(len(cond.Steps))
}

// referred describes the values of earlier steps with which the next step compares.
func (l *sequenceLeaf) referred(e *Evaluator, cond *audience.Sequence, i condIndex, ch *chain) string {
	step := l.absence
	if ch.steps < len(l.steps) {
		step = &l.steps[ch.steps]
	}
	values := e.state.valuesOf(i)
	refs := step.refs
	var b strings.Builder
	for _, w := range cond.Steps[ch.steps].Match.Where {
		told := 0
		for _, o := range w.Operators {
			if o.Ref == "" {
				continue
			}
			of := refs[0].earlier[told]
			if at := int(ch.took[of.step])*len(l.paths) + of.path; at < len(values) {
				b.WriteString(", " + o.Ref + " is " + valueText(values[at]))
			}
			told++
		}
		if told > 0 {
			refs = refs[1:]
		}
	}
	return b.String()
}
