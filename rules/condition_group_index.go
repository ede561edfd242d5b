package rules

import (
	"cmp"
	"math"
	"slices"
	"strings"
	"time"

	"github.com/usher-audiences/usher/rules/audience"
)

// groupKey identifies a group: by a property's text, or by the start of a calendar period.
type groupKey struct {
	text  string
	start int64
	slot  bool // not a group, but a quarter of an hour: see bucketOf
}

// groupKeys finds the group of an occurrence.
type groupKeys struct {
	leaf       *groupLeaf
	zone       *time.Location // nil for a property
	start, end int64          // the period that was last looked up
}

func (l *groupLeaf) keys(e *Evaluator) groupKeys {
	if l.periodZone == nil {
		return groupKeys{leaf: l}
	}
	return groupKeys{leaf: l, zone: l.periodZone.location(e)}
}

func (k *groupKeys) groupOf(at int64, text string) groupKey {
	if k.zone == nil {
		return groupKey{text: text}
	}
	if at < k.start || at >= k.end {
		k.start, k.end = periodBounds(k.leaf.period, at, k.zone)
	}
	return groupKey{start: k.start}
}

// bucketOf returns the set of occurrences of which a count keeps the newest. That is the
// group, unless the user's zone can change. Then it is the quarter of an hour, because every
// zone's days begin at such a boundary.
func (k *groupKeys) bucketOf(at int64, text string) groupKey {
	if !k.leaf.zoneVaries {
		return k.groupOf(at, text)
	}
	return groupKey{start: time.UnixMilli(at).Truncate(15 * time.Minute).UnixMilli(), slot: true}
}

// groupIndex is the summary of a condition with per: the aggregate of each group over the
// occurrences from an instant on. Adding or removing an occurrence touches only its group.
type groupIndex struct {
	groupKeys
	from     int64
	groups   map[groupKey]*group
	stale    []*group // changed since the last refresh
	holding  int      // groups that satisfied the comparison at the last refresh
	ranked   []*group // those groups if the leaf ranks; largest last, since new ones mostly go there
	keyBytes int

	pool []*group // a scratch index reuses its groups
	used int      // of pool; -1 in a summary
}

// group is one group of a groupIndex.
type group struct {
	key     groupKey
	moments []moment // of all its retained occurrences, ascending
	tally            // of those in the window
	stale   bool

	// As of the last refresh.
	holds  bool
	value  float64
	latest moment
	entry  any // the group as a member of a value; nil until it is needed
}

// index returns the index of the i-th record. That of a record with few occurrences is built
// in scratch memory, and is valid until the next call.
func (l *groupLeaf) index(e *Evaluator, i int) *groupIndex {
	st, keys := e.state, l.keys(e)
	c := st.records[i].cond
	if ix, ok := st.summaries[c].(*groupIndex); ok {
		if ix.zone == keys.zone || ix.zone.String() == keys.zone.String() {
			return ix
		}
		delete(st.summaries, c)
	}
	refs := st.referencesOf(i)
	if len(refs) > e.unindexedMax || (l.ranks && e.large(st.valuesOf(c))) {
		return e.summaryOf(i, func() summary {
			return &groupIndex{groupKeys: keys, from: l.from(e), groups: make(map[groupKey]*group), used: -1}
		}).(*groupIndex)
	}
	ix := &e.groupScratch.index
	clear(ix.groups)
	if ix.groups == nil {
		ix.groups = make(map[groupKey]*group)
	}
	*ix = groupIndex{groupKeys: keys, from: l.from(e), groups: ix.groups, stale: ix.stale[:0], ranked: ix.ranked[:0], pool: ix.pool}
	bits, values := st.bitsOf(c), st.valuesOf(c)
	for at := sinceOffset(refs); at < len(refs); at++ {
		ix.add(occurrence{moment: st.moments[refs[at].moment()], bits: bits[at]}, keyAt(values, at))
	}
	return ix
}

// touch returns a group, which it creates if necessary, and marks it as changed.
func (ix *groupIndex) touch(key groupKey) *group {
	g := ix.groups[key]
	if g == nil {
		g = ix.newGroup()
		g.key, ix.groups[key] = key, g
	}
	if !g.stale {
		g.stale, ix.stale = true, append(ix.stale, g)
	}
	return g
}

func (ix *groupIndex) newGroup() *group {
	if ix.used < 0 {
		return &group{}
	}
	if ix.used == len(ix.pool) {
		ix.pool = append(ix.pool, &group{})
	}
	g := ix.pool[ix.used]
	ix.used++
	*g = group{moments: g.moments[:0], tally: tally{sorted: g.sorted[:0]}}
	return g
}

func (ix *groupIndex) added(_ *Evaluator, o occurrence, values []any) {
	if !o.since {
		ix.add(o, keyAt(values, 0))
	}
}

func (ix *groupIndex) add(o occurrence, text string) {
	ix.keyBytes += len(text)
	g := ix.touch(ix.groupOf(o.at, text))
	g.insert(o.moment)
	if o.at >= ix.from {
		g.count(ix.leaf.of, o.bits, 1)
	}
	if ix.slotted() {
		ix.touch(ix.bucketOf(o.at, text)).insert(o.moment)
	}
}

