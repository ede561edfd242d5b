package rules

import (
	"cmp"
	"slices"
	"strconv"
	"strings"

	"github.com/usher-audiences/usher/rules/audience"
	"github.com/usher-audiences/usher/rules/membership"
)

// Horizon is the first message that a replay reads of a partition's log.
type Horizon struct {
	Partition int
	At        int64 // ingestion time, Unix milliseconds
	Seq       uint64
}

func (h Horizon) follows(p *position) bool {
	return p.ingested < h.At || int(p.part) == h.Partition && p.seq < h.Seq
}

// Baseline is the state from which a replay starts a key that is older than the log, and a record of what that
// state lacks. A stored trait has the position of its message, so it is known from there on. The values that it
// has replaced, and earlier events, are not.
//
// Fill the exported fields from a stored state, and then call [Baseline.Rewind].
type Baseline struct {
	Traits     Traits
	Heard      int64 // no message that the replay lacks is later
	Known      bool  // see [State.Known]
	Identified bool  // the key is a user id
	Idle       audience.Millis

	start      int64            // the horizon's time
	sessionEnd int64            // of the session that may have begun before the horizon
	replaced   map[string]int64 // by trait: the time from which the replay has its value
}

// Rewind takes the baseline of a key back to a horizon. merges are the histories that the key has sent and received
// since then, which have moved traits.
func (b *Baseline) Rewind(key membership.UserKey, h Horizon, merges []*Transfer) {
	stored := b.Traits
	var received Traits
	for _, t := range merges {
		if t.From == key {
			stored, _ = stored.join(t.history.Traits)
		} else {
			received = append(received, t.history.Traits...)
		}
	}
	had := func(t *trait) bool {
		return t != nil && h.follows(&t.position) && !slices.ContainsFunc(received, func(r trait) bool { return r.position == t.position })
	}
	b.Traits = nil
	for _, t := range stored {
		if had(&t) {
			if !had(t.hidden) {
				t.hidden = nil
			}
			b.Traits = append(b.Traits, t)
			continue
		}
		if b.replaced == nil {
			b.replaced = make(map[string]int64)
		}
		b.replaced[t.name] = membership.Never
	}
	b.start, b.Heard = h.At, min(b.Heard, h.At-1)
	b.sessionEnd = later(b.Heard, b.Idle)
}

// MovesTraits reports whether a decoded transfer is a history with traits.
func (t *Transfer) MovesTraits() bool { return t.history != nil && len(t.history.Traits) > 0 }

// Seed moves a baseline's traits into an empty state.
func (e *Evaluator) Seed(b *Baseline) {
	if b.Known || len(b.Traits) > 0 {
		e.Greet()
	}
	e.state.Traits, b.Traits = b.Traits, nil
	for i := range e.state.Traits {
		e.set.traits.changed(e, e.state.Traits[i].name, nil, e.state.Traits)
	}
}

// Observe notes what the replayed state has learned by an instant.
func (b *Baseline) Observe(st *State, at int64) {
	for name, since := range b.replaced { // the order does not matter
		if _, set := st.Traits.search(name); set {
			b.replaced[name] = min(since, at)
		}
	}
	for i := range st.sessions {
		if v := &st.sessions[i]; v.begin < b.sessionEnd {
			b.sessionEnd = max(b.sessionEnd, later(v.last, b.Idle))
		}
	}
}

// Gap is a part of a definition that can depend on what a [Baseline] lacks.
type Gap struct {
	Condition, Reason string
	// Until returns the instant from which a replay no longer depends on it.
	Until func(*Baseline) int64
}

// The reasons of gaps.
const (
	gapTrait   = "the trait was set later, and any earlier value is no longer stored"
	gapWindow  = "its window reaches before the log"
	gapSession = "the session may have begun before the log"
	gapEntries = "entries and waits from before the log are not replayed"
)

// Gaps returns the gaps of an audience, including those of the audiences and attributes that it refers to.
func (rs *RuleSet) Gaps(key membership.AudienceKey) []Gap {
	if _, defined := rs.defs[key]; !defined {
		return nil
	}
	w := gapWalk{set: rs}
	w.decision(rs.decisionByName[string(key)], 0)
	return w.found
}

// gapWalk collects gaps. A delay is how long the enclosing decisions remember a condition's result.
type gapWalk struct {
	set   *RuleSet
	seen  []condIndex
	found []Gap
}

