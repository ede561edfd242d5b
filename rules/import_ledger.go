package rules

import (
	"cmp"
	"slices"
)

// ImportLedger records which imported events the lifetime sums of one key have taken. Other
// conditions need none: they remember an event's place for as long as it matters. It also
// records which imported events arrived live. The ledger stays with the key that the import
// named, also when its history moves to a user. A nil ledger is empty, and none is changed
// once [Importer.End] has returned it.
type ImportLedger struct {
	totals []*importedTotal // by id
	copies []importCopy     // by mark
}

// importCopy says when an imported event was also ingested live.
type importCopy struct {
	mark     importMark
	ingested int64
}

// ImportCopiesMax is how many imported events with a live copy a key records, the newest.
const ImportCopiesMax = 16_384

func (l *ImportLedger) liveCopy(m importMark) (ingested int64, ok bool) {
	i, ok := slices.BinarySearchFunc(l.copies, m, func(c importCopy, m importMark) int { return compareMarks(c.mark, m) })
	if !ok {
		return 0, false
	}
	return l.copies[i].ingested, true
}

func (l *ImportLedger) addCopies(added []importCopy) {
	if len(added) == 0 {
		return
	}
	all := slices.Concat(l.copies, added)
	slices.SortFunc(all, func(a, b importCopy) int { return compareMarks(a.mark, b.mark) })
	l.copies = all[max(0, len(all)-ImportCopiesMax):]
}

// importMark identifies an imported event of a key.
type importMark struct {
	at  int64
	seq uint64
}

func (m importMark) name() uint64 { return m.seq >> ordinalBits }

func compareMarks(a, b importMark) int {
	return cmp.Or(cmp.Compare(a.at, b.at), cmp.Compare(a.seq, b.seq))
}

// importRange is the events of one name from one mark to another, inclusive.
type importRange struct{ first, last importMark }

type importedTotal struct {
	id     uint64
	ranges []importRange
	// live are the logged events before a cutoff, which the import makes the sum add up and
	// forget. They are sorted.
	live []importMark
}

// Limits of a condition with [Lookback.AddsUp].
const (
	// ImportMarksMax is how many imported events it tells apart. Beyond it, the events of
	// one message and name are recorded as a range.
	ImportMarksMax = 512
	// SummandsMax is how many live events it remembers before it adds them up.
	SummandsMax = addedFrom
)

// sumsLifetime reports whether a condition adds up events and then forgets their places.
func (c *condition) sumsLifetime() bool {
	l, aggregate := aggregateOf(c.leaf)
	return aggregate && l.total && l.summed()
}

// summands returns how many values a condition remembers or has added up.
func (s *State) summands(c condIndex) (n uint64) {
	if i, ok := s.search(c); ok {
		n = uint64(s.records[i].n)
	}
	if i, ok := searchSum(s.sums, c); ok {
		n += uint64(s.sums[i].n)
	}
	return n
}

// clone returns a ledger that shares only what is never changed in place.
func (l *ImportLedger) clone() *ImportLedger {
	if l == nil {
		return &ImportLedger{}
	}
	out := &ImportLedger{make([]*importedTotal, len(l.totals)), l.copies}
	for i, t := range l.totals {
		copied := *t
		out.totals[i] = &copied
	}
	return out
}

func (l *ImportLedger) compact() *ImportLedger {
	if l.totals = slices.DeleteFunc(l.totals, func(t *importedTotal) bool { return len(t.ranges)+len(t.live) == 0 }); len(l.totals)+len(l.copies) == 0 {
		return nil
	}
	return l
}

// total returns the entry of a condition, after adding it if there is none.
func (l *ImportLedger) total(id uint64) *importedTotal {
	i, ok := slices.BinarySearchFunc(l.totals, id, func(t *importedTotal, id uint64) int { return cmp.Compare(t.id, id) })
	if !ok {
		l.totals = slices.Insert(l.totals, i, &importedTotal{id: id})
	}
	return l.totals[i]
}

