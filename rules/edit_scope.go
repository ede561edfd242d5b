package rules

import (
	"bytes"
	"slices"

	"github.com/usher-audiences/usher/rules/audience"
	"github.com/usher-audiences/usher/rules/membership"
)

// MergeTimeout is how long a key waits for the history of merged ids, in milliseconds of ingestion time. It
// covers a failover and an election of the NATS servers.
const MergeTimeout = 10_000

// EditScope describes which users a change of rule set can affect, without reading their states.
type EditScope struct {
	// Decisions is the number of decisions that the change makes again for each user.
	Decisions int
	// Dormant reports that the change only adds audiences that need an event which no state has retained.
	// It then affects only the users who have a [Backfill], and those with a deadline up to [MergeTimeout]
	// after it, whose decisions may be deferred.
	Dormant bool
}

// ScopeOf returns the scope of a change of rule set.
func ScopeOf(from, to *RuleSet) EditScope {
	diff := newRuleDiff(from, to)
	return EditScope{Decisions: len(diff.reevaluate), Dormant: diff.keepsRecords() && diff.addsDormantOnly()}
}

// EditedAudiences returns the audiences of both rule sets whose rule or lifecycle differs. keepsRecords reports that
// every record of a stored state keeps its meaning, so that their members may be unaffected.
func EditedAudiences(from, to *RuleSet) (keys []membership.AudienceKey, keepsRecords bool) {
	diff := newRuleDiff(from, to)
	for _, d := range diff.reevaluate[:diff.edited] {
		dec := &to.decisions[d]
		if _, existed := from.decisionByName[dec.name]; existed && dec.audience.Definition != nil {
			keys = append(keys, dec.audience.Audience)
		}
	}
	return keys, diff.keepsRecords()
}

// keepsRecords reports whether every record of a stored state keeps its meaning and its order, and
// [Evaluator.RecordTraits] supplies the new ones.
func (diff *ruleDiff) keepsRecords() bool {
	from, to := diff.from, diff.to
	if from.evaluation != to.evaluation || !from.consents.equal(to.consents) || len(diff.migrations)+len(diff.held)+len(diff.changes) > 0 {
		return false
	}
	if from.forgetAnonymous != to.forgetAnonymous || !sameBlankExpiry(from, to) || !slices.EqualFunc(from.entities, to.entities, sameRetention) {
		return false
	}
	for _, c := range diff.added {
		if cond := &to.conds[c]; !cond.followsTraits() || len(cond.guarded) > guardedFew { // see markGuarded
			return false
		}
	}
	for _, indexes := range [][]int32{diff.conds, diff.decisions, diff.context} {
		if slices.Contains(indexes, -1) || !slices.IsSorted(indexes) {
			return false
		}
	}
	for i, at := range diff.conds {
		if !slices.Equal(from.conds[i].valueNames, to.conds[at].valueNames) {
			return false
		}
	}
	return true
}

// addsDormantOnly reports whether all decisions to make again are new, and false without a deadline for every
// stored state.
func (diff *ruleDiff) addsDormantOnly() bool {
	for _, d := range diff.reevaluate {
		dec := &diff.to.decisions[d]
		if _, edited := diff.from.decisionByName[dec.name]; edited || dec.timed || !diff.dormant(&dec.root) {
			return false
		}
	}
	return true
}

// dormant reports whether a tree is false until a new condition retains an event.
func (diff *ruleDiff) dormant(n *node) bool {
	switch n.kind {
	case leafNode:
		c := &diff.to.conds[n.cond]
		_, kept := diff.from.condition(c.id)
		return !kept && c.startsEmpty() && !c.onDemand && !c.emptyResult
	case notNode:
		return false
	}
	possible := 0
	for i := range n.kids {
		if !diff.dormant(&n.kids[i]) {
			possible++
		}
	}
	return possible < n.need
}

// startsEmpty reports whether a new condition has the result of an empty history, unless it inherits or is backfilled.
func (c *condition) startsEmpty() bool { return c.stateful != nil || c.readsChange() }

// followsTraits reports whether the condition's record follows from the user's traits alone.
func (c *condition) followsTraits() bool {
	_, trait := c.leaf.(*traitLeaf)
	return trait && !c.onDemand && c.value == nil
}

// RecordTraits adds the records of the trait conditions that were defined after the state was stored. So a new
// condition that changes no decision does not affect the user. It returns false if one would have: the state
// has then missed a change.
func (e *Evaluator) RecordTraits() (current bool) {
	st := e.state
	if !st.known {
		return true
	}
	for i := range st.Traits {
		e.set.traits.changed(e, st.Traits[i].name, nil, st.Traits)
	}
	for len(e.queue) > 0 {
		e.next()
	}
	added := e.touched[:0]
	for _, c := range e.touched {
		e.isTouched[c] = false
		if _, stored := st.search(c); !stored && e.set.conds[c].followsTraits() && e.decideCondition(c) {
			added = append(added, c)
		}
	}
	e.touched = e.touched[:0]
	return !slices.ContainsFunc(added, func(c condIndex) bool {
		cond := &e.set.conds[c]
		return e.anyStale(cond.targets) || e.anyStale(cond.guards) || e.anyStale(cond.guarded)
	})
}

func (e *Evaluator) anyStale(ds []decisionIndex) bool { return slices.ContainsFunc(ds, e.stale) }