func (ix *groupIndex) removed(o occurrence, values []any) {
	if o.since {
		return
	}
	text := keyAt(values, 0)
	ix.keyBytes -= len(text)
	g := ix.touch(ix.groupOf(o.at, text))
	g.remove(o.moment)
	if o.at >= ix.from {
		g.count(ix.leaf.of, o.bits, -1)
	}
	if ix.slotted() {
		ix.touch(ix.bucketOf(o.at, text)).remove(o.moment)
	}
}

// slotted reports whether the index has buckets beside its groups.
func (ix *groupIndex) slotted() bool {
	return ix.leaf.zoneVaries && ix.leaf.perGroup > 0 && ix.used < 0
}

func (g *group) search(m moment) int {
	at, _ := slices.BinarySearchFunc(g.moments, m, func(a, b moment) int { return compareMoments(&a, &b) })
	return at
}

func (g *group) insert(m moment) { g.moments = slices.Insert(g.moments, g.search(m), m) }

func (g *group) remove(m moment) {
	at := g.search(m)
	g.moments = deleteRange(g.moments, at, at+1)
}

// moveTo moves the start of the window of the i-th record's index.
func (ix *groupIndex) moveTo(st *State, i int, from int64) {
	if from == ix.from {
		return
	}
	c, refs := st.records[i].cond, st.referencesOf(i)
	begin := st.before(refs, ix.from)
	end := st.before(refs, from)
	sign := -1
	if end < begin {
		begin, end = end, begin
		sign = 1
	}
	bits, values := st.bitsOf(c), st.valuesOf(c)
	for at := max(begin, sinceOffset(refs)); at < end; at++ {
		ix.touch(ix.groupOf(st.moments[refs[at].moment()].at, keyAt(values, at))).count(ix.leaf.of, bits[at], sign)
	}
	ix.from = from
}

// satisfying compares the groups that changed, and returns how many groups satisfy the
// comparison.
func (ix *groupIndex) satisfying() int {
	for _, g := range ix.stale {
		ix.enlist(g, -1)
		g.stale = false
		g.holds = false
		g.entry = nil
		if g.n > 0 {
			g.value, g.latest = g.result(ix.leaf.of), g.moments[len(g.moments)-1]
			g.holds = ix.leaf.compare.holds(&value{kind: numberValue, number: g.value}, 0)
		}
		ix.enlist(g, 1)
		if len(g.moments) == 0 {
			delete(ix.groups, g.key)
		}
	}
	clear(ix.stale)
	ix.stale = ix.stale[:0]
	return ix.holding
}

// enlist adds a satisfying group to the count and the ranking, or with sign -1 removes it.
func (ix *groupIndex) enlist(g *group, sign int) {
	if !g.holds {
		return
	}
	ix.holding += sign
	if !ix.leaf.ranks {
		return
	}
	if at, _ := slices.BinarySearchFunc(ix.ranked, g, func(a, b *group) int { return compareGroups(b, a) }); sign > 0 {
		ix.ranked = slices.Insert(ix.ranked, at, g)
	} else {
		ix.ranked = deleteRange(ix.ranked, at, at+1)
	}
}

// compareGroups orders groups by descending value, then by latest occurrence, then by key.
func compareGroups(a, b *group) int {
	if a.value != b.value {
		return cmp.Compare(b.value, a.value)
	}
	return cmp.Or(compareMoments(&b.latest, &a.latest), strings.Compare(a.key.text, b.key.text), cmp.Compare(a.key.start, b.key.start))
}

// tally is an aggregate to which numbers can be added and from which they can be removed,
// exactly and in any order.
type tally struct {
	n        int
	sum      decimal
	sorted   []uint64 // the numbers of min and max, or the hashes of distinct
	distinct int
}

// count adds an occurrence's bits, or with sign -1 removes them. Of is nil for a count.
func (t *tally) count(of *aggregateLeaf, bits uint64, sign int) {
	t.n += sign
	switch x := math.Float64frombits(bits); {
	case of == nil:
	case of.summed():
		t.sum = t.sum.plus(decimalOf(float64(sign) * x))
	case of.kind == audience.Distinct:
		at, _ := slices.BinarySearch(t.sorted, bits)
		t.edit(at, bits, sign)
	default:
		at, _ := slices.BinarySearchFunc(t.sorted, x, func(a uint64, b float64) int { return cmp.Compare(math.Float64frombits(a), b) })
		t.edit(at, bits, sign)
	}
}

// edit inserts or removes the first of the equal members of sorted.
func (t *tally) edit(at int, bits uint64, sign int) {
	if sign < 0 {
		t.sorted = deleteRange(t.sorted, at, at+1)
	}
	if at == len(t.sorted) || t.sorted[at] != bits {
		t.distinct += sign
	}
	if sign > 0 {
		t.sorted = slices.Insert(t.sorted, at, bits)
	}
}

// result returns the aggregate of at least one occurrence.
func (t *tally) result(of *aggregateLeaf) float64 {
	switch {
	case of == nil:
		return float64(t.n)
	case of.kind == audience.Distinct:
		return float64(t.distinct)
	case of.kind == audience.Min:
		return math.Float64frombits(t.sorted[0]) + 0 // the sum turns -0 into 0
	case of.kind == audience.Max:
		return math.Float64frombits(t.sorted[len(t.sorted)-1]) + 0
	}
	return of.mean(t.sum, t.n).number + 0
}
