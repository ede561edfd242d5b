package rules

import (
	"cmp"
	"iter"
	"slices"

	"github.com/usher-audiences/usher/rules/membership"
)

// Backfill is the initial state of one key's new conditions, computed by a [Replay]. It is immutable: readers
// copy from it.
type Backfill struct {
	replay *Replay
	spans  []backfillSpan // by span
	merged bool           // the key was merged into a user, which may have taken all its history

	// Rank is the highest rank of the links by which the replay found other keys' histories. The same
	// histories may still be in transit to the key, and must be forwarded like the ones found.
	Rank int64
	// Claimants are the hashes of the keys that the replay took for an entity's owner because of a page's event.
	Claimants []uint64
}

// backfillSpan is the replayed state of one span.
type backfillSpan struct {
	State        // only the parts that new conditions need
	links []Link // that the replay has seen
	after int64  // events up to this instant belong to another user
}

// Backfills provides the [Backfill] of each key.
type Backfills interface {
	// Of returns a key's backfill, or nil.
	Of(key membership.UserKey) *Backfill
	// Keys returns the keys that may have one, in any order.
	Keys() iter.Seq[membership.UserKey]
}

// Beside returns the backfill adjusted for the key's identity links. A link that the replay saw, with the
// same rank, has already removed its history. Events up to any other link are excluded.
func (b *Backfill) Beside(links []Link) *Backfill {
	if len(links) == 0 {
		return b
	}
	beside := &Backfill{replay: b.replay, spans: slices.Clone(b.spans), merged: true, Rank: b.Rank}
	for i := range beside.spans {
		span := &beside.spans[i]
		for _, l := range links {
			seen := slices.Contains(span.links, l)
			if !seen {
				span.after = max(span.after, l.At)
			}
		}
	}
	return beside
}

// Begin prepares an empty state for the replay. The state also retains events before its own sessions,
// because the key's real sessions may reach further back.
func (r *Replay) Begin(st *State) { st.inTransit = true }

// NewBackfill builds a key's backfill from its replayed states. states[i] is the result of the messages of
// r.Spans[i], or nil if there were none, and links[i] the identity links seen there. For rank, see
// [Backfill]. It returns nil if none of the key's messages was usable.
func (r *Replay) NewBackfill(states []*State, links [][]Link, rank int64) *Backfill {
	var b *Backfill
	for span, st := range states {
		if st == nil || !st.known {
			continue
		}
		if b == nil {
			b = &Backfill{replay: r, spans: make([]backfillSpan, len(states)), Rank: rank}
		}
		b.spans[span].links, b.spans[span].after = links[span], firstInstant
		r.take(&b.spans[span].State, span, st)
	}
	return b
}

// Needs reports whether new conditions need any part of a key's replayed state for a span.
func (r *Replay) Needs(span int, st *State) bool {
	if r.sessions.span == span && len(st.sessions) > 0 {
		return true
	}
	return slices.ContainsFunc(st.records, func(rec conditionRecord) bool { return r.conds[rec.cond].span == span && st.hasEvents(&rec) }) ||
		slices.ContainsFunc(st.sums, func(rec sumRecord) bool { return r.conds[rec.cond].span == span }) ||
		slices.ContainsFunc(st.members, func(rec membershipState) bool { return r.decisions[rec.decision].span == span }) ||
		slices.ContainsFunc(st.context, func(rec contextRecord) bool { return r.context[rec.path].span == span })
}

// take copies the parts of st that new conditions need, renumbered for the new rule set.
func (r *Replay) take(to *State, span int, st *State) {
	to.latest, to.dedup = st.latest, st.dedup
	if r.sessions.span == span {
		to.setArchive(st.archived().with(archiveOf(st.sessions), 1)) // the receiving state joins them by its idle timeout
	}
	for i := range st.records {
		rec := st.records[i]
		if p := r.conds[rec.cond]; p.span == span && st.hasEvents(&rec) {
			to.append(&r.to.conds[p.at], conditionRecord{cond: condIndex(p.at), truncated: rec.truncated},
				st.appendOccurrences(nil, i), slices.Clone(st.valuesOf(rec.cond)))
			to.setSlices(condIndex(p.at), st.slicesOf(rec.cond))
		}
	}
	for _, rec := range st.sums {
		if p := r.conds[rec.cond]; p.span == span {
			to.sums = append(to.sums, sumRecord{condIndex(p.at), rec.n, rec.total})
		}
	}
	for _, rec := range st.members {
		if p := r.decisions[rec.decision]; p.span == span {
			rec.decision = decisionIndex(p.at)
			to.members = append(to.members, rec)
		}
	}
	for _, rec := range st.context {
		if p := r.context[rec.path]; p.span == span {
			to.context = append(to.context, contextRecord{p.at, rec.value})
		}
	}
}