// stale reports whether making a decision again would change its result or its holdout, or set an earlier
// deadline. A later deadline does no harm, because the decision is made again at the stored one.
func (e *Evaluator) stale(d decisionIndex) bool {
	dec, rec := &e.set.decisions[d], e.record(d)
	if dec.scope != e.scope {
		return false
	}
	if dec.paused() {
		return rec.member
	}
	raw, wake := e.evaluateRoot(dec)
	if _, stored := searchMember(e.state.members, d); !stored {
		return raw || wake != membership.Never
	}
	if raw != rec.raw || wake < rec.wake {
		return true
	}
	if dec.audience.Definition == nil {
		return false // the duration of a held condition is part of its identity
	}
	life := e.lifecycle(d, false)
	member := false
	due := membership.Never
	if rec.member {
		member, due = e.stay(dec, rec, life)
	} else if raw {
		member, due = e.admit(dec, &rec, &life, false) // not as a new entry, which would take a slot
	}
	if member != rec.member || due < rec.wake {
		return true
	}
	return member && e.staleHoldout(dec, rec.heldOut)
}

// staleHoldout reports whether [Evaluator.holdsOut] would enroll a member, or give another result.
func (e *Evaluator) staleHoldout(dec *decision, heldOut bool) bool {
	m := dec.measurement
	if m == nil {
		return heldOut
	}
	t := e.state.measurement(m.id)
	if t.heldOut != heldOut {
		return true
	}
	return dec.audience.Status == audience.Active && !t.enrolled() && !m.newEntriesOnly
}

// HasStaleDecision reports whether the rule set would make any decision differently at the evaluator's time. The
// caller must not have deferred any decision.
func (e *Evaluator) HasStaleDecision() bool {
	return e.state.known && (e.missedRows() || e.HasStaleRecord())
}

// HasStaleRecord is [Evaluator.HasStaleDecision] for a state that has missed no load. It reads no row.
func (e *Evaluator) HasStaleRecord() bool {
	st := e.state
	if !st.known {
		return false
	}
	for i := range st.records {
		if cond := &e.set.conds[st.records[i].cond]; st.records[i].holds != cond.emptyResult && (e.anyStale(cond.targets) || e.anyStale(cond.guards)) {
			return true
		}
	}
	return e.anyStale(e.set.first) || slices.ContainsFunc(st.members, func(rec membershipState) bool {
		return e.stale(rec.decision) || e.anyStale(e.set.decisions[rec.decision].targets)
	})
}

// TraitFilter reads stored states without the traits that a change of rule set cannot depend on, which are most of a
// stored customer. Such a state must not be saved. The zero value is ready to use.
type TraitFilter struct {
	from, to *RuleSet
	traits   Traits
	reduced  SnapshotWriter
}

// Reader returns a reader of a state for a change. The state that it reads is valid until the next call.
func (f *TraitFilter) Reader(state []byte, from, to *RuleSet) *SnapshotReader {
	f.from, f.to = from, to
	return &SnapshotReader{src: state, filter: f}
}

// Reduced returns the encoded state that was last read, without the omitted traits.
func (f *TraitFilter) Reduced() []byte { return f.reduced.out }

// read reads the list of traits. It keeps all up to the first from a server, for [State.HasServerTraits].
func (f *TraitFilter) read(r *SnapshotReader) Traits {
	w, fromServer := &f.reduced, false
	w.out, f.traits = append(w.out[:0], r.src[:r.at]...), f.traits[:0]
	for n := r.List(); n > 0 && r.err == nil; n-- {
		if !fromServer || !f.skip(r) {
			t := readTrait(r, true)
			f.traits, fromServer = append(f.traits, t), fromServer || t.fromServer()
		}
	}
	w.List(len(f.traits))
	for i := range f.traits {
		f.traits[i].writeTrait(w)
	}
	w.out = append(w.out, r.rest()...)
	return f.traits
}

// skip skips the next trait if neither rule set reads or declares it and it has no optional field, and reports whether it did.
func (f *TraitFilter) skip(r *SnapshotReader) bool {
	start := r.at
	fields, name := r.List(), r.Binary()
	if r.err == nil && (fields != traitFields || f.from.traits.byName[string(name)] != nil || f.to.traits.byName[string(name)] != nil ||
		f.to.consents.find(string(name)) != nil) {
		r.at = start
		return false
	}
	r.skipPlain()
	r.Bool()
	new(position).read(r)
	return true
}

// removedMax bounds the conditions for which a [RemovedFilter] searches.
const removedMax = 8

// RemovedFilter recognizes, without decoding them, stored states that have a record of a condition which a change
// removes. The change affects those. The filter may err either way.
type RemovedFilter [][]byte

// NewRemovedFilter returns the filter for a change of rule set.
func NewRemovedFilter(from, to *RuleSet) (f RemovedFilter) {
	for i := 0; i < len(from.conds) && len(f) < removedMax; i++ {
		if _, kept := to.condition(from.conds[i].id); !kept {
			w := NewSnapshotWriter(nil)
			w.Uint(from.conds[i].id)
			f = append(f, w.Bytes())
		}
	}
	return f
}

// Matches reports whether an encoded state names a removed condition.
func (f RemovedFilter) Matches(state []byte) bool {
	return slices.ContainsFunc(f, func(id []byte) bool { return bytes.Contains(state, id) })
}
