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
	return p.ingested < h.At || (int(p.part) == h.Partition && p.seq < h.Seq)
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
	Merged     bool  // the key may have been merged into another before the horizon
	Idle       audience.Millis
	Owner      Owner // of an entity

	start         int64            // the horizon's time
	sessionEnd    int64            // of the session that may have begun before the horizon
	replaced      map[string]int64 // by trait: the time from which the replay has its value
	movedAt       int64            // of the last link that may have taken traits which the replay has not seen
	contextAt     int64            // the time from which the replay has the latest event's context
	forwardsUntil int64            // Never if a link from before the horizon may cover a replayed message

	// Of a timezone with a page value, either part may be from after the horizon.
	lacksPageZone, hasOnlyPageZone bool
}

// Rewind takes the baseline of a key back to a horizon. merges are the links that the key has received since then,
// and the responses that it has sent and received, as far as they were read.
func (b *Baseline) Rewind(key membership.UserKey, h Horizon, merges []*Transfer) {
	stored := b.Traits
	var received Traits
	for _, t := range merges {
		responds := func(r *Transfer) bool { return r.Kind != LinkTransfer && r.From == key && r.Link.At == t.Link.At }
		switch {
		case t.Kind == LinkTransfer && !slices.ContainsFunc(merges, responds):
			b.movedAt = max(b.movedAt, t.Link.At)
		case t.MovesTraits() && t.From == key:
			how := traitRules{keepsPageZone: stored.hasPageZone() || t.history.Traits.hasPageZone()}
			stored, _ = stored.join(t.history.Traits, how, 0)
		case t.MovesTraits():
			received = append(received, t.history.Traits...)
		}
	}
	had := func(t *trait) bool {
		return t != nil && h.follows(&t.position) && !slices.ContainsFunc(received, func(r trait) bool { return r.position == t.position })
	}
	b.Traits = nil
	for _, t := range stored {
		if !had(t.hidden) {
			t.hidden = nil
		}
		if t.page != nil && !had(t.page) {
			t.page = nil
			b.lacksPageZone = true
		}
		if had(&t) {
			b.Traits = append(b.Traits, t)
			if b.suffices(&t) {
				continue
			}
		} else if t.page != nil {
			b.Traits = append(b.Traits, *t.page)
			b.hasOnlyPageZone = true
		}
		if b.replaced == nil {
			b.replaced = make(map[string]int64)
		}
		b.replaced[t.name] = membership.Never
	}
	b.start, b.Heard = h.At, min(b.Heard, h.At-1)
	b.sessionEnd = later(b.Heard, b.Idle)
	b.contextAt = membership.Never
}

// suffices reports whether a replay that has a trait knows the value which rules read.
func (b *Baseline) suffices(t *trait) bool {
	switch {
	case t.name != timezoneTrait:
		return true
	case t.public:
		return !b.hasOnlyPageZone
	}
	return !b.lacksPageZone || t.page != nil || !isBlankZone(t.value)
}

// Inherit adds what the history of a merged id lacks.
func (b *Baseline) Inherit(sender *Baseline) {
	b.Idle = sender.Idle
	b.Heard = max(b.Heard, sender.Heard)
	b.start = max(b.start, sender.start)
	b.sessionEnd = max(b.sessionEnd, sender.sessionEnd)
	b.forwardsUntil = max(b.forwardsUntil, sender.forwardsUntil)
}

// ObserveMerged notes an event or trait update of a key that is [Baseline.Merged]. A live partition forwards a late
// one, and all of a renamed user id.
func (b *Baseline) ObserveMerged(timestamp int64) {
	if b.Identified || timestamp < b.start {
		b.forwardsUntil = membership.Never
	}
}

// MovesTraits reports whether a decoded transfer is a history with traits.
func (t *Transfer) MovesTraits() bool { return t.history != nil && len(t.history.Traits) > 0 }

// Seed moves a baseline's traits into an empty state.
func (e *Evaluator) Seed(b *Baseline) {
	if b.Known || len(b.Traits) > 0 {
		e.InitKey()
	}
	e.state.Traits, b.Traits = b.Traits.under(e.consents()), nil
	for i := range e.state.Traits {
		e.set.traits.changed(e, e.state.Traits[i].name, nil, e.state.Traits)
	}
}

