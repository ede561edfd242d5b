package rules

import (
	"cmp"
	"math"
	"slices"
	"sort"
	"strconv"
	"strings"
	"time"

	"github.com/usher-audiences/usher/rules/audience"
	"github.com/usher-audiences/usher/rules/membership"
)

// groupLeaf is a count or an aggregate with per. It is true while enough groups satisfy
// its comparison.
//
// It retains one occurrence for each number and group of an event, ordered by moment and then by key. The key
// of a property is the occurrence's value; that of a calendar period follows from the moment. A count retains
// only as many of each group's newest occurrences as its comparison can distinguish. Everything else is
// derived: see [groupIndex].
type groupLeaf struct {
	window
	of       *aggregateLeaf // the source and kind of an aggregate; nil for a count
	compare  comparison
	need     int  // satisfying groups
	rising   bool // a group never starts to satisfy the comparison by losing an occurrence
	perGroup int  // occurrences to keep per group; 0 keeps all
	keep     int  // OccurrencesMax, less in a test
	ranks    bool // the index keeps the satisfying groups in order

	key  *pathNode  // nil for calendar periods
	rows *groupRows // set if the key and the aggregated path may lie in one list

	period     audience.Period
	periodZone *zoneRule
	zoneVaries bool // a trait names the zone
}

// groupLookahead is how many expiring occurrences an evaluation examines to find the next
// change. Beyond them it returns a lower bound, and looks further at that instant.
const groupLookahead = 32

func (c *compiler) draftGroupedCount(d *draft, cond *audience.Count) {
	l := &groupLeaf{compare: c.comparison(&audience.Comparison{Place: cond.Place, Path: "count", Operators: cond.Count})}
	t := newThreshold(l.compare)
	l.perGroup, l.rising = t.settled+1, t.rising()
	c.draftGroups(d, l, cond.Per, cond.Within)
	d.setEvents("per "+cond.Per.Key()+" count", &cond.Match, cond.Since)
	c.draftFeeds(d, &cond.Match, cond.Since)
}

func (c *compiler) draftGroupedAggregate(d *draft, cond *audience.Aggregate) {
	l := &groupLeaf{
		of:      &aggregateLeaf{kind: cond.Kind},
		compare: c.comparison(&audience.Comparison{Place: cond.Place, Path: string(cond.Kind), Operators: cond.Operators}),
		rows:    c.groupRows(cond.Per.Path, cond.Property),
	}
	if cond.Kind == audience.Distinct {
		t := newThreshold(l.compare)
		l.rising = t.rising()
	}
	source := c.draftSource(l.of, cond)
	c.draftGroups(d, l, cond.Per, cond.Within)
	d.reads = []*typedRead{l.of.read}
	d.setEvents("per "+cond.Per.Key()+" "+source, &cond.Match, cond.Since)
	c.draftFeeds(d, &cond.Match, cond.Since)
}

func (c *compiler) draftGroups(d *draft, l *groupLeaf, per *audience.Per, within audience.Window) {
	l.window = newWindow(within)
	l.need = per.Groups
	l.keep = audience.OccurrencesMax
	if per.Calendar == "" {
		l.key, d.width = c.rs.paths.add(per.Path), 1
	} else {
		l.period = per.Calendar
		l.periodZone = newZoneRule(per.Zone)
		l.zoneVaries = per.Zone.Trait != ""
	}
	if d.value == nil {
		d.setStateful(l)
		return
	}
	l.perGroup = 0
	l.ranks = true
	d.label = d.value.def.Of.Label()
	d.setStateful(&groupValue{l, d.value.def.Keep})
}

// rising reports whether the result is false up to some count and true from there on.
func (t *threshold) rising() bool {
	return len(t.flips) == 0 || (len(t.flips) == 1 && t.holds(t.settled))
}

func (l *groupLeaf) zoneRules() []*zoneRule {
	return []*zoneRule{l.zone, l.periodZone}
}

func (l *groupLeaf) format() stateFormat {
	return stateFormat{hasBits: true, partialEvents: l.of == nil}
}

func (l *groupLeaf) canInherit(old leaf) (useful, total bool) {
	_, useful = old.(groupingLeaf)
	return useful, false
}

func (l *groupLeaf) retainsEnoughFor(successor leaf) bool {
	next, ok := successor.(groupingLeaf)
	if !ok {
		return false
	}
	if l.perGroup == 0 {
		return true
	}
	needed := next.grouped().perGroup
	return needed > 0 && needed <= l.perGroup
}

