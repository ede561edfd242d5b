package rules

import (
	"strings"

	"github.com/usher-audiences/usher/rules/audience"
	"github.com/usher-audiences/usher/rules/membership"
)

// traitLeaf compares the value at a path of the user's traits. It has no state of its own. Its result changes
// with the traits, and with time if it compares a relative date.
type traitLeaf struct {
	path    string
	name    string   // the top-level trait
	rest    []string // the path below that trait
	compare comparison
	dated   bool // compare depends on the time
	// serverOnly makes it read the latest value that a server has set for the key, which no page can choose.
	serverOnly bool
}

func (c *compiler) draftTrait(d *draft, cond *audience.Trait) {
	l := newTraitLeaf(cond.Path, c.comparison(&cond.Comparison))
	l.serverOnly = c.serverOnly
	d.leaf = l
}

func newTraitLeaf(path string, compare comparison) *traitLeaf {
	parts := strings.Split(path, ".")
	return &traitLeaf{path: path, name: parts[0], rest: parts[1:], compare: compare, dated: compare.timed()}
}

// value returns the trait whose name is the whole path or, failing that, the nested value at the path.
func (l *traitLeaf) value(ts Traits) value {
	if flat := l.root(ts, l.path); flat != nil || len(l.rest) == 0 {
		return valueOf(flat)
	}
	return stepwise(l.root(ts, l.name), l.rest)
}

// root returns a top-level trait as it counts for the leaf.
func (l *traitLeaf) root(ts Traits, name string) any {
	if l.serverOnly {
		return ts.serverValue(name)
	}
	return ts.valueFor(name, l.path)
}

// roots returns the traits on which [traitLeaf.value] depends.
func (l *traitLeaf) roots(ts Traits) (flat, nested any) {
	return l.root(ts, l.path), l.root(ts, l.name)
}

func (l *traitLeaf) holds(e *Evaluator, c condIndex) bool {
	holds, _ := l.evaluate(e, c)
	return holds
}

func (l *traitLeaf) evaluate(e *Evaluator, c condIndex) (holds bool, next int64) {
	if l.dated {
		return e.timedTruth(c, l.compare, position{}, func() value { return l.value(e.state.Traits) })
	}
	v := l.value(e.state.Traits)
	return l.compare.holds(&v, e.now), membership.Never
}

func (l *traitLeaf) observed(e *Evaluator, c condIndex) observation {
	v := l.value(e.state.Traits)
	return e.observe(c, l.compare, position{}, v)
}

func (l *traitLeaf) shortfall(_ *Evaluator, c audience.Condition, observed any) string {
	return shortOfValue(observed, c.(*audience.Trait).Operators)
}

func (l *traitLeaf) timed() bool { return l.dated }

func (l *traitLeaf) comparison() comparison { return l.compare }

func (l *traitLeaf) yield(e *Evaluator, c condIndex) valueResult {
	traits := e.state.Traits
	if e.valueScratch.serverTraits {
		traits = traits.carried(e.set.conds[c].trustedOnly)
	}
	compute := func() valueResult {
		return e.timedRows(c, l.compare, position{}, func() value { return l.value(traits) })
	}
	if len(l.rest)+len(l.compare) == 0 || e.valueScratch.serverTraits {
		return compute()
	}
	flat, nested := l.roots(traits)
	return e.memoized(l, e.withZones([]any{flat, nested}, l.compare), compute)
}

func (l *traitLeaf) zoneRules() []*zoneRule { return l.compare.zoneRules() }

func (l *traitLeaf) addLookbacks(w *lookbackWalk, c *condition, negated bool) {
	testsDate := !negated && l.compare.timed()
	w.excludesKnown = w.excludesKnown || testsDate || c.admitsEmpty(negated)
}

func (l *traitLeaf) affectedBy(k *lingerCheck, c condIndex, _ int64, p polarity) bool {
	return k.changes(l) && !k.helps(l, c, p)
}

// traitIndex finds the trait conditions that a change of traits can flip.
type traitIndex struct {
	byName map[string][]*traitPath // by the name of each trait at or above the path
}

// traitPath holds the conditions that read one path.
type traitPath struct {
	reader *traitLeaf // any of them, to look up the value
	valuePath
	capped  []decisionIndex // audiences whose max_entries, cap or enter_during takes its zone from the path
	changes []condIndex     // changed conditions: see [Evaluator.recordChanges]
}

// pathOf returns the entry of a leaf's path, after adding it.
func (ix *traitIndex) pathOf(l *traitLeaf) *traitPath {
	for _, p := range ix.byName[l.path] {
		if p.reader.path == l.path && p.reader.serverOnly == l.serverOnly {
			return p
		}
	}
	p := &traitPath{reader: l}
	for end := len(l.path); end >= 0; end = strings.LastIndexByte(l.path[:end], '.') {
		ix.byName[l.path[:end]] = append(ix.byName[l.path[:end]], p)
	}
	return p
}

func newTraitIndex(conds []condition) *traitIndex {
	ix := &traitIndex{byName: make(map[string][]*traitPath)}
	for i := range conds {
		if l, ok := conds[i].leaf.(*traitLeaf); ok {
			ix.pathOf(l).add(condIndex(i), l)
		}
		if l, ok := conds[i].leaf.(*changedLeaf); ok {
			p := ix.pathOf(l.trait)
			p.changes = append(p.changes, condIndex(i))
		}
		for _, zone := range zoneTraits(conds[i].leaf) {
			p := ix.pathOf(zone)
			p.plain = append(p.plain, condIndex(i))
		}
	}
	return ix
}

// changed touches the conditions that a change of one top-level trait can flip.
func (ix *traitIndex) changed(e *Evaluator, name string, before, after Traits) {
	for _, p := range ix.byName[name] {
		flat, nested := p.reader.roots(before)
		if nowFlat, nowNested := p.reader.roots(after); identical(flat, nowFlat) && identical(nested, nowNested) {
			continue
		}
		old, now := p.reader.value(before), p.reader.value(after)
		p.changed(e, &old, &now)
		if len(p.capped) > 0 && !old.equal(&now) {
			e.markAll(p.capped)
		}
	}
}
