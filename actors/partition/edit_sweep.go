package partition

import (
	"cmp"
	"maps"
	"slices"

	"github.com/usher-audiences/usher/actors/internal/keyindex"
	"github.com/usher-audiences/usher/rules"
	"github.com/usher-audiences/usher/rules/membership"
)

// sweeper brings each rule change to every user, including those who get no message.
//
// Busy entries get the change at once, in order with their other inputs. Idle active users are marked
// as behind, and catch up before their next input or a few at a time. Stored users are found by a scan
// and loaded while the cache has spare capacity; see [editor.sendMissed]. Those whom the change does not
// affect are skipped (edit_skip.go), and probable members come first (edit_order.go).
//
// Invariant: sweeps run one at a time in log order, and each holds its rules message in flight.
type sweeper struct {
	m *Machine

	queue    []*sweep // the first is running
	finished int      // number of finished sweeps
	swept    sweptRevisions
	leaving  keyindex.List // members of stopped audiences, who do not wait for their sweep
}

// sweep is the progress of one change.
type sweep struct {
	change  *change
	ordered bool // the likely members are queued
	begun   bool // so is the search for the others
	scan    int  // ID of its scan; 0 if it has none
	scanned bool
	keys    keyindex.List // of the current pass, not yet loaded
	loading int           // entries that it waits for
	behind  []*entry      // active users whose change is deferred
	resting bool          // a [Rest] is unanswered
	// unseen holds the backfill's keys that the scan has not found yet. Those left at its end have no
	// snapshot, but still need the change.
	unseen map[membership.UserKey]struct{}

	pages    []*storedPage // of the backfill, whose users follow the keys
	paged    int           // the number of users on pages that are still to be queued
	fetching bool          // the first of them, or an index, is being read

	probed, loaded int // users so far; loaded includes those that have caught up
	turnBegan      int // loaded at the last [Rested]

	from    *rules.RuleSet                             // the rule set before the change, if stored states are probed
	packed  map[membership.UserKey]membership.Position // see [sweptRevisions]
	removed rules.RemovedFilter                        // of the states that need no probe
}

// start delivers or defers a change for the users in memory, and queues a sweep for the others.
func (sw *sweeper) start(c *change) {
	s := &sweep{change: c}
	if c.backfill != nil {
		s.unseen = make(map[membership.UserKey]struct{})
		for key := range c.backfill.Keys() { // a set; the order does not matter
			s.unseen[key] = struct{}{}
		}
	}
	var busy []*entry
	for _, e := range sw.m.cache.entries { // sorted below
		delete(s.unseen, e.key)
		if !e.canDefer() {
			busy = append(busy, e)
		}
	}
	slices.SortFunc(busy, func(a, b *entry) int { return cmp.Compare(a.key, b.key) })
	for _, e := range busy {
		sw.m.cache.deliver(e.key, c.input(e.key), c.f)
	}
	for e := range sw.m.cache.listed() {
		if e.canDefer() {
			e.behind = append(e.behind, c)
			s.behind = append(s.behind, e)
		}
	}
	c.f.hold()
	sw.queue = append(sw.queue, s)
	sw.queueLeaving(c)
}

// queueLeaving queues the members of the audiences that a change deletes, pauses or turns into shadows.
func (sw *sweeper) queueLeaving(c *change) {
	from := sw.m.ruleSets.byRevision[c.before]
	if from == nil || sw.m.cfg.Members == nil {
		return
	}
	for _, name := range from.Audiences() {
		if from.IsActive(name) && !c.rules.IsActive(name) {
			for _, key := range sw.m.cfg.Members(name) {
				sw.leaving.Push(string(key))
			}
		}
	}
}

// pumpLeaving gives a few members of stopped audiences all the changes that they lack, in order. Their steps
// cause the next call.
func (sw *sweeper) pumpLeaving() {
	for stepped := 0; stepped < sw.m.cfg.LoadsMax && sw.leaving.Len() > 0 && sw.m.cache.hasSpareCapacity(); {
		key := membership.UserKey(sw.leaving.Pop())
		if e := sw.m.cache.entries[key]; e != nil && len(e.behind) > 0 {
			stepped++
		}
		sw.m.cache.entry(key)
	}
}

// onScanned queues the scanned users whom the change may affect. For a user that another owner has already
// updated, it takes the deadline, which the change may have moved.
func (sw *sweeper) onScanned(in SnapshotsScanned) {
	s := sw.queue[0]
	s.probed += len(in.Heads)
	for i := range in.Heads {
		h := &in.Heads[i]
		sw.m.scanner.saved.add(h.Key)
		switch {
		case h.Unusable && sw.m.without(RuleRebuild):
		case h.Revision < s.change.revision:
			paged := sw.m.backfiller.resultPage(s.change.stored, h.Key) != nil
			if !paged && (s.removed.Matches(h.Record) || !sw.skips(s, h)) {
				s.keys.Push(string(h.Key))
			}
		case !h.Unusable && sw.m.cache.entries[h.Key] == nil:
			sw.m.timers.idleAtLatest(h.Key, h.Next, uint64(s.probed))
		}
		delete(s.unseen, h.Key)
	}
	if in.Done {
		s.endScan()
	}
}

// endScan queues the users with a backfill that no scan has reported.
func (s *sweep) endScan() {
	for _, key := range slices.Sorted(maps.Keys(s.unseen)) {
		if s.change.backfillOf(key) != nil {
			s.keys.Push(string(key))
		}
	}
	s.scanned, s.unseen = true, nil
}