func (l *groupLeaf) addLookbacks(w *lookbackWalk, c *condition, negated bool) {
	w.add(c, c.admitsEmpty(negated) || (!negated && l.compare.boundedAbove()))
}

// groupingLeaf is a [groupLeaf], or a leaf that embeds one.
type groupingLeaf interface{ grouped() *groupLeaf }

func (l *groupLeaf) grouped() *groupLeaf { return l }

// explain lists an event once, however many groups it is in.
func (l *groupLeaf) explain(e *Evaluator, c condIndex, _ audience.Condition, x *membership.Explained) {
	l.explainEvents(x, slices.CompactFunc(l.inside(e, c), func(a, b occurrence) bool { return a.moment == b.moment }))
}

// live returns the index of the i-th record at e.now, and the occurrences that count.
func (l *groupLeaf) live(e *Evaluator, i int) (*groupIndex, []reference) {
	ix, from := l.index(e, i), l.from(e)
	ix.moveTo(e.state, i, from)
	refs := e.state.referencesOf(i)
	refs = refs[sinceOffset(refs):]
	return ix, refs[e.state.before(refs, from):]
}

func (l *groupLeaf) evaluate(e *Evaluator, c condIndex) (holds bool, next int64) {
	st := e.state
	i, ok := st.search(c)
	if !ok {
		return false, membership.Never
	}
	ix, refs := l.live(e, i)
	holds = ix.satisfying() >= l.need
	switch {
	case l.last == 0:
		return holds, l.resets(e, refs, holds)
	case l.rising && !holds:
		return false, membership.Never
	}
	// An expiring occurrence changes one group at most, so slack of them change nothing.
	switch slack := max(ix.holding-l.need, l.need-ix.holding-1); {
	case slack >= len(refs):
		return holds, membership.Never
	case slack >= groupLookahead && !e.explaining:
		return holds, st.moments[refs[slack].moment()].at + l.last
	}
	for gone := 0; gone < len(refs); {
		at := st.moments[refs[gone].moment()].at
		gone = st.before(refs, at+1)
		if gone > groupLookahead && !e.explaining {
			return holds, at + l.last
		}
		ix.moveTo(st, i, at+1)
		holdsThen := ix.satisfying() >= l.need
		if holdsThen != holds {
			return holds, at + l.last
		}
	}
	return holds, membership.Never
}

func (l *groupLeaf) observed(e *Evaluator, c condIndex) observation {
	i, ok := e.state.search(c)
	if !ok {
		return observation{value: 0}
	}
	ix, live := l.live(e, i)
	return observation{value: ix.satisfying(), inexact: e.state.incomplete(i, len(live))}
}

// incomplete reports whether occurrences that the i-th record dropped at a limit may still be in the window.
// They are older than all retained ones, of which live are in the window.
func (s *State) incomplete(i, live int) bool {
	refs := s.referencesOf(i)
	return s.records[i].truncated && live == len(refs)-sinceOffset(refs)
}

func (l *groupLeaf) shortfall(_ *Evaluator, _ audience.Condition, observed any) string {
	n, _ := observed.(int)
	if l.need-n == 1 {
		return "1 more group"
	}
	return strconv.Itoa(l.need-n) + " more groups"
}

func (l *groupLeaf) feed(e *Evaluator, c condIndex, as marks) (touched bool) {
	floor := l.floor(e)
	if as&since != 0 {
		e.state.clearTruncated(c, max(floor, e.position.at))
		e.resetSince(c, floor)
		return true
	}
	samples, complete := l.samples(e)
	if len(samples) == 0 {
		return false
	}
	e.state.clearTruncated(c, floor)
	i, _, ok := e.findSlot(c, floor)
	if !ok {
		return true // older occurrences may have been dropped
	}
	var key [1]any
	for n, s := range samples {
		if l.key != nil && (n == 0 || s.key != samples[n-1].key) {
			key[0] = e.state.ownKey(c, s.key, n < fewOccurrences)
		}
		l.join(e, c, i, newOccurrence(&e.position, s.bits), key[:e.set.conds[c].width])
	}
	e.state.records[i].truncated = e.state.records[i].truncated || !complete
	l.trim(e, c, i)
	return true
}

// clearTruncated makes a condition exact again if its oldest occurrence is before an instant, and so about to
// be dropped: those dropped at a limit were older still.
func (s *State) clearTruncated(c condIndex, instant int64) {
	if i, ok := s.search(c); ok && s.records[i].truncated {
		refs := s.referencesOf(i)
		s.records[i].truncated = s.before(refs[sinceOffset(refs):], instant) == 0
	}
}