// applyBackfill gives new conditions their initial state. An unknown key becomes known, since the log has its
// messages, unless a merge has taken its history.
func (e *Evaluator) applyBackfill(b *Backfill, inherited []inheritedState) {
	if b.replay.to != e.set {
		panic("rules: a backfill for another rule set")
	}
	if !e.state.known && b.merged {
		return
	}
	e.InitKey()
	for i := range b.spans {
		from := &b.spans[i]
		e.backfillOccurrences(&from.State, from.after, inherited)
		_, sessions := from.archived().cut(from.after)
		e.restoreSessions(sessions)
		e.limitArchive()
		for _, rec := range from.sums {
			if e.replaced.skipsBackfill(rec.cond) {
				continue
			}
			e.state.addSum(rec)
			e.touch(rec.cond)
		}
		for _, rec := range from.members {
			e.storeRecord(rec)
			e.mark(rec.decision)
		}
		if from.latest != e.state.latest {
			continue // the user has a later event than the replay saw
		}
		for _, rec := range from.context {
			e.state.setContext(rec.path, rec.value)
			e.touchAll(e.set.context[rec.path].all)
		}
	}
}

// backfillOccurrences fills empty conditions with the backfilled occurrences after since.
func (e *Evaluator) backfillOccurrences(from *State, since int64, inherited []inheritedState) {
	repeats := from.dedup.repeatsOf(e.state.dedup)
	for at := range from.records {
		rec, own := &from.records[at], from.appendOccurrences(nil, at)
		gone := len(own) - len(after(own, later(since, 1)))
		_, list := from.slicesOf(rec.cond).cut(since)
		own = own[gone:]
		empty := len(own) == 0 && list == nil
		if empty || e.replaced.skipsBackfill(rec.cond) {
			continue
		}
		i, ok := e.state.search(rec.cond)
		if !ok {
			e.state.insertRecord(i, rec.cond, e.set.conds[rec.cond].emptyResult)
		}
		width := e.set.conds[rec.cond].width
		values := from.valuesOf(rec.cond)
		values = values[min(gone*width, len(values)):]
		ingestedAt, n := ingestionTimes(inherited, rec.cond), 0
		for at, o := range own {
			if slices.Contains(repeats, o.moment) {
				continue
			}
			if logged, ok := ingestedAt[logEntry{o.seq, o.part}]; !ok || logged <= o.ingested() {
				e.put(i, n, o, values[at*width:(at+1)*width]...)
				n++
			}
		}
		e.state.records[i].truncated = rec.truncated
		e.state.setSlices(rec.cond, list)
		for _, m := range repeats {
			if !hasMoment(own, m) {
				e.state.noteFolded(rec.cond, m.at)
			}
		}
		e.touch(rec.cond)
	}
}

// logEntry identifies a message in the logs.
type logEntry struct {
	seq  uint64
	part uint16
}

// ingestionTimes returns the ingestion times of the occurrences that a condition inherits. A backfill may
// find an earlier time for the same message: ingestion time is the highest server time so far, and the
// message that set it may have been erased since.
func ingestionTimes(inherited []inheritedState, c condIndex) (times map[logEntry]int64) {
	for _, l := range inherited {
		if l.migration.to != c {
			continue
		}
		if times == nil {
			times = make(map[logEntry]int64, len(l.occs))
		}
		for _, o := range l.occs {
			times[logEntry{o.seq, o.part}] = o.ingested()
		}
	}
	return times
}

// Recall converts a transfer of the replay, encoded under r.Set, into the receiver's backfill for one span.
// It returns nil if new conditions need none of it. It omits events at or before since, and totals, whose
// event times are unknown.
func (r *Replay) Recall(span int, since int64, payload []byte) []byte {
	t, err := r.Set.DecodeTransfer(payload)
	if err != nil || t.history == nil {
		return nil
	}
	all, history := State{}, &State{known: true}
	r.take(&all, span, t.history)
	for i, rec := range all.records {
		occs := all.appendOccurrences(nil, i)
		gone := len(occs) - len(after(occs, later(since, 1)))
		_, list := all.slicesOf(rec.cond).cut(since)
		if gone == len(occs) && list == nil {
			continue
		}
		cond := &r.to.conds[rec.cond]
		values := all.valuesOf(rec.cond)
		values = values[min(gone*cond.width, len(values)):]
		history.append(cond, conditionRecord{cond: rec.cond, truncated: rec.truncated}, occs[gone:], slices.Clone(values))
		history.setSlices(rec.cond, list)
	}
	_, sessions := all.archived().cut(since)
	history.setArchive(sessions)
	history.members, history.dedup = all.members, all.dedup
	if len(history.records)+len(history.members)+len(sessions) == 0 {
		return nil
	}
	slices.SortFunc(history.members, func(a, b membershipState) int { return cmp.Compare(a.decision, b.decision) })
	t.history, t.Counted = history, nil
	return r.to.AppendTransfer(nil, t)
}