// Observe notes what the replayed state has learned by an instant.
func (b *Baseline) Observe(st *State, at int64) {
	for name, since := range b.replaced { // the order does not matter
		if i, set := st.Traits.search(name); set && b.suffices(&st.Traits[i]) {
			b.replaced[name] = min(since, at)
		}
	}
	if st.latest != (position{}) && st.latest.at >= b.Heard {
		b.contextAt = min(b.contextAt, at)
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
	gapTrait   = "the trait was set or merged later, and any earlier value is no longer stored"
	gapWindow  = "its window reaches before the log"
	gapSession = "the session may have begun before the log"
	gapEntries = "entries and waits from before the log are not replayed"
	gapContext = "the latest event may precede the log"
	gapLinks   = "a merge from before the log may have moved later messages to another user"
)

// Gaps returns the gaps of an audience, including those of the audiences and attributes that it refers to.
func (rs *RuleSet) Gaps(key membership.AudienceKey) []Gap {
	if _, defined := rs.defs[key]; !defined {
		return nil
	}
	return rs.walkGaps(key).found
}

func (rs *RuleSet) walkGaps(key membership.AudienceKey) *gapWalk {
	w := &gapWalk{set: rs}
	w.add("the identity", gapLinks, 0, func(b *Baseline) int64 { return b.forwardsUntil })
	w.decision(rs.decisionByName[string(key)], 0)
	return w
}

// Recency returns how long after their last message a user can be a member of an audience, at most. It is
// [Everything] or more if there is no bound, and for any other definition.
func (rs *RuleSet) Recency(key membership.AudienceKey) audience.Millis {
	d, defined := rs.defs[key]
	if !defined || d.Scope != "" {
		return Everything
	}
	return rs.recency(&rs.decisions[rs.decisionByName[string(key)]].root) + d.Linger
}

func (rs *RuleSet) recency(n *node) audience.Millis {
	if n.kind == leafNode {
		if c := &rs.conds[n.cond]; c.spans.window > 0 && !c.emptyResult && !c.onDemand {
			return max(c.spans.window, c.spans.retention)
		}
	}
	if n.kind != atLeastNode || n.need < 1 || n.need > len(n.kids) {
		return Everything
	}
	bounds := make([]audience.Millis, len(n.kids))
	for i := range n.kids {
		bounds[i] = rs.recency(&n.kids[i])
	}
	slices.Sort(bounds)
	return bounds[len(bounds)-n.need]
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
	if dec.during != nil {
		w.traits("the hours of "+dec.name, zoneTraits(dec.during), delay)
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
	if dec.during != nil { // a member at night has entered before it, and a change of the clocks can lengthen it
		span += audience.Millis(dec.during.hours.LongestClosed().Milliseconds()) + zoneShiftMax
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
	case *changedLeaf: // the first value that the replay sees may be a change, or none
		traits, delay = append(traits, l.trait), delay+l.within
		w.add(c.label, gapWindow, delay, func(b *Baseline) int64 { return b.Heard })
	case *attributeLeaf:
		l.attribute.eachSource(func(source condIndex) { w.condition(source, delay) })
	case *membershipLeaf:
		w.decision(l.decision, delay)
	case *heldLeaf:
		held := delay + w.set.decisions[l.decision].held
		w.add(c.label, gapWindow, held, baselineStart)
		w.decision(l.decision, held)
	case *contextLeaf:
		w.add(c.label, gapContext, delay, func(b *Baseline) int64 { return b.contextAt })
	case *sessionLeaf:
		if l.property == sessionNumber {
			lookback = Everything
		}
	}
	w.traits(c.label, traits, delay)
	if lookback > 0 {
		w.add(c.label, gapWindow, delay+lookback, func(b *Baseline) int64 { return b.Heard })
	} else if c.scoped || c.readsSession {
		w.add(c.label, gapSession, delay, func(b *Baseline) int64 { return b.sessionEnd })
	}
}

func (w *gapWalk) traits(label string, traits []*traitLeaf, delay audience.Millis) {
	for _, t := range traits {
		w.add(label, gapTrait, delay, func(b *Baseline) int64 { return max(b.replaced[t.name], b.replaced[t.path], b.movedAt) })
	}
}

// open describes the gaps on which a replay depends at an instant.
func (w *gapWalk) open(b *Baseline, at int64) (texts []string) {
	for _, g := range w.found {
		if text := g.Condition + ": " + g.Reason; at < g.Until(b) && !slices.Contains(texts, text) {
			texts = append(texts, text)
		}
	}
	return texts
}

// MarkUnknown marks the results of a replayed explanation that depend on what the baseline lacks, and removes such
// details.
func (b *Baseline) MarkUnknown(rs *RuleSet, x *membership.Explanation) {
	w, dec := rs.walkGaps(x.Audience), &rs.decisions[rs.decisionByName[string(x.Audience)]]
	open, forwards := w.open(b, x.At), x.At < b.forwardsUntil
	partial := b.mark(w, &x.When, x.At)
	remembers := len(open) > 0 && w.memory(dec) > 0 && (x.When.True || dec.audience.Linger > 0)
	x.UnknownFields = make(map[string]string)
	if !dec.paused() && (x.When.Unknown != "" || remembers || forwards) {
		x.Unknown, x.Gates = open, x.Gates[:0]
	}
	if !dec.paused() && (partial || remembers || forwards) {
		x.UnknownFields["changes"] = strings.Join(open, "; ")
		x.Changes, x.Would = nil, nil
	}
	if x.Since != nil {
		if before := w.open(b, *x.Since-1); len(before) > 0 || *x.Since < b.start {
			x.UnknownFields["since"] = cmp.Or(strings.Join(before, "; "), gapEntries)
			x.Since = nil
		}
	}
	if x.At < b.sessionEnd {
		x.UnknownFields["session"] = gapSession
		x.Session, x.Ends = nil, nil
	}
	x.Ahead = slices.DeleteFunc(x.Ahead, func(a membership.Ahead) bool {
		if a.Audience == x.Audience {
			return x.UnknownFields["changes"] != ""
		}
		return len(rs.walkGaps(a.Audience).open(b, a.At-1)) > 0
	})
}

// mark marks the unknown conditions of a tree, and reports whether it has any.
func (b *Baseline) mark(w *gapWalk, x *membership.Explained, at int64) (partial bool) {
	certain, possible := 0, 0 // true members
	for i := range x.Of {
		kid := &x.Of[i]
		partial = b.mark(w, kid, at) || partial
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
		c, own := &w.set.conds[i], gapWalk{set: w.set}
		if c.label == x.Condition {
			own.condition(i, 0)
		}
		for _, g := range own.found {
			if at < g.Until(b) && c.settled(x.True) {
				x.Inexact = true // its value may be higher
			} else if at < g.Until(b) {
				x.Unknown, x.Missing = g.Reason, ""
			}
		}
	}
	partial = partial || x.Unknown != ""
	if partial {
		x.Changes, x.Gates = nil, nil
	}
	return partial
}

// settled reports whether further events in a condition's window could not change its result.
func (c *condition) settled(result bool) bool {
	l, ok := c.leaf.(monotonicLeaf)
	return ok && l.monotonic() && result != c.emptyResult && len(zoneTraits(c.leaf)) == 0
}
