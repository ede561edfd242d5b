package rules

import (
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/usher-audiences/usher/rules/audience"
	"github.com/usher-audiences/usher/rules/membership"
)

// changedLeaf is true for a duration after a trait has changed. Its whole state is the deadline of its record, which
// exists only while it is true. The record has no occurrences, so no backfill or identity merge passes it on.
type changedLeaf struct {
	trait    *traitLeaf // only to look up the value
	from, to comparison
	mode     caseMode
	within   audience.Millis
	// change is equal for conditions that differ only in within.
	change string
}

// changeAgeMax is the age, in milliseconds, beyond which a message is imported history and not news.
const changeAgeMax = dayMillis

func (c *compiler) draftChanged(d *draft, cond *audience.Changed) {
	anyWindow := *cond
	anyWindow.Within = 0
	d.leaf = &changedLeaf{
		trait:  newTraitLeaf(cond.Path, nil),
		from:   c.comparison(&cond.From),
		to:     c.comparison(&cond.To),
		mode:   modeOf(&audience.Comparison{IgnoreCase: cond.From.IgnoreCase || cond.To.IgnoreCase}),
		within: cond.Within,
		change: c.inScope(audience.CanonicalCondition(&anyWindow)),
	}
}

// changeEnd returns when a changed condition turns false, and false if it has no record of a change.
func (s *State) changeEnd(c condIndex) (end int64, recorded bool) {
	i, ok := s.search(c)
	if !ok || s.records[i].next == membership.Never {
		return membership.Never, false
	}
	return s.records[i].next, true
}

// setChangeEnd makes a changed condition true until an instant. Never makes it false.
func (e *Evaluator) setChangeEnd(c condIndex, end int64) {
	i, ok := e.state.search(c)
	if !ok && end == membership.Never {
		return
	}
	if !ok {
		e.state.insertRecord(i, c, false)
	}
	e.state.records[i].next = end
	e.touch(c)
}

func (l *changedLeaf) evaluate(e *Evaluator, c condIndex) (holds bool, next int64) {
	if end, recorded := e.state.changeEnd(c); recorded && e.now < end {
		return true, end
	}
	return false, membership.Never
}

func (l *changedLeaf) observed(e *Evaluator, _ condIndex) observation {
	current := l.trait.value(e.state.Traits)
	return observation{value: current.plain()}
}

func (l *changedLeaf) shortfall(e *Evaluator, _ audience.Condition, _ any) string {
	current := l.trait.value(e.state.Traits)
	unseen := "no such change was seen in the last " + l.within.String()
	acceptsFirstValue := e.scope == 0 && l.from.holds(&value{}, e.now)
	switch arrived := l.to.holds(&current, e.now); {
	case arrived && acceptsFirstValue:
		return unseen + "; a user's first identify is no change, so welcome new users with {trait: created_at, within_last: 1d}"
	case arrived:
		return unseen
	case current.kind == missingValue:
		return "it is not set"
	}
	return "it has another value"
}

func (l *changedLeaf) addLookbacks(*lookbackWalk, *condition, bool) {}

func (l *changedLeaf) affectedBy(k *lingerCheck, c condIndex, _ int64, _ polarity) bool {
	_, recorded := k.other.changeEnd(c)
	return recorded || k.changes(l.trait)
}

// same reports whether two values differ at most in their spelling, as 5 and "5.0" do, or in the order of a list.
func (l *changedLeaf) same(a, b any) bool {
	v, w := valueOf(a), valueOf(b)
	switch {
	case v.kind == listValue && w.kind == listValue:
		if len(v.list()) != len(w.list()) {
			return false
		}
		return slices.EqualFunc(v.list(), w.list(), l.same) || l.unordered(a) == l.unordered(b)
	case v.kind == objectValue && w.kind == objectValue:
		return maps.EqualFunc(v.object(), w.object(), l.same)
	case v.kind == numberValue && w.kind == numberValue: // eq would round long integers
		return v.equal(&w)
	case v.kind == textValue && w.kind == textValue:
		return v.reads(w.text, l.mode) || withoutZeroFraction(v.text) == withoutZeroFraction(w.text)
	case v.scalar() && w.scalar():
		return v.is(&w, l.mode) || w.is(&v, l.mode)
	}
	return v.kind == w.kind
}

// unordered returns a text that is equal for values whose lists differ only in order. Sorting such texts keeps the
// comparison of long lists from being quadratic.
func (l *changedLeaf) unordered(x any) string {
	v := valueOf(x)
	var members []string
	switch {
	case v.kind == listValue:
		for _, member := range v.list() {
			members = append(members, l.unordered(member))
		}
		slices.Sort(members)
		return "[" + strings.Join(members, ",") + "]"
	case v.kind == objectValue:
		for _, name := range slices.Sorted(maps.Keys(v.object())) {
			members = append(members, strconv.Quote(name)+":"+l.unordered(v.object()[name]))
		}
		return "{" + strings.Join(members, ",") + "}"
	case !v.scalar():
		return "null"
	}
	text, _ := v.asText()
	if l.mode == caseFolded {
		text = strings.ToLower(text)
	}
	return strconv.Quote(withoutZeroFraction(text))
}

// withoutZeroFraction removes the ".0" that an export appends to an integer. Other zeros stay, because the version
// 1.10 is not 1.1.
func withoutZeroFraction(text string) string {
	whole, found := strings.CutSuffix(text, ".0")
	digits := strings.TrimPrefix(whole, "-")
	if found && digits != "" && strings.Trim(digits, "0123456789") == "" {
		return whole
	}
	return text
}