func (w *gapWalk) add(label, reason string, delay audience.Millis, until func(*Baseline) int64) {
	w.found = append(w.found, Gap{label, reason, func(b *Baseline) int64 {
		at := until(b)
		if at == 0 || at == membership.Never {
			return at
		}
		return later(at, delay)
	}})
}

func baselineStart(b *Baseline) int64 { return b.start }

func (w *gapWalk) decision(d decisionIndex, delay audience.Millis) {
	dec := &w.set.decisions[d]
	if memory := w.memory(dec); memory > 0 {
		delay = min(delay+memory, Everything)
		w.add("the lifecycle of "+dec.name, gapEntries, delay, baselineStart)
	}
	for _, c := range dec.leaves {
		w.condition(c, delay)
	}
}

// memory returns how long the lifecycle rules of an audience or a cap remember a result, at most.
func (w *gapWalk) memory(dec *decision) (span audience.Millis) {
	if d := dec.audience.Definition; d != nil {
		span = max(d.HoldFor, d.Linger, d.Cooldown)
	}
	if dec.day != nil {
		span = max(span, dayMillis)
	} else if dec.limit != nil {
		span = max(span, cmp.Or(dec.limit.Within, Everything))
	}
	for _, c := range dec.caps {
		span = max(span, w.memory(&w.set.decisions[c]))
	}
	return span
}

func (w *gapWalk) condition(i condIndex, delay audience.Millis) {
	if slices.Contains(w.seen, i) {
		return
	}
	w.seen = append(w.seen, i)
	c := &w.set.conds[i]
	traits, lookback := zoneTraits(c.leaf), c.spans.lookback
	switch l := c.leaf.(type) {
	case *traitLeaf:
		traits = append(traits, l)
	case *attributeLeaf:
		l.attribute.eachSource(func(source condIndex) { w.condition(source, delay) })
	case *membershipLeaf:
		w.decision(l.decision, delay)
	case *heldLeaf:
		held := delay + w.set.decisions[l.decision].held
		w.add(c.label, gapWindow, held, baselineStart)
		w.decision(l.decision, held)
	case *sessionLeaf:
		if l.property == sessionNumber {
			lookback = Everything
		}
	}
	for _, t := range traits {
		w.add(c.label, gapTrait, delay, func(b *Baseline) int64 { return max(b.replaced[t.name], b.replaced[t.path]) })
	}
	if lookback > 0 {
		w.add(c.label, gapWindow, delay+lookback, func(b *Baseline) int64 { return b.Heard })
	} else if c.scoped || c.readsSession {
		w.add(c.label, gapSession, delay, func(b *Baseline) int64 { return b.sessionEnd })
	}
}

// MarkUnknown marks the results of a replayed explanation that depend on what the baseline lacks.
func (b *Baseline) MarkUnknown(rs *RuleSet, x *membership.Explanation) {
	w, d := gapWalk{set: rs}, rs.decisionByName[string(x.Audience)]
	w.decision(d, 0)
	b.mark(&w, &x.When, x.At)
	dec := &rs.decisions[d]
	remembers := w.memory(dec) > 0 && (x.When.True || dec.audience.Linger > 0)
	if dec.paused() || x.When.Unknown == "" && !remembers {
		return
	}
	for _, g := range w.found {
		if text := g.Condition + ": " + g.Reason; x.At < g.Until(b) && !slices.Contains(x.Unknown, text) {
			x.Unknown = append(x.Unknown, text)
		}
	}
}

func (b *Baseline) mark(w *gapWalk, x *membership.Explained, at int64) {
	certain, possible := 0, 0 // true members
	for i := range x.Of {
		kid := &x.Of[i]
		b.mark(w, kid, at)
		if kid.Unknown != "" {
			possible++
		} else if kid.True {
			certain++
		}
	}
	need, err := strconv.Atoi(strings.Split(x.Needs, " ")[0])
	if err != nil {
		need = 1 // of none and not
	}
	if certain < need && certain+possible >= need {
		x.Unknown = "it depends on an unknown condition"
	}
	for _, i := range w.seen {
		if c := &w.set.conds[i]; c.label != x.Condition || c.settled(x.True) {
			continue
		}
		own := gapWalk{set: w.set}
		own.condition(i, 0)
		for _, g := range own.found {
			if at < g.Until(b) {
				x.Unknown, x.Missing = g.Reason, ""
			}
		}
	}
}

// settled reports whether further events in a condition's window could not change its result.
func (c *condition) settled(result bool) bool {
	l, ok := c.leaf.(monotonicLeaf)
	return ok && l.monotonic() && result != c.emptyResult && len(zoneTraits(c.leaf)) == 0
}