// pump loads the current sweep's next users, and ends the sweep when all have the change.
func (sw *sweeper) pump() {
	sw.pumpLeaving()
	if len(sw.queue) == 0 {
		return
	}
	s := sw.queue[0]
	sw.advance(s)
	catchesUp := len(s.behind) > 0 && !sw.m.publisher.crowded()
	needsIndex := s.lacksIndexes() && !s.fetching
	if (catchesUp || needsIndex) && !s.resting {
		s.resting = true
		sw.m.emit(Rest{})
	}
	for sw.hasNext(s) && sw.m.cache.hasSpareCapacity() && sw.hasTurn(s) {
		s.loaded++
		key := membership.UserKey(s.keys.Pop())
		e := sw.m.cache.entries[key]
		if e == nil { // an existing entry already gets the change
			e = sw.m.cache.entry(key)
		}
		s.await(e)
	}
	if s.scanned && s.keys.Len() == 0 && len(s.pages) == 0 && s.loading == 0 && len(s.behind) == 0 {
		sw.queue[0] = nil
		sw.queue = sw.queue[1:]
		s.change.backfill = nil // every key has received its backfill
		sw.swept.revision = s.change.revision
		if s.scan != 0 {
			sw.swept.scanned, sw.swept.packed = s.change.revision, s.packed
		}
		sw.finished++
		sw.m.log.release(s.change.f)
		sw.pump()
	}
}

// lacksIndexes reports whether the sweep cannot yet tell which users have a stored backfill.
func (s *sweep) lacksIndexes() bool {
	return s.change.stored != nil && s.change.stored.store.unread > 0
}

// loadsPerTurn is the number of users that a sweep loads before it yields to the node's other partitions.
const loadsPerTurn = 128

// hasTurn reports whether the sweep may load another user, and otherwise asks for its next turn.
func (sw *sweeper) hasTurn(s *sweep) bool {
	if s.loaded < s.turnBegan+loadsPerTurn {
		return true
	}
	if !s.resting {
		s.resting = true
		sw.m.emit(Rest{Turn: true})
	}
	return false
}

// hasNext reports whether the sweep knows another user to load.
func (sw *sweeper) hasNext(s *sweep) bool {
	sw.advance(s)
	return s.keys.Len() > 0
}

// progress estimates the fraction of the running sweep that is done.
func (sw *sweeper) progress() float64 {
	if len(sw.queue) == 0 {
		return 0
	}
	s := sw.queue[0]
	done, left := s.probed+probesPerLoad*s.loaded, probesPerLoad*(s.keys.Len()+s.paged+len(s.behind))
	if !s.scanned {
		left += max(0, sw.m.scanner.saved.hashes.Len()-s.probed)
	}
	return float64(done) / float64(done+left+1)
}

// await makes the sweep wait until a loading user is active.
func (s *sweep) await(e *entry) {
	if e.starting() && !e.inSweep {
		e.inSweep = true
		s.loading++
	}
}

// behindMax is the number of deferred users that catch up between two rests. With many audiences it is lower,
// but at least one: events wait while behindAudiencesMax audiences are evaluated, which takes a few
// milliseconds.
const (
	behindMax          = 8
	behindAudiencesMax = 10_000
)

// onRested begins a turn, reads the next index, and delivers the change to the next few deferred users.
func (sw *sweeper) onRested() {
	if len(sw.queue) == 0 || !sw.queue[0].resting {
		return
	}
	s := sw.queue[0]
	s.resting = false
	if s.lacksIndexes() && !s.fetching {
		s.fetching = true
		s.change.stored.store.loadNextIndex(func() { s.fetching = false })
	}
	most := min(behindMax, behindAudiencesMax/(len(s.change.rules.Audiences())+1))
	n := min(len(s.behind), max(1, most))
	for _, e := range s.behind[:n] {
		sw.catchUp(e)
	}
	s.behind = s.behind[n:]
	s.loaded += n
	s.turnBegan = s.loaded
}

// catchUp delivers a user's deferred changes. It must precede any other input, query or save of the user, so
// that a change takes effect at the same log position for everyone, however late it is stepped.
func (sw *sweeper) catchUp(e *entry) {
	behind := e.behind
	e.behind = nil
	for _, c := range behind {
		sw.m.cache.deliver(e.key, c.input(e.key), c.f)
	}
}

// abandon drops all sweeps and returns their number.
func (sw *sweeper) abandon() int {
	n := len(sw.queue)
	for _, s := range sw.queue {
		for _, e := range s.behind {
			e.behind = nil
		}
	}
	sw.queue, sw.leaving = nil, keyindex.List{}
	return n
}

// scanning reports whether a scan belongs to the current sweep.
func (sw *sweeper) scanning(scan int) bool { return len(sw.queue) > 0 && scan == sw.queue[0].scan }

// onLoading makes the current sweep wait for a user that is loading from an older revision. The
// scan may not report that user, if another owner has saved a newer snapshot since.
func (sw *sweeper) onLoading(e *entry, revision uint64) {
	if len(sw.queue) > 0 && revision < sw.queue[0].change.revision {
		sw.queue[0].await(e)
	}
}

// onActive ends the sweep's wait for a user.
func (sw *sweeper) onActive(e *entry) {
	if e.inSweep {
		e.inSweep = false
		if len(sw.queue) > 0 { // a drain abandons sweeps
			sw.queue[0].loading--
		}
	}
}
