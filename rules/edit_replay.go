package rules

import (
	"cmp"
	"maps"
	"slices"

	"github.com/usher-audiences/usher/rules/audience"
	"github.com/usher-audiences/usher/rules/membership"
)

// Replay is the plan for backfilling new conditions from the log after a rule change. A new condition starts
// with the state that a fresh user would have after the log's retained messages, or after the span that its
// audience's backfill sets. A condition shared by several audiences uses the longest span.
//
// The messages are replayed under [Replay.Set], which has the audiences that need a backfill and those that
// they refer to, with the caps that a held condition can depend on. Other audiences cannot affect the result.
type Replay struct {
	Set   *RuleSet
	Spans []audience.Millis // distinct, the longest first

	to        *RuleSet
	conds     []replayTarget // by index in Set
	context   []replayTarget
	decisions []replayTarget // held conditions, by decision
	sessions  replayTarget   // the span whose sessions a new sequence needs
	// served has the spans from which each scope's new conditions take any state.
	served map[scopedSpan]bool
	// window is the age beyond which no new condition counts an event, except in the open session if
	// readsOpenSession is set. It is at most Spans[0].
	window           audience.Millis
	readsOpenSession bool
	// readsTraits is set if a trait update can affect a new condition.
	readsTraits bool
	// readsEveryEvent is set if an event that no new condition selects can affect one.
	readsEveryEvent bool
	forgetAnonymous audience.Millis // of the new rule set
	forgetBlank     audience.Millis // likewise

	favoured   []bool // by condition: an audience that needs a backfill asks for it to be true
	backfilled []bool // by decision: it is such an audience
}

// replayTarget maps a part of the replayed state to the new rule set.
type replayTarget struct {
	span int // index in Spans, -1 if it is not wanted
	at   int // index in the new rule set
}

// scopedSpan is a scope of the new rule set, with an index in Spans.
type scopedSpan struct {
	scope string
	span  int
}

// NewReplay returns the plan for a change of rule set, or nil if nothing needs a backfill.
func NewReplay(from, to *RuleSet) *Replay {
	w := planReplay(from, to)
	if len(w.conds) == 0 {
		return nil
	}
	diff := &ruleDiff{from: from, to: to}
	diff.planMigrations()
	r := &Replay{Set: diff.countingAddedNames(w.set()), to: to, forgetAnonymous: to.forgetAnonymous, forgetBlank: to.forgetBlank}
	r.Spans = slices.Compact(slices.Sorted(maps.Values(w.conds)))
	slices.Reverse(r.Spans)
	r.assignTargets(w)
	r.assignScopes(w)
	r.planHints(w)
	return r
}

// Everything is the span of a condition without a backfill limit: the log's whole retention.
const Everything = audience.DurationMax

// has reports whether the rule set has the identical definition, so that its conditions need no checking. It
// is false for a field with trusted_only, whose sources also change with the attributes that it reads.
func (rs *RuleSet) has(key membership.AudienceKey, d audience.Versioned) bool {
	known, ok := rs.definition(key)
	return ok && known.Definition == d.Definition && !slices.ContainsFunc(d.Carry, func(f audience.Carried) bool { return f.TrustedOnly })
}

// replayPlanner collects the conditions to backfill.
type replayPlanner struct {
	from, to  *RuleSet
	conds     map[condIndex]audience.Millis // in to
	audiences []membership.AudienceKey
	hasHeld   bool // conds includes a held condition
}

func planReplay(from, to *RuleSet) *replayPlanner {
	w := &replayPlanner{from: from, to: to, conds: make(map[condIndex]audience.Millis)}
	relinked := !sameLookups(from, to) // an unchanged definition can then have new conditions
	for _, d := range append(to.Definitions(), to.Attributes()...) {
		if relinked || !from.has(d.Audience, d) {
			w.audience(d)
		}
	}
	return w
}

