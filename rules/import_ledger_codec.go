package rules

import "slices"

// A stored ledger is a list of parts, which differ in their number of fields.
const (
	copiesFields  = 1 // only read: the entries that have a live copy
	entriesFields = 2
	totalFields   = 3
)

// An entry has a mark and an id, then its sums unless they are the previous entry's, then its
// live copy if it has one.
const (
	entryFields     = 3
	entrySumsFields = 1
	entryCopyFields = 2
)

// Write writes a ledger that is not nil.
func (l *ImportLedger) Write(w *SnapshotWriter) {
	w.List(1 + len(l.totals))
	l.writeEntries(w)
	for _, t := range l.totals {
		w.List(totalFields)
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

func (l *ImportLedger) writeEntries(w *SnapshotWriter) {
	w.List(entriesFields)
	if l.floor == nil {
		w.List(0)
	} else {
		w.List(2)
		l.floor.write(w, importMark{})
	}
	w.List(len(l.entries))
	var previous importEntry
	for _, x := range l.entries {
		fields, otherSums := entryFields, !slices.Equal(x.sums, previous.sums)
		if otherSums {
			fields += entrySumsFields
		}
		if x.ingested != 0 {
			fields += entryCopyFields
		}
		w.List(fields)
		x.mark.write(w, previous.mark)
		w.Uint(x.id)
		if otherSums {
			w.List(len(x.sums))
			for _, sum := range x.sums {
				w.Uint(sum)
			}
		}
		if x.ingested != 0 {
			w.Int(x.ingested - x.mark.at)
			w.Int(x.liveAt)
		}
		previous = x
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

// ReadImportLedger decodes the output of [ImportLedger.Write].
func ReadImportLedger(r *SnapshotReader) *ImportLedger {
	l := &ImportLedger{}
	for range r.List() {
		switch fields := r.List(); fields {
		case copiesFields:
			var x importEntry
			for range r.List() / 3 {
				x = importEntry{mark: readMark(r, x.mark), ingested: x.ingested + r.Int()}
				l.entries = append(l.entries, x)
			}
		case entriesFields:
			l.readEntries(r)
		case totalFields:
			l.total(r.Uint()).read(r)
		default:
			r.Fail("a part of an import ledger with %d fields", fields)
		}
	}
	return l.compact()
}

func (l *ImportLedger) readEntries(r *SnapshotReader) {
	if r.List() > 0 {
		floor := readMark(r, importMark{})
		l.floor = &floor
	}
	n := r.List()
	l.entries = make([]importEntry, 0, min(n, ImportedMax))
	var x importEntry
	for range n {
		optional := r.List() - entryFields
		if optional < 0 || optional > entrySumsFields+entryCopyFields {
			r.Fail("an imported event of %d fields", entryFields+optional)
			return
		}
		x = importEntry{mark: readMark(r, x.mark), id: r.Uint(), sums: x.sums}
		if optional&entrySumsFields != 0 {
			x.sums = nil
			for range r.List() {
				x.sums = append(x.sums, r.Uint())
			}
		}
		if optional&entryCopyFields != 0 {
			x.ingested, x.liveAt = x.mark.at+r.Int(), r.Int()
		}
		l.entries = append(l.entries, x)
	}
}

func (t *importedTotal) read(r *SnapshotReader) {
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
