package rules

import (
	"cmp"
	"slices"
)

// Limits on the individual events that a key tracks.
const (
	// ImportedMax is how many imported events its ledger lists, the newest.
	ImportedMax = 16_384
	// SummandsMax is how many live events a condition with [Lookback.AddsUp] retains before it adds them up.
	SummandsMax = foldFrom
)

// ImportLedger lists the imported events of one key, so that their live copies are recognized. It also
// records which of them each lifetime sum has taken; other conditions retain an event's position for as long
// as it matters. A merge gives the user a copy of the ledger. A nil ledger is empty, and none is changed once
// an [Evaluator] or a [Transfer] has it.
type ImportLedger struct {
	entries []importEntry // by mark
	// floor is the newest entry that was dropped, if there is one. All others are later.
	floor  *importMark
	totals []*importedTotal // by id
}

// importEntry is one imported event.
type importEntry struct {
	mark     importMark
	id       uint64   // the hash of its messageId, or 0
	ingested int64    // of its live copy, or 0
	liveAt   int64    // the event time of that copy if it came after the import, or 0
	sums     []uint64 // the ids of the lifetime sums that have taken it, sorted; shared
}

// importMark identifies an imported event of a key.
type importMark struct {
	at  int64
	seq uint64
}

func (m importMark) name() uint64 { return m.seq >> ordinalBits }

func (m importMark) position() position {
	return position{at: m.at, ingested: m.at, seq: m.seq, part: importPartition}
}

func compareMarks(a, b importMark) int {
	return cmp.Or(cmp.Compare(a.at, b.at), cmp.Compare(a.seq, b.seq))
}

// importRange is the events of one name from one mark to another, inclusive.
type importRange struct{ first, last importMark }

// importedTotal is the ledger's record of a lifetime sum, beyond its entries.
type importedTotal struct {
	id     uint64
	ranges []importRange // of the dropped entries that it has taken
	// live are the logged events before a cutoff, which the import makes the sum add up and
	// drop. They are sorted.
	live []importMark
}

// summands returns how many values a condition retains or has added up.
func (s *State) summands(c condIndex) (n uint64) {
	if i, ok := s.search(c); ok {
		n = uint64(s.records[i].n)
	}
	if i, ok := searchSum(s.sums, c); ok {
		n += uint64(s.sums[i].n)
	}
	return n
}

// clone returns a copy that shares only immutable parts.
func (l *ImportLedger) clone() *ImportLedger {
	if l == nil {
		return &ImportLedger{}
	}
	out := &ImportLedger{l.entries, l.floor, make([]*importedTotal, len(l.totals))}
	for i, t := range l.totals {
		copied := *t
		out.totals[i] = &copied
	}
	return out
}

func (l *ImportLedger) compact() *ImportLedger {
	l.totals = slices.DeleteFunc(l.totals, func(t *importedTotal) bool { return len(t.ranges)+len(t.live) == 0 })
	if len(l.totals)+len(l.entries) == 0 && l.floor == nil {
		return nil
	}
	return l
}

// search returns the index of the first entry at or after a mark.
func (l *ImportLedger) search(m importMark) (int, bool) {
	return slices.BinarySearchFunc(l.entries, m, func(x importEntry, m importMark) int { return compareMarks(x.mark, m) })
}

// entry returns the entry of a mark, or the zero entry.
func (l *ImportLedger) entry(m importMark) importEntry {
	if l != nil {
		if i, ok := l.search(m); ok {
			return l.entries[i]
		}
	}
	return importEntry{}
}

// took reports whether a lifetime sum has taken an imported event.
func (l *ImportLedger) took(sum uint64, m importMark) bool {
	return slices.Contains(l.entry(m).sums, sum) || slices.ContainsFunc(l.totals, func(t *importedTotal) bool { return t.id == sum && t.covers(m) })
}

// takenBy returns the listed events that a lifetime sum has taken.
func (l *ImportLedger) takenBy(sum uint64) (taken []occurrence) {
	if l == nil {
		return nil
	}
	for i := range l.entries {
		if x := &l.entries[i]; slices.Contains(x.sums, sum) {
			p := x.mark.position()
			taken = append(taken, newOccurrence(&p, 0))
		}
	}
	return taken
}

// Between returns the entries after one instant, 0 for none, and up to another.
func (l *ImportLedger) Between(since, until int64) *ImportLedger {
	if l == nil {
		return nil
	}
	from := 0
	if since != 0 {
		from, _ = l.search(importMark{at: since + 1})
	}
	to, _ := l.search(importMark{at: until + 1})
	return (&ImportLedger{entries: l.entries[min(from, to):to], floor: l.floor}).compact()
}

// with returns a ledger that has the entries of both.
func (l *ImportLedger) with(other *ImportLedger) *ImportLedger {
	if other == nil {
		return l
	}
	out := l.clone()
	out.raiseFloor(other.floor)
	out.add(other.entries)
	return out.compact()
}