// audience adds a definition's conditions and values that need a backfill.
func (w *replayPlanner) audience(d audience.Versioned) {
	wanted, span := false, cmp.Or(d.Backfill, Everything)
	want := func(c condIndex) {
		if w.needsBackfill(c) {
			w.conds[c] = max(w.conds[c], span)
			_, held := w.to.conds[c].leaf.(*heldLeaf)
			w.hasHeld = w.hasHeld || held
			wanted = true
		}
	}
	w.to.eachOwnCondition(d, want)
	if wanted {
		w.audiences = append(w.audiences, d.Audience)
	}
}

// eachOwnCondition visits a definition's conditions and value sources, but not those of the definitions that it
// refers to.
func (rs *RuleSet) eachOwnCondition(d audience.Versioned, visit func(condIndex)) {
	if d.Attribute() == "" {
		rs.eachLeaf(rs.decisionByName[string(d.Audience)], visit)
	}
	for _, x := range rs.expressionsOf(d.Definition) {
		x.eachOwnSource(visit)
	}
}

// eachLeaf visits the leaves of a decision, those inside held and formula conditions included.
func (rs *RuleSet) eachLeaf(d decisionIndex, visit func(condIndex)) {
	for _, c := range rs.decisions[d].leaves {
		visit(c)
		if l, ok := rs.conds[c].leaf.(*attributeLeaf); ok && l.attribute.inline {
			l.attribute.value.eachOwnSource(visit)
		}
		if l, ok := rs.conds[c].leaf.(*heldLeaf); ok {
			rs.eachLeaf(l.decision, visit)
		}
	}
}

// needsBackfill reports whether a condition is new and has state that the log can supply: it retains events,
// is a held condition, or reads a context path that no rule read before.
func (w *replayPlanner) needsBackfill(c condIndex) bool {
	cond := &w.to.conds[c]
	if l, ok := cond.leaf.(backfilledLeaf); ok {
		return l.needsBackfill(w.from, cond)
	}
	_, kept := w.from.condition(cond.id)
	return cond.stateful != nil && !kept
}

// set returns the rule set for the replay. If most audiences need a backfill it is the new rule set itself,
// which saves a compilation.
func (w *replayPlanner) set() *RuleSet {
	defs := w.definitions()
	if 2*len(defs) >= len(w.to.keys) {
		return w.to
	}
	set, err := compileListed(w.to.evaluation, w.to.level, w.to.revision, defs, w.to.listed)
	if err != nil {
		panic("rules: some of the definitions that were compiled do not compile: " + err.Error())
	}
	set.rows = w.to.rows
	return set.WithPlaceholders(w.to.placeholders)
}

// definitions returns the definitions that need a backfill, their dependencies, and the global ones.
func (w *replayPlanner) definitions() []audience.Versioned {
	var defs []audience.Versioned
	for _, d := range w.to.declarations {
		if d.IsGlobal() {
			defs = append(defs, d)
		}
	}
	known := make(map[membership.AudienceKey]bool)
	for todo := w.audiences; len(todo) > 0; todo = todo[1:] {
		if known[todo[0]] {
			continue
		}
		known[todo[0]] = true
		if d, ok := w.definition(todo[0]); ok {
			read := Dependencies(d.Definition)
			defs, todo = append(defs, d), append(todo, read...)
			todo = append(todo, w.capsOf(read)...)
		}
	}
	return defs
}

// definition returns the definition of an audience, an attribute or a cap.
func (w *replayPlanner) definition(key membership.AudienceKey) (audience.Versioned, bool) {
	for _, d := range w.to.declarations {
		if d.Cap != nil && d.Audience == key {
			return d, true
		}
	}
	return w.to.definition(key)
}

// capsOf returns the caps that the replay needs for some audiences. Only a held condition remembers a membership. If
// an entry waited a day for a slot, a held condition over that audience starts a day later.
func (w *replayPlanner) capsOf(audiences []membership.AudienceKey) (caps []membership.AudienceKey) {
	if !w.hasHeld || !w.to.level.ReplaysCaps() {
		return nil
	}
	for _, d := range w.to.declarations {
		lists := func(key membership.AudienceKey) bool { return d.Cap.Index(key) >= 0 }
		if slices.ContainsFunc(audiences, lists) {
			caps = append(caps, d.Audience)
		}
	}
	return caps
}

