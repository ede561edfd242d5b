package rules

import (
	"cmp"
	"slices"

	"github.com/usher-audiences/usher/rules/audience"
	"github.com/usher-audiences/usher/rules/membership"
)

// Replay is what one rule set asks of the recorded log when it follows
// another: new conditions begin with what a fresh session holds that was stepped
// by the log's last messages, all of them unless their audience's backfill says
// how far back. A condition of several audiences has the longest of their spans.
//
// What is replayed is [Replay.Set], under which such a session begins: the
// audiences that ask for it and those that they refer to. No others matter to
// what the conditions hold.
type Replay struct {
	Set   *RuleSet
	Spans []audience.Millis // distinct, the longest first

	to        *RuleSet
	conds     []replayTarget // by index in Set
	context   []replayTarget
	decisions []replayTarget // held conditions, by decision
	sessions  replayTarget   // the span whose sessions a new sequence needs
}

// replayTarget is where what is held under [Replay.Set] belongs.
type replayTarget struct {
	span int // index in Spans, -1 if it is not wanted
	at   int // index in the rule set that comes into force
}

// NewReplay returns what to asks for when it follows from, nil for nothing.
func NewReplay(from, to *RuleSet) *Replay {
	w := replayPlanner{from: from, to: to, conds: make(map[condIndex]audience.Millis)}
	for _, d := range append(to.Definitions(), to.Attributes()...) {
		if !from.has(d.Audience, d) {
			w.audience(d)
		}
	}
	if len(w.conds) == 0 {
		return nil
	}
	r := &Replay{Set: w.set(), to: to}
	for _, span := range w.conds { // sorted below
		r.Spans = append(r.Spans, span)
	}
	slices.SortFunc(r.Spans, func(a, b audience.Millis) int { return cmp.Compare(b, a) })
	r.Spans = slices.Compact(r.Spans)
	r.assignTargets(&w)
	return r
}

// Everything is the span of a condition that no audience limits: all that the log
// promises to keep.
const Everything = audience.DurationMax

// has reports whether the rule set has the very same definition, all of whose
// conditions are kept then. It saves a look at each of them. The sources of a field with
// trusted_only also change with the attributes that it reads.
func (rs *RuleSet) has(key membership.AudienceKey, d audience.Versioned) bool {
	known, ok := rs.definition(key)
	return ok && known.Definition == d.Definition && !slices.ContainsFunc(d.Carry, func(f audience.Carried) bool { return f.TrustedOnly })
}

// replayPlanner collects the conditions that are to be filled.
type replayPlanner struct {
	from, to  *RuleSet
	conds     map[condIndex]audience.Millis // in to
	audiences []membership.AudienceKey
}

// audience wants what is new among the conditions and values of a definition and keeps
// anything.
func (w *replayPlanner) audience(d audience.Versioned) {
	wanted, span := false, cmp.Or(d.Backfill, Everything)
	want := func(c condIndex) {
		if w.needsBackfill(c) {
			w.conds[c] = max(w.conds[c], span)
			wanted = true
		}
	}
	if d.Attribute() == "" {
		w.leaves(&w.to.decisions[w.to.decisionByName[string(d.Audience)]].root, want)
	}
	for _, x := range w.to.expressionsOf(d.Definition) {
		if x.draft != nil {
			want(x.source)
		}
	}
	if wanted {
		w.audiences = append(w.audiences, d.Audience)
	}
}

// leaves visits the leaves of a tree, those inside held conditions included.
func (w *replayPlanner) leaves(n *node, visit func(condIndex)) {
	n.leaves(func(c condIndex) {
		visit(c)
		if l, ok := w.to.conds[c].leaf.(*heldLeaf); ok {
			w.leaves(&w.to.decisions[l.decision].root, visit)
		}
	})
}

// needsBackfill reports whether a condition is new and of a kind that the past can
// fill: one that counts or remembers, or reads of an event what no rule read
// before.
func (w *replayPlanner) needsBackfill(c condIndex) bool {
	cond := &w.to.conds[c]
	if l, ok := cond.leaf.(backfilledLeaf); ok {
		return l.needsBackfill(w.from, cond)
	}
	_, kept := w.from.condition(cond.id)
	return cond.stateful != nil && !kept
}

// set is the rule set under which the log is read again. If most audiences want
// something it is the one that comes into force, which need not be compiled.
func (w *replayPlanner) set() *RuleSet {
	defs := w.definitions()
	if 2*len(defs) >= len(w.to.keys) {
		return w.to
	}
	set, err := Compile(w.to.revision, defs)
	if err != nil {
		panic("rules: some of the definitions that were compiled do not compile: " + err.Error())
	}
	return set.WithPlaceholders(w.to.placeholders)
}

// definitions are the audiences that want something, and those they refer to.
func (w *replayPlanner) definitions() []audience.Versioned {
	var defs []audience.Versioned
	known := make(map[membership.AudienceKey]bool)
	for todo := w.audiences; len(todo) > 0; todo = todo[1:] {
		if known[todo[0]] {
			continue
		}
		known[todo[0]] = true
		if d, ok := w.to.definition(todo[0]); ok {
			defs, todo = append(defs, d), append(todo, Dependencies(d.Definition)...)
		}
	}
	return defs
}

// assignTargets tells for everything that a session under Set holds where it belongs.
func (r *Replay) assignTargets(w *replayPlanner) {
	nothing := replayTarget{span: -1}
	r.sessions = nothing
	r.conds = slices.Repeat([]replayTarget{nothing}, len(r.Set.conds))
	r.context = slices.Repeat([]replayTarget{nothing}, len(r.Set.context))
	r.decisions = slices.Repeat([]replayTarget{nothing}, len(r.Set.decisions))
	for to, length := range w.conds { // each place is its own; their order does not matter
		span := slices.Index(r.Spans, length)
		at, _ := r.Set.condition(r.to.conds[to].id)
		if r.Set.conds[at].spans.session > 0 {
			r.sessions.widen(span, 0)
		}
		if l, ok := r.Set.conds[at].leaf.(backfilledLeaf); ok {
			l.assignBackfill(r, span, r.to.conds[to].leaf)
		} else {
			r.conds[at] = replayTarget{span, int(to)}
		}
	}
}

// widen lets the longest span have what several conditions want.
func (r *replayTarget) widen(span, at int) {
	if r.span < 0 || span < r.span {
		*r = replayTarget{span, at}
	}
}

// Reach says how far back new conditions count that a change of rules puts in force.
// It follows from the message that makes the change, so everybody finds the same.
type Reach struct {
	// Until is when the definitions were stored, or log time at the message where
	// it comes much later: what new conditions begin with is reckoned from there.
	Until int64           // Unix milliseconds
	Keep  audience.Millis // how long the log then promised to keep its messages; 0 is for ever
}

// marginMax is the longest [Margin].
const marginMax audience.Millis = 60 * 60 * 1000

// Margin is how much longer than it promises a log keeps its messages, twice: once
// because its owner reads it before the message that makes a change, and once because
// of events that were sent again.
func Margin(keep audience.Millis) audience.Millis {
	if keep <= 0 {
		return marginMax
	}
	return min(keep/5, marginMax)
}

// Since returns the last instant that does not count for a span.
func (r Reach) Since(span audience.Millis) int64 {
	if r.Keep > 0 {
		span = min(span, r.Keep)
	}
	return r.Until - int64(span)
}

// Before returns the last instant that is of no interest for a span. What was logged
// between it and [Reach.Since] does not count, but neither does what repeats it.
func (r Reach) Before(span audience.Millis) int64 { return r.Since(span) - int64(Margin(r.Keep)) }