// ownKey returns a group key that does not keep the event's body alive. With share, it uses the memory of an equal
// recent key. That is pointless once all recent keys are the event's own.
func (s *State) ownKey(c condIndex, key string, share bool) any {
	values := s.valuesOf(c)
	for at := max(0, len(values)-fewOccurrences); share && at < len(values); at++ {
		if text, ok := values[at].(string); ok && text == key {
			return values[at]
		}
	}
	return strings.Clone(key)
}

// keyAt returns the group key of the at-th occurrence among values; a calendar period has none.
func keyAt(values []any, at int) string {
	if at >= len(values) {
		return ""
	}
	text, _ := values[at].(string)
	return text
}

// upToKey returns how many occurrences of the i-th record are not after a moment and key,
// and whether the last of these has both.
func (s *State) upToKey(i int, m *moment, key string) (n int, found bool) {
	refs, values := s.referencesOf(i), s.valuesOf(s.records[i].cond)
	compare := func(at int) int {
		if order := compareMoments(&s.moments[refs[at].moment()], m); order != 0 {
			return order
		}
		return strings.Compare(keyAt(values, at), key)
	}
	n = len(refs)
	if n > 0 && compare(n-1) > 0 { // most occurrences are the latest
		n = sort.Search(n, func(at int) bool { return compare(at) > 0 })
	}
	return n, n > 0 && compare(n-1) == 0
}

func (l *groupLeaf) join(e *Evaluator, _ condIndex, i int, o occurrence, values []any) {
	key := keyAt(values, 0)
	at, found := e.state.upToKey(i, &o.moment, key)
	switch {
	case at < sinceOffset(e.state.referencesOf(i)):
	case o.since:
		e.insertSorted(i, o, values)
	case l.of != nil || !found:
		e.put(i, at, o, values...)
		for more := l.perGroup > 0; more; {
			more = l.dropSurplus(e, i, o.at, key)
		}
	}
}

// dropSurplus drops the oldest occurrence of a count's bucket if it has too many, and reports
// whether it did. The bucket is that of an event time and key.
func (l *groupLeaf) dropSurplus(e *Evaluator, i int, at int64, key string) bool {
	st := e.state
	refs := st.referencesOf(i)
	if len(refs) <= l.perGroup {
		return false
	}
	oldest, n := 0, 0
	if len(refs) > e.unindexedMax {
		ix := l.index(e, i)
		moments := ix.groups[ix.bucketOf(at, key)].moments
		if len(moments) <= l.perGroup {
			return false
		}
		oldest, _ = st.upToKey(i, &moments[0], key)
		oldest, n = oldest-1, len(moments)
	} else {
		keys := l.keys(e)
		bucket, values := keys.bucketOf(at, key), st.valuesOf(st.records[i].cond)
		for j := len(refs) - 1; j >= sinceOffset(refs); j-- {
			if keys.bucketOf(st.moments[refs[j].moment()].at, keyAt(values, j)) == bucket {
				oldest, n = j, n+1
			}
		}
	}
	if n > l.perGroup {
		e.drop(i, oldest, oldest+1)
	}
	return n > l.perGroup
}

// trim drops the oldest occurrences beyond the limits on their number and their keys' size.
func (l *groupLeaf) trim(e *Evaluator, c condIndex, i int) {
	st := e.state
	refs, values := st.referencesOf(i), st.valuesOf(c)
	first, size := sinceOffset(refs), 0
	if len(refs) > e.unindexedMax {
		size = l.index(e, i).keyBytes
	} else {
		for at := range values {
			size += len(keyAt(values, at))
		}
	}
	end := first
	for ; len(refs)-end > l.keep || size > audience.GroupKeyBytesMax; end++ {
		size -= len(keyAt(values, end))
	}
	st.records[i].truncated = st.records[i].truncated || end > first
	e.drop(i, first, end)
}

// groupSample is one event's contribution to one group: a number, the hash of a distinct value, or zero for a
// count.
type groupSample struct {
	key  string
	bits uint64
}

// groupRows pairs a key and an aggregated value that lie in the same row of a list, as with
// sum: products.price, per: products.category.
type groupRows struct {
	list       *pathNode
	key, value string // paths within a row
}