// follow updates the condition after the traits were before. isNews says that a different value is a change, and not
// merely a replacement.
func (l *changedLeaf) follow(e *Evaluator, c condIndex, before Traits, isNews bool) {
	old, now := l.trait.value(before), l.trait.value(e.state.Traits)
	switch {
	case !l.to.holds(&now, e.now):
		e.setChangeEnd(c, membership.Never)
	case l.same(old.plain(), now.plain()):
	case !isNews:
		e.setChangeEnd(c, membership.Never)
	case l.from.holds(&old, e.now):
		e.setChangeEnd(c, later(e.now, l.within))
	case l.from.holds(&now, e.now): // it is back where it came from
		e.setChangeEnd(c, membership.Never)
	}
}

// appliedUpdate is a trait update that has just been merged into the state.
type appliedUpdate struct {
	*TraitUpdate
	before  Traits
	evicted []string
	by      setBy
	at      int64 // event time
}

// isNews reports whether a new value at a path says that the trait has just changed.
func (e *Evaluator) isNews(u *appliedUpdate, path *traitLeaf) bool {
	isRoot := func(name string) bool { return name == path.name || name == path.path }
	if u.Imported || e.now-u.at > changeAgeMax || slices.ContainsFunc(u.evicted, isRoot) {
		return false
	}
	if old := path.value(u.before); old.kind == missingValue {
		return e.hasProfile(u.before) || e.isNewFirstTrait(u, path)
	}
	wasServers := u.before.ownedAbove(path.path, guestAuthority) && !u.before.yieldsToPage(path.path)
	takesOver := u.by.authority() == serverAuthority && !wasServers
	return !takesOver
}

// hasProfile reports whether a key's first traits have arrived. A lone timezone does not show that: a gateway copies
// it from the context of calls that have no traits.
func (e *Evaluator) hasProfile(traits Traits) bool {
	if len(traits) == 1 && traits[0].name == timezoneTrait {
		return !e.set.level.IgnoresLoneTimezone()
	}
	return len(traits) > 0
}

// isNewFirstTrait reports whether one of a key's first traits is known to be new. Others may have had their values for
// years, as in an old customer's first identify call, or in an expired order that a server sends again.
func (e *Evaluator) isNewFirstTrait(u *appliedUpdate, path *traitLeaf) bool {
	if !e.set.level.CountsFirstTraits() || u.ofEvent {
		return false
	}
	if slices.Contains(u.initial, any(path.name)) || slices.Contains(u.initial, any(path.path)) {
		return true // the sync's last run found no value
	}
	owned := e.scope > 0 && e.set.entities[e.scope-1].Owned
	return owned && e.state.latest != position{}
}

// recordChanges updates the changed conditions that read a trait, which an update has set or evicted. A second call
// for the same condition has no further effect.
func (e *Evaluator) recordChanges(name string, u *appliedUpdate) {
	for _, p := range e.set.traits.byName[name] {
		for _, c := range p.changes {
			if cond := &e.set.conds[c]; cond.scope == e.scope {
				cond.leaf.(*changedLeaf).follow(e, c, u.before, e.isNews(u, p.reader))
			}
		}
	}
}

// dropReplacedChanges ends the changed conditions whose value a merge or a declaration has replaced.
func (e *Evaluator) dropReplacedChanges(before Traits) {
	for _, rec := range e.state.records {
		if l, ok := e.set.conds[rec.cond].leaf.(*changedLeaf); ok {
			l.follow(e, rec.cond, before, false)
		}
	}
}

// dropChanges ends all changed conditions.
func (e *Evaluator) dropChanges() {
	for _, rec := range e.state.records {
		if e.set.conds[rec.cond].readsChange() {
			e.setChangeEnd(rec.cond, membership.Never)
		}
	}
}

func (c *condition) readsChange() bool {
	_, ok := c.leaf.(*changedLeaf)
	return ok
}

// changeMigration is a new changed condition, and the old ones that differ from it only in within.
type changeMigration struct {
	to   condIndex
	from []condIndex
}

// inheritedChange is the state that a new changed condition inherits.
type inheritedChange struct {
	cond condIndex
	end  int64
}

func (diff *ruleDiff) planChangeMigrations() {
	old := make(map[string][]condIndex)
	for i := range diff.from.conds {
		if l, ok := diff.from.conds[i].leaf.(*changedLeaf); ok {
			old[l.change] = append(old[l.change], condIndex(i))
		}
	}
	for i := range diff.to.conds {
		l, ok := diff.to.conds[i].leaf.(*changedLeaf)
		if !ok || len(old[l.change]) == 0 {
			continue
		}
		if _, kept := diff.from.condition(diff.to.conds[i].id); !kept {
			diff.changes = append(diff.changes, changeMigration{to: condIndex(i), from: old[l.change]})
		}
	}
}

// collectChanges returns the latest change of each new condition's predecessors, if it is still within the new window.
// It runs under the old rule set.
func (e *Evaluator) collectChanges(diff *ruleDiff) (all []inheritedChange) {
	for _, m := range diff.changes {
		within := diff.to.conds[m.to].leaf.(*changedLeaf).within
		end := e.now
		for _, from := range m.from {
			if oldEnd, recorded := e.state.changeEnd(from); recorded {
				changedAt := oldEnd - int64(diff.from.conds[from].leaf.(*changedLeaf).within)
				end = max(end, later(changedAt, within))
			}
		}
		if end > e.now {
			all = append(all, inheritedChange{cond: m.to, end: end})
		}
	}
	return all
}
