package rules

import (
	"cmp"
	"slices"

	"github.com/usher-audiences/usher/rules/audience"
	"github.com/usher-audiences/usher/rules/membership"
)

// An edit gives each key a new rule set, and keeps as much of the key's state as it can. For example, take the case
// "an edit keeps, inherits or starts empty" of actors/session/testdata/spec/changes.txt:
//
//	10m  Ann views a product, and searches.
//	20m  She views another. The audience browser needs three views within an hour, so she is no member.
//	30m  An edit lowers that to two views. It also adds fan, with browser's old rule, and searcher.
//	40m  She views a third product, and searches again.
//
// At 30m, [Evaluator.Replace] treats each of the three conditions differently:
//
//   - "Three views" is unchanged, although another audience now uses it. Its state only moves to a new index (remap).
//     So the view at 40m is the third, and Ann enters fan.
//   - "Two views" is new, but counts the same events as an old condition, and inherits them (edit_inherit.go).
//     So Ann enters browser at 30m, with the cause rule_changed.
//   - "A search" is new, and no condition has retained searches. So Ann enters searcher only at 40m. This case has
//     no log. A node's backfill would find her first search there, and she would enter at 30m (edit_backfill.go).
//
// actors/partition/edit.go shows how the edit reaches every user.

// ruleDiff is the difference between two consecutive rule sets, shared by all keys.
type ruleDiff struct {
	from, to  *RuleSet
	conds     []int32 // by old index: the new index, or -1 if it was removed
	decisions []int32
	context   []int32
	// added lists the new conditions whose result may differ from that for a key without history.
	added []condIndex
	// reevaluate lists the decisions to make again for every key. The first edited of them have another rule or
	// lifecycle, and a change of level adds the rest.
	reevaluate []decisionIndex
	edited     int
	// expectable lists, by old index, the audiences that a change of level can affect.
	expectable []decisionIndex
	// shadowed holds, for audiences that moved to or from shadow status, whether they were shadows before.
	shadowed map[decisionIndex]bool
	// deleted holds the current key's exits from deleted audiences, in order.
	deleted    []Change
	migrations []migration
	held       []heldMigration
	changes    []changeMigration
}

// Replace activates another rule set for the key. Unchanged conditions keep their state. New ones inherit the
// state of old conditions that retained the same events or some of them, and add the backfill b, which may be nil. Every
// changed decision is made again.
func (e *Evaluator) Replace(rs *RuleSet, b *Backfill) {
	if e.diff == nil || e.diff.from != e.set || e.diff.to != rs {
		e.diff = newRuleDiff(e.set, rs)
	}
	diff := e.diff
	// A sweep skips a stored state that a load spares. Evaluating it here could store other deadlines, and the state
	// would then depend on whether its user was in memory.
	spared := rs.Spares(e.state, e.set)
	e.noteExpected(diff)
	e.pruneLifecycles(diff)
	diff.deleted = diff.deleted[:0]
	scope := rs.ScopeOf(e.key)
	rescoped := scope != e.set.ScopeOf(e.key)
	e.collectDeletedExits(diff, rescoped)
	if rescoped {
		e.rescope(scope)
	}
	if rescoped && scope == "" {
		b = nil // the replay took the entity's messages for a user's
	}
	inherited, held := e.collectInherited(diff), e.collectHeld(diff, b)
	changes, ledger := e.collectChanges(diff), e.inheritedLedger(diff)
	if e.Heirless {
		inherited = nil
		held = nil
		changes = nil
	}
	e.remap(diff)
	e.waits.remap(diff)
	e.state.dropEndedMeasurements(rs)
	e.use(rs)
	e.replaced, e.ledger = diff, ledger
	for _, change := range changes { // before a declaration can replace their values
		e.setChangeEnd(change.cond, change.end)
	}
	if diff.from.evaluation < archiveEvaluation && rs.evaluation >= archiveEvaluation {
		e.inferSessions()
	}
	if diff.from.evaluation != rs.evaluation || !diff.from.consents.equal(rs.consents) {
		e.applyConsents()
	}
	if b != nil {
		e.applyBackfill(b, inherited)
	}
	e.inherit(inherited, held)
	if !e.state.known || spared {
		return
	}
	e.touchAll(diff.added)
	if diff.from.evaluation != rs.evaluation { // another evaluation version may change any result
		for c := range rs.conds {
			if !rs.conds[c].onDemand {
				e.touch(condIndex(c))
			}
		}
	}
	e.markAll(diff.reevaluate)
}

// pruneLifecycles drops lifecycle data that is no longer needed, so that the result does not depend on when
// it was last evaluated: exits whose edited cooldown is over, and entries without a limit. The
// data of other audiences stays, so that the change does not affect their users.
func (e *Evaluator) pruneLifecycles(diff *ruleDiff) {
	for i := range e.state.lifecycles {
		life := &e.state.lifecycles[i]
		to := diff.decisions[life.decision]
		if to < 0 || diff.to.decisions[to].isCap() { // a cap keeps its entries through any edit
			continue
		}
		old, now := e.set.decisions[life.decision].audience, diff.to.decisions[to].audience
		if life.exited && old.Cooldown != now.Cooldown && later(life.exitAt, old.Cooldown) <= e.now {
			life.exited, life.exitAt = false, 0
		}
		if !diff.keepsEntries(old.MaxEntries, now.MaxEntries) {
			life.entries = nil
		}
	}
}

// keepsEntriesEvaluation is the first evaluation whose edits keep the entries of max_entries under another period.
const keepsEntriesEvaluation = 21