// groupRows returns the rows at the longest prefix that two paths share, nil if there is none.
func (c *compiler) groupRows(key, property string) *groupRows {
	if list := c.rs.paths.addRowsOfID(key, property); list != nil {
		return &groupRows{list: list, key: idMember, value: property[len(key)+1:]}
	}
	if list := c.rs.paths.addRowsOfID(property, key); list != nil {
		return &groupRows{list: list, key: key[len(property)+1:], value: idMember}
	}
	end := 0
	for at := 0; at < min(len(key), len(property)) && key[at] == property[at]; at++ {
		if key[at] == '.' {
			end = at
		}
	}
	if list := key[:end]; list != "" && list != "context" && list != "traits" {
		rows := &groupRows{key: key[end+1:], value: property[end+1:]}
		rows.list = c.rs.paths.addRows(list, []audience.Comparison{{Path: rows.key}, {Path: rows.value}})
		return rows
	}
	return nil
}

// samples returns the current event's contributions, sorted by key and valid until the next call. complete is
// false if the event has more than the condition can retain.
func (l *groupLeaf) samples(e *Evaluator) (samples []groupSample, complete bool) {
	g := &e.groupScratch
	clear(g.samples)
	g.samples, g.complete = g.samples[:0], true
	key, source := &value{kind: textValue}, &e.missing
	if l.key != nil {
		key = e.eventValue(l.key.slot)
	}
	if l.rows != nil && e.eventValue(l.rows.list.slot).kind == listValue {
		for _, member := range e.eventValue(l.rows.list.slot).list() {
			if row, ok := member.(map[string]any); ok {
				rowKey, rowValue := lookup(row, l.rows.key), lookup(row, l.rows.value)
				l.sample(e, &rowKey, &rowValue)
			}
		}
		slices.SortStableFunc(g.samples, func(a, b groupSample) int { return strings.Compare(a.key, b.key) })
	} else if key.kind != missingValue {
		if l.of != nil {
			source = l.of.source(e)
		}
		l.sample(e, key, source)
	}
	return g.samples, g.complete
}

// sample adds each member of source to the group of each distinct text of key.
func (l *groupLeaf) sample(e *Evaluator, key, source *value) {
	g := &e.groupScratch
	g.keys, g.numbers = g.keys[:0], g.numbers[:0]
	for member := range key.scalars {
		text, _ := member.asText()
		g.keys = append(g.keys, text)
	}
	if l.of == nil {
		g.numbers = append(g.numbers, 0)
	}
	source.each(func(member *value) {
		if l.of.kind == audience.Distinct {
			g.numbers = append(g.numbers, member.distinctID())
		} else if x, ok := member.asNumber(); ok {
			g.numbers = append(g.numbers, math.Float64bits(x))
		} else {
			e.uncomparable.note(e.set, e.key, l.of.read)
		}
	})
	defer clear(g.keys) // they point into the event
	slices.Sort(g.keys)
	for _, text := range slices.Compact(g.keys) {
		for _, bits := range g.numbers {
			if len(g.samples) == l.keep {
				g.complete = false
				return
			}
			g.samples = append(g.samples, groupSample{text, bits})
		}
	}
}

// groupScratch is an evaluator's scratch memory for conditions with per.
type groupScratch struct {
	samples  []groupSample
	complete bool
	keys     []string
	numbers  []uint64
	index    groupIndex // of a condition with few occurrences
}

// groupValue is a count or an aggregate with per as a value: the list of its satisfying
// groups. It reports each group's exact count, so it keeps all occurrences up to the limits.
type groupValue struct {
	*groupLeaf
	length int // keep; 0 if it was not given
}

func (l *groupValue) yield(e *Evaluator, c condIndex) valueResult {
	i, ok := e.state.search(c)
	if !ok {
		return valueResult{next: membership.Never}
	}
	ix, live := l.live(e, i)
	ix.satisfying()
	y := valueResult{inexact: e.state.incomplete(i, len(live)), next: l.slides(e, live)}
	length := cmp.Or(l.length, audience.KeepMax)
	list := make([]any, 0, min(len(ix.ranked), length))
	for _, g := range slices.Backward(ix.ranked) {
		if len(list) == length {
			y.inexact = y.inexact || l.length == 0
			break
		}
		if math.IsInf(g.value, 0) { // JSON has no such number
			continue
		}
		if g.entry == nil {
			g.entry = map[string]any{"key": ix.name(g.key), "value": g.value}
		}
		list = append(list, g.entry)
	}
	if len(list) > 0 {
		y.value = list
	}
	return y
}

// name returns a group's key as users see it: the property's text, the date of a day or of a week's Monday,
// or the year and month.
func (k *groupKeys) name(key groupKey) string {
	switch {
	case k.zone == nil:
		return key.text
	case k.leaf.period == audience.PeriodMonth:
		return time.UnixMilli(key.start).In(k.zone).Format("2006-01")
	}
	return time.UnixMilli(key.start).In(k.zone).Format(time.DateOnly)
}