func (l *ImportLedger) raiseFloor(m *importMark) {
	if m != nil && (l.floor == nil || compareMarks(*m, *l.floor) > 0) {
		floor := *m
		l.floor = &floor
	}
}

// add merges sorted entries into a clone's.
func (l *ImportLedger) add(added []importEntry) {
	all, own := make([]importEntry, 0, len(l.entries)+len(added)), l.entries
	for _, x := range added {
		n := 0
		for n < len(own) && compareMarks(own[n].mark, x.mark) <= 0 {
			n++
		}
		all, own = append(all, own[:n]...), own[n:]
		if last := len(all) - 1; last >= 0 && all[last].mark == x.mark {
			all[last].complete(&x)
		} else {
			all = append(all, x)
		}
	}
	all = append(all, own...)
	l.entries = all
	l.keep(ImportedMax)
}

// complete fills in the fields that another entry of the same event has.
func (x *importEntry) complete(other *importEntry) {
	x.id = cmp.Or(x.id, other.id)
	x.ingested = cmp.Or(x.ingested, other.ingested)
	x.liveAt = cmp.Or(x.liveAt, other.liveAt)
	if len(other.sums) > 0 && !slices.Equal(x.sums, other.sums) {
		x.sums = sortedSet(slices.Concat(x.sums, other.sums))
	}
}

// sortedSet sorts in place, and removes duplicates.
func sortedSet[T cmp.Ordered](ids []T) []T {
	slices.Sort(ids)
	return slices.Compact(ids)
}

// keep drops a clone's entries up to its floor, and all but the newest n. Each sum that has
// taken some of them gets one range for each name.
func (l *ImportLedger) keep(n int) {
	if len(l.entries) > n {
		l.raiseFloor(&l.entries[len(l.entries)-n-1].mark)
	}
	if l.floor == nil {
		return
	}
	ranges := make(map[[2]uint64]int) // by sum and name, the index of the new range
	for ; len(l.entries) > 0 && compareMarks(l.entries[0].mark, *l.floor) <= 0; l.entries = l.entries[1:] {
		m := l.entries[0].mark
		for _, sum := range l.entries[0].sums {
			t, key := l.total(sum), [2]uint64{sum, m.name()}
			if i, ok := ranges[key]; ok {
				t.ranges[i].last = m
			} else if !t.covers(m) {
				ranges[key], t.ranges = len(t.ranges), append(slices.Clip(t.ranges), importRange{m, m})
			}
		}
	}
}

// total returns a clone's record of a sum, after adding it if there is none.
func (l *ImportLedger) total(id uint64) *importedTotal {
	i, ok := slices.BinarySearchFunc(l.totals, id, func(t *importedTotal, id uint64) int { return cmp.Compare(t.id, id) })
	if !ok {
		l.totals = slices.Insert(l.totals, i, &importedTotal{id: id})
	}
	return l.totals[i]
}

func (t *importedTotal) covers(m importMark) bool {
	return slices.ContainsFunc(t.ranges, func(r importRange) bool {
		return r.first.at <= m.at && m.at <= r.last.at && r.first.name() == m.name() && compareMarks(r.first, m) <= 0 && compareMarks(m, r.last) <= 0
	})
}

// noteLive adds logged events to those noted before, and returns all of them.
func (t *importedTotal) noteLive(live []occurrence) []occurrence {
	t.live = slices.Clone(t.live)
	for _, o := range live {
		t.live = append(t.live, importMark{o.at, o.seq})
	}
	slices.SortFunc(t.live, compareMarks)
	t.live = slices.Compact(t.live)
	all := make([]occurrence, len(t.live))
	for i, m := range t.live {
		all[i].at = m.at
	}
	return all
}

// under returns the ledger for another rule set. inheritors returns the conditions there that inherit a sum;
// the sum itself stays if the rule set has it.
func (l *ImportLedger) under(rs *RuleSet, inheritors func(sum uint64) []condIndex) *ImportLedger {
	if l == nil {
		return nil
	}
	successors := func(sums ...uint64) (ids []uint64) {
		for _, sum := range sums {
			if _, kept := rs.condition(sum); kept {
				ids = append(ids, sum)
			}
			for _, c := range inheritors(sum) {
				ids = append(ids, rs.conds[c].id)
			}
		}
		return sortedSet(ids)
	}
	next := &ImportLedger{entries: slices.Clone(l.entries), floor: l.floor}
	for i := range next.entries {
		if i > 0 && slices.Equal(l.entries[i].sums, l.entries[i-1].sums) {
			next.entries[i].sums = next.entries[i-1].sums
		} else {
			next.entries[i].sums = successors(l.entries[i].sums...)
		}
	}
	for _, t := range l.totals {
		for _, id := range successors(t.id) {
			*next.total(id) = importedTotal{id, t.ranges, t.live}
		}
	}
	return next.compact()
}
