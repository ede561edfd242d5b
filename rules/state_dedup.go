package rules

import (
	"cmp"
	"slices"
)

// dedupMax bounds the dedupIds retained per key.
const dedupMax = 1024

// dedupList holds the event that counted for each dedupId, in ingestion order. It records each event's
// position, because two ids may both have counted an order before they merge. A list is immutable, and nil is
// empty.
type dedupList []dedupEntry

type dedupEntry struct {
	id uint64
	moment
}

func compareIngestion(a, b dedupEntry) int {
	return cmp.Or(cmp.Compare(a.at+int64(a.late), b.at+int64(b.late)), cmp.Compare(a.part, b.part), cmp.Compare(a.seq, b.seq))
}

func (l *dedupList) all() []dedupEntry {
	if l == nil {
		return nil
	}
	return *l
}

func (l *dedupList) find(id uint64) (dedupEntry, bool) {
	if i := slices.IndexFunc(l.all(), func(x dedupEntry) bool { return x.id == id }); i >= 0 {
		return (*l)[i], true
	}
	return dedupEntry{}, false
}

// newDedupList keeps the newest of some entries.
func newDedupList(entries dedupList) *dedupList {
	entries = entries[max(0, len(entries)-dedupMax):]
	return &entries
}

// Deduplicate records an event's dedupId, and reports whether an earlier event had it.
func (e *Evaluator) Deduplicate(ev *Event, seq uint64, partition int) (repeated bool) {
	if ev.DedupID == "" {
		return false
	}
	id := textID(ev.DedupID)
	_, repeated = e.state.dedup.find(id)
	if !repeated {
		p := position{at: min(ev.Timestamp, e.now), ingested: e.now, seq: seq, part: uint16(partition)}
		e.state.dedup = newDedupList(append(slices.Clip(e.state.dedup.all()), dedupEntry{id, newOccurrence(&p, 0).moment}))
	}
	return repeated
}

// repeatsOf returns the events of l whose dedupId belongs to a different event in counted.
func (l *dedupList) repeatsOf(counted *dedupList) (repeats []moment) {
	for _, x := range l.all() {
		if first, ok := counted.find(x.id); ok && first != x {
			repeats = append(repeats, x.moment)
		}
	}
	return repeats
}

// joinDedup prepares a merge: of two events with one dedupId, it drops the one that was
// ingested later, from whichever side has it.
func (e *Evaluator) joinDedup(history *State) {
	if history.dedup == nil || history.dedup == e.state.dedup {
		return
	}
	all := slices.Concat(e.state.dedup.all(), history.dedup.all())
	slices.SortStableFunc(all, compareIngestion)
	seen := make(map[uint64]bool, len(all))
	joined := newDedupList(slices.DeleteFunc(all, func(x dedupEntry) bool {
		repeated := seen[x.id]
		seen[x.id] = true
		return repeated
	}))
	if repeats := history.dedup.repeatsOf(joined); len(repeats) > 0 {
		e.withState(history, func() { e.dropRepeats(repeats) })
	}
	e.dropRepeats(e.state.dedup.repeatsOf(joined))
	e.state.dedup = joined
}

// dropRepeats removes events from conditions and goals.
func (e *Evaluator) dropRepeats(repeats []moment) {
	for _, m := range repeats {
		for i := range e.state.records {
			c := e.state.records[i].cond
			if _, listed := e.state.upTo(e.state.referencesOf(i), &m); !listed {
				e.state.noteFolded(c, m.at)
			}
			e.dropEvents(c, []occurrence{{moment: m}})
		}
		for _, t := range e.state.allMeasurements() {
			if i := slices.IndexFunc(t.goals, func(g goalEvent) bool { return g.at == m.at }); i >= 0 {
				t.goals = slices.Delete(slices.Clone(t.goals), i, i+1)
				e.state.putMeasurement(t)
			}
		}
	}
}

func (l *dedupList) write(w *SnapshotWriter) {
	w.List(2 * len(*l))
	for _, x := range *l {
		w.Uint(x.id)
		x.write(w, 0)
	}
}

func readDedupList(r *SnapshotReader) *dedupList {
	n := r.List()
	if n%2 != 0 || n > 2*dedupMax {
		r.Fail("%d fields of dedupIds", n)
		return nil
	}
	l := make(dedupList, n/2)
	for i := range l {
		l[i] = dedupEntry{r.Uint(), r.moment(0)}
	}
	return &l
}