// keepsEntries reports whether the entries that an audience's old limit remembers count for its new one. Either may be nil.
func (diff *ruleDiff) keepsEntries(old, now *audience.MaxEntries) bool {
	if old == nil || now == nil {
		return false
	}
	return old.Per == now.Per || diff.to.storedBy >= keepsEntriesEvaluation
}

// collectDeletedExits collects the key's exits from deleted audiences, or from all.
func (e *Evaluator) collectDeletedExits(diff *ruleDiff, all bool) {
	for _, rec := range e.state.members {
		dec := &e.set.decisions[rec.decision]
		if rec.member && (all || diff.decisions[rec.decision] < 0) && dec.audience.Definition != nil {
			diff.deleted = append(diff.deleted, Change{
				Audience: dec.audience, Kind: membership.Exited, Shadow: dec.audience.Status == audience.Shadow, HeldOut: rec.heldOut, gone: true,
			})
		}
	}
	slices.SortFunc(diff.deleted, func(a, b Change) int { return cmp.Compare(a.Audience.Audience, b.Audience.Audience) })
}

// emitDeletedExits emits the pending exits from deleted audiences for which due is true.
func (e *Evaluator) emitDeletedExits(due func(membership.AudienceKey) bool) {
	for e.replaced != nil && len(e.replaced.deleted) > 0 && due(e.replaced.deleted[0].Audience.Audience) {
		e.changes = append(e.changes, e.replaced.deleted[0])
		e.replaced.deleted = e.replaced.deleted[1:]
	}
}

// remap renumbers the state's records and drops those without a successor.
func (e *Evaluator) remap(diff *ruleDiff) {
	st := e.state
	e.saveOccurrences()
	st.summaries = nil
	e.remapConditions(diff)
	st.context = remap(st.context, func(r *contextRecord) bool { return renumber(&r.path, diff.context) })
	for _, r := range st.values {
		if to := diff.conds[r.cond]; to >= 0 {
			rearrange(r.values, diff.from.conds[r.cond].valueNames, diff.to.conds[to].valueNames)
		}
	}
	st.values = remap(st.values, func(r *valuesRecord) bool { return renumber(&r.cond, diff.conds) })
	st.bits = remap(st.bits, func(r *bitsRecord) bool { return renumber(&r.cond, diff.conds) })
	st.sums = remap(st.sums, func(r *sumRecord) bool { return renumber(&r.cond, diff.conds) })
	st.remapSlices(diff.conds)
	st.members = remap(st.members, func(r *membershipState) bool { return renumber(&r.decision, diff.decisions) })
	slices.SortFunc(st.members, func(a, b membershipState) int { return cmp.Compare(a.decision, b.decision) })
	st.lifecycles = remap(st.lifecycles, func(r *lifecycleRecord) bool { return renumber(&r.decision, diff.decisions) })
	slices.SortFunc(st.lifecycles, func(a, b lifecycleRecord) int { return cmp.Compare(a.decision, b.decision) })
}

// remapConditions renumbers condition records and moves their occurrences. Every rule set numbers conditions
// by id, so their order is unchanged.
func (e *Evaluator) remapConditions(diff *ruleDiff) {
	st := e.state
	records, references := st.records[:0], st.references[:0]
	for i := range st.records {
		rec, own := st.records[i], st.referencesOf(i)
		if renumber(&rec.cond, diff.conds) {
			rec.from = uint32(len(references))
			records, references = append(records, rec), append(references, own...)
		}
	}
	st.records, st.references = records, references
}

func remap[T any](records []T, kept func(*T) bool) []T {
	out := records[:0]
	for _, r := range records {
		if kept(&r) {
			out = append(out, r)
		}
	}
	clear(records[len(out):]) // release the references in the unused tail
	return out
}

func renumber[I ~uint32 | int](i *I, to []int32) bool {
	n := to[*i]
	*i = I(max(n, 0))
	return n >= 0
}

func newRuleDiff(from, to *RuleSet) *ruleDiff {
	diff := &ruleDiff{from: from, to: to, shadowed: make(map[decisionIndex]bool)}
	diff.conds = make([]int32, len(from.conds))
	for i := range from.conds {
		diff.conds[i] = -1
		if at, ok := to.condition(from.conds[i].id); ok {
			diff.conds[i] = int32(at)
		}
	}
	for i := range to.conds {
		c := &to.conds[i]
		if _, kept := from.condition(c.id); !kept && !c.startsEmpty() && !c.onDemand {
			diff.added = append(diff.added, condIndex(i))
		}
	}
	diff.context = make([]int32, len(from.context))
	for i := range from.context {
		diff.context[i] = int32(slices.IndexFunc(to.context, func(p contextPath) bool { return p.path == from.context[i].path }))
	}
	diff.decisions = make([]int32, len(from.decisions))
	same := make([]bool, len(to.decisions))
	for i := range from.decisions {
		old := &from.decisions[i]
		at, ok := to.decisionByName[old.name]
		if !ok || from.scopeName(old.scope) != to.scopeName(to.decisions[at].scope) { // another scope makes it a new audience
			diff.decisions[i] = -1
			continue
		}
		diff.decisions[i] = int32(at)
		now := &to.decisions[at]
		same[at] = old.fingerprint == now.fingerprint && from.evaluation == to.evaluation
		if old.audience.Definition != nil && (old.audience.Status == audience.Shadow) != (now.audience.Status == audience.Shadow) {
			diff.shadowed[at] = old.audience.Status == audience.Shadow
		}
	}
	for i, kept := range same {
		if !kept {
			diff.reevaluate = append(diff.reevaluate, decisionIndex(i))
		}
	}
	diff.planMigrations()
	diff.findRedefined()
	diff.findReloaded()
	diff.edited = len(diff.reevaluate)
	diff.findCorrected()
	return diff
}
