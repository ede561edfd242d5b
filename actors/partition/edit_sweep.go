package partition

import (
	"cmp"
	"maps"
	"slices"

	"github.com/usher-audiences/usher/actors/internal/keyindex"
	"github.com/usher-audiences/usher/rules/membership"
)

// sweeper brings each rule change to every user, including those who get no message.
//
// Busy entries get the change at once, in order with their other inputs. Idle active users are marked
// as behind, and catch up before their next input or a few at a time. Stored users are found by a scan
// and loaded while the cache has spare capacity; see [editor.sendMissed].
//
// Invariant: sweeps run one at a time in log order, and each holds its rules message in flight.
type sweeper struct {
	m *Machine

	queue    []*sweep // the first is running
	revision uint64   // of the last finished sweep
	finished int      // number of finished sweeps
}

// sweep brings every key of the partition to a revision, also those that are
// not active: each has its snapshot loaded, stepped and saved. The rules
// message is not done before its sweep is.
type sweep struct {
	change   *change
	keyRange hashRange
	scan     int // 0 until it is its turn
	scanned  bool
	keys     keyindex.List // found and not yet asked for
	loading  int           // asked for and not yet active
	behind   []*entry      // active, and not given the change yet
	resting  bool          // a [Rest] is under way
	// unseen are the keys of the backfill that have no snapshot, as far as the
	// scan has come.
	unseen map[membership.UserKey]struct{}
}

// start delivers a change to the keys in hand, and begins a sweep over all
// others.
func (sw *sweeper) start(c *change, of hashRange) {
	s := &sweep{change: c, keyRange: of}
	if c.backfill != nil {
		s.unseen = make(map[membership.UserKey]struct{})
		for key := range c.backfill.Keys() { // a set; the order does not matter
			s.unseen[key] = struct{}{}
		}
	}
	var busy []*entry
	for _, e := range sw.m.cache.entries { // sorted below
		if !of.has(e.key) {
			continue
		}
		delete(s.unseen, e.key)
		if !e.canDefer() {
			busy = append(busy, e)
		}
	}
	slices.SortFunc(busy, func(a, b *entry) int { return cmp.Compare(a.key, b.key) })
	for _, e := range busy {
		sw.m.cache.deliver(e.key, c.input(e.key), c.f)
	}
	for e := sw.m.cache.lru.first; e != nil; e = e.next {
		if of.has(e.key) && e.canDefer() {
			e.behind = append(e.behind, c)
			s.behind = append(s.behind, e)
		}
	}
	c.f.hold()
	sw.queue = append(sw.queue, s)
}

// onScanned takes what the scan of the first sweep found. A key that another
// owner has brought to the revision may have a deadline that only it knew.
func (sw *sweeper) onScanned(in SnapshotsScanned) {
	s := sw.queue[0]
	for _, h := range in.Heads {
		sw.m.scanner.saved.add(h.Key)
		switch {
		case h.Unusable && sw.m.without(RuleRebuild):
		case h.Revision < s.change.revision && s.keyRange.has(h.Key):
			s.keys.Push(string(h.Key))
		case !h.Unusable && sw.m.cache.entries[h.Key] == nil:
			sw.m.timers.idleAtLatest(h.Key, h.Next)
		}
		delete(s.unseen, h.Key)
	}
	if s.scanned = in.Done; s.scanned {
		for _, key := range slices.Sorted(maps.Keys(s.unseen)) {
			if s.change.backfillOf(key) != nil {
				s.keys.Push(string(key))
			}
		}
		s.unseen = nil
	}
}

// pump goes on with the first sweep, some keys at a time.
func (sw *sweeper) pump() {
	if len(sw.queue) == 0 {
		return
	}
	s := sw.queue[0]
	if s.scan == 0 {
		s.scan = sw.m.newScanID()
		sw.m.emit(ScanSnapshots{Scan: s.scan})
	}
	if len(s.behind) > 0 && !s.resting {
		s.resting = true
		sw.m.emit(Rest{})
	}
	for s.keys.Len() > 0 && sw.m.cache.hasSpareCapacity() {
		key := membership.UserKey(s.keys.Pop())
		e := sw.m.cache.entries[key]
		if e == nil { // else it is given the change when its turn comes
			e = sw.m.cache.entry(key)
		}
		s.await(e)
	}
	if s.scanned && s.keys.Len() == 0 && s.loading == 0 && len(s.behind) == 0 {
		sw.queue = sw.queue[1:]
		s.change.backfill = nil // every key of the slice has been given its own
		sw.revision = s.change.revision
		sw.finished++
		sw.m.log.release(s.change.f)
	}
}

// await has the sweep go on until a key is active that is not yet.
func (s *sweep) await(e *entry) {
	if e.starting() && !e.inSweep {
		e.inSweep = true
		s.loading++
	}
}

// behindMax is how many active keys are given a change at a time. Of very many audiences there are
// fewer keys, at least one: events wait while behindAudiencesMax are decided, some milliseconds.
const (
	behindMax          = 8
	behindAudiencesMax = 10_000
)

// onRested gives a change to some of the active keys that nobody has touched since, and has a
// replay that is ahead know all that was recalled.
func (sw *sweeper) onRested() {
	if len(sw.queue) == 0 || !sw.queue[0].resting {
		return
	}
	s := sw.queue[0]
	s.resting = false
	most := min(behindMax, behindAudiencesMax/(len(s.change.rules.Audiences())+1))
	n := min(len(s.behind), max(1, most))
	for _, e := range s.behind[:n] {
		sw.catchUp(e)
	}
	s.behind = s.behind[n:]
}

// catchUp gives an active key the changes that it is behind of. Whatever else comes to
// it, or asks what it holds, comes after them: so they take effect at one place of the
// log for every key, though not all are stepped there.
func (sw *sweeper) catchUp(e *entry) {
	behind := e.behind
	e.behind = nil
	for _, c := range behind {
		sw.m.cache.deliver(e.key, c.input(e.key), c.f)
	}
}

// abandon drops all sweeps and returns their rules messages.
func (sw *sweeper) abandon() map[*flight]struct{} {
	flights := make(map[*flight]struct{})
	for _, s := range sw.queue {
		flights[s.change.f] = struct{}{}
		for _, e := range s.behind {
			e.behind = nil
		}
	}
	sw.queue = nil
	return flights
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