// assignTargets maps each part of a state under Set to its span and its index in the new rule set.
func (r *Replay) assignTargets(w *replayPlanner) {
	nothing := replayTarget{span: -1}
	r.sessions = nothing
	r.conds = slices.Repeat([]replayTarget{nothing}, len(r.Set.conds))
	r.context = slices.Repeat([]replayTarget{nothing}, len(r.Set.context))
	r.decisions = slices.Repeat([]replayTarget{nothing}, len(r.Set.decisions))
	for to, length := range w.conds { // the assignments are independent, so order does not matter
		span := slices.Index(r.Spans, length)
		at, _ := r.Set.condition(r.to.conds[to].id)
		r.extendWindow(&r.Set.conds[at], length)
		r.readsTraits = r.readsTraits || r.Set.conds[at].dependsOnTraits()
		r.readsEveryEvent = r.readsEveryEvent || r.Set.conds[at].dependsOnEveryEvent()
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

// assignScopes finds the spans that each scope needs. All scopes take their sessions from the same span.
func (r *Replay) assignScopes(w *replayPlanner) {
	r.served = make(map[scopedSpan]bool)
	for c, length := range w.conds {
		cond := &r.to.conds[c]
		scope := r.to.scopeName(cond.scope)
		r.served[scopedSpan{scope: scope, span: slices.Index(r.Spans, length)}] = true
		if cond.spans.session > 0 {
			r.served[scopedSpan{scope: scope, span: r.sessions.span}] = true
		}
	}
}

// Serves reports whether a new condition of a key's scope takes any state from a span.
func (r *Replay) Serves(span int, key membership.UserKey) bool {
	return r.served[scopedSpan{scope: r.to.ScopeOf(key), span: span}]
}

// dependsOnTraits reports whether a user's traits can affect a backfilled condition. A held condition can read
// anything, a time zone can come from a trait, and an identify call is rejected if its traits do not fit.
func (c *condition) dependsOnTraits() bool {
	if _, held := c.leaf.(*heldLeaf); held || len(zoneTraits(c.leaf)) > 0 {
		return true
	}
	return slices.ContainsFunc(c.selectors(), func(s Selector) bool {
		return s.Call == audience.Identify || (s.Call == audience.GroupCall && c.scope != 0)
	})
}

// dependsOnEveryEvent reports whether a backfilled condition reads the latest event's context, or the sessions, which
// decide how far totals and sequences are folded.
func (c *condition) dependsOnEveryEvent() bool {
	_, readsContext := c.leaf.(*contextLeaf)
	return readsContext || c.foldsBySession || c.keepsTotal || c.spans.session > 0
}

// Sparse reports whether the backfill may ignore the values in trait updates, and omit the keys for which it
// finds nothing. forget is the retention of inactive users, 0 if unlimited. If a key can expire within the
// span, it may not: any message would then revive the key.
func (r *Replay) Sparse(reach Reach, forget audience.Millis) bool {
	oldest := reach.Until - reach.Before(r.Spans[0]) + int64(Margin(reach.Keep)) // the change may be a margin late
	outlasts := func(retention audience.Millis) bool { return retention == 0 || int64(retention) > oldest }
	return !r.readsTraits && outlasts(forget) && outlasts(r.forgetAnonymous) && outlasts(r.forgetBlank)
}

// Ignores reports whether a sparse backfill may skip an event of a key that has no state yet. The caller must still
// record the event's messageId, and whether it names the key as a user id.
func (r *Replay) Ignores(ev *Event) bool {
	if r.readsEveryEvent || len(r.Spans) > 1 || ev.DedupID != "" || ev.Call == audience.Alias || r.Set.ScopeOf(ev.Key) != "" {
		return false
	}
	if ev.Import != nil {
		return ev.AnonymousID == ""
	}
	return !r.Set.events.selects(ev)
}

// widen assigns the longest span to a target that several conditions need.
func (r *replayTarget) widen(span, at int) {
	if r.span < 0 || span < r.span {
		*r = replayTarget{span, at}
	}
}