func (t *importedTotal) has(m importMark) bool {
	return slices.ContainsFunc(t.ranges, func(r importRange) bool {
		return r.first.at <= m.at && m.at <= r.last.at && r.first.name() == m.name() && compareMarks(r.first, m) <= 0 && compareMarks(m, r.last) <= 0
	})
}

// add records the events of one message, which are in order.
func (t *importedTotal) add(added []importMark) {
	singly := len(t.ranges)+len(added) <= ImportMarksMax
	var ranges []importRange
	for _, m := range added {
		if !singly {
			if i := slices.IndexFunc(ranges, func(r importRange) bool { return r.first.name() == m.name() }); i >= 0 {
				ranges[i].last = m
				continue
			}
		}
		ranges = append(ranges, importRange{m, m})
	}
	t.ranges = slices.Concat(t.ranges, ranges)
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

// ReplaceImports returns the ledger after [Evaluator.Replace]: entries follow their totals.
func (e *Evaluator) ReplaceImports(l *ImportLedger) *ImportLedger {
	if l == nil {
		return nil
	}
	next, diff := &ImportLedger{copies: l.copies}, e.diff
	for _, t := range l.totals {
		move := func(id uint64) { *next.total(id) = importedTotal{id, t.ranges, t.live} }
		if _, kept := diff.to.condition(t.id); kept {
			move(t.id)
		}
		for _, h := range diff.heirs {
			if h.whole && diff.from.conds[h.from[0]].id == t.id {
				move(diff.to.conds[h.to].id)
			}
		}
	}
	return next.compact()
}

// Write writes a ledger that is not nil.
func (l *ImportLedger) Write(w *SnapshotWriter) {
	w.List(len(l.totals) + min(len(l.copies), 1))
	if len(l.copies) > 0 {
		w.List(1) // in place of a total, which has more fields
		w.List(3 * len(l.copies))
		var previous importCopy
		for _, c := range l.copies {
			c.mark.write(w, previous.mark)
			w.Int(c.ingested - previous.ingested)
			previous = c
		}
	}
	for _, t := range l.totals {
		w.List(3)
		w.Uint(t.id)
		w.List(4 * len(t.ranges))
		var previous importMark
		for _, r := range t.ranges {
			r.first.write(w, previous)
			r.last.write(w, r.first)
			previous = r.last
		}
		w.List(2 * len(t.live))
		for _, m := range t.live {
			m.write(w, importMark{})
		}
	}
}

// write writes a mark as its difference from another, which is short.
func (m importMark) write(w *SnapshotWriter, from importMark) {
	w.Int(m.at - from.at)
	w.Uint(m.seq ^ from.seq)
}

func readMark(r *SnapshotReader, from importMark) importMark {
	return importMark{from.at + r.Int(), from.seq ^ r.Uint()}
}

// ReadImportLedger reads what [ImportLedger.Write] wrote.
func ReadImportLedger(r *SnapshotReader) *ImportLedger {
	l := &ImportLedger{}
	for range r.List() {
		if fields := r.List(); fields == 1 {
			l.readCopies(r)
			continue
		} else if fields != 3 {
			r.Fail("an imported total of %d fields", fields)
		}
		t := l.total(r.Uint())
		var previous importMark
		for range r.List() / 4 {
			first := readMark(r, previous)
			previous = readMark(r, first)
			t.ranges = append(t.ranges, importRange{first, previous})
		}
		for range r.List() / 2 {
			t.live = append(t.live, readMark(r, importMark{}))
		}
	}
	return l.compact()
}

func (l *ImportLedger) readCopies(r *SnapshotReader) {
	var c importCopy
	for range r.List() / 3 {
		c = importCopy{readMark(r, c.mark), c.ingested + r.Int()}
		l.copies = append(l.copies, c)
	}
}
