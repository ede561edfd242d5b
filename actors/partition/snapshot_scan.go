package partition

import (
	"github.com/usher-audiences/usher/actors/internal/keyindex"
	"github.com/usher-audiences/usher/rules/membership"
)

// scanner learns about stored users from snapshot scans. The takeover scan finds their deadlines and
// memberships (rule 7). It also fills the index of saved keys, which rescans keep small.
//
// Scans run beside live work, so a result is ignored if the key was loaded or erased meanwhile.
type scanner struct {
	m *Machine

	takeoverScan int                             // its ID; 0 once it has finished
	erased       map[membership.UserKey]struct{} // keys erased while it runs
	loaded       keyindex.Map                    // keys loaded while it runs
	scanned      uint64                          // snapshots that it has reported, which arrive in their stored order

	saved savedKeys
}

// start begins the takeover scan.
func (sc *scanner) start() {
	if !sc.m.without(RuleTakeover) {
		sc.takeoverScan = sc.m.newScanID()
		sc.erased = make(map[membership.UserKey]struct{})
		sc.m.emit(ScanSnapshots{Scan: sc.takeoverScan})
	}
}

// onScanned takes deadlines and memberships from a batch of the takeover scan, unless newer ones are known.
// It may restore the obsolete deadline of a user who was stepped and evicted meanwhile, which only costs a
// tick.
func (sc *scanner) onScanned(in SnapshotsScanned) {
	for i := range in.Heads {
		h := &in.Heads[i]
		sc.saved.add(h.Key)
		sc.scanned++
		_, erased := sc.erased[h.Key]
		e := sc.m.cache.entries[h.Key]
		switch {
		case erased || sc.m.eraser.loadIfErased(h):
		case e != nil:
			sc.reportIfLoading(e, h)
		case h.Unusable && !sc.m.without(RuleRebuild):
			sc.m.cache.entry(h.Key) // the rebuild finds its deadline
		case !h.Unusable && h.Evaluation != sc.m.cfg.Evaluation:
			sc.m.timers.idleIfUnknown(h.Key, h.Next, sc.scanned) // a reminder must not wait for the user's turn
			sc.m.upgrader.enqueue(h.Key)
		case !h.Unusable:
			sc.reportMembers(h)
			sc.m.timers.idleIfUnknown(h.Key, h.Next, sc.scanned)
		}
	}
	if in.Done {
		sc.saved.complete = in.All
		sc.saved.scanEnded(sc.m.now)
		sc.takeoverScan = 0
		sc.erased = nil
		sc.loaded = keyindex.Map{}
	}
}

// reportIfLoading reports the scanned memberships of a user whose load is unfinished. The load reports them too, but
// may end after the scan, when the members count as complete.
func (sc *scanner) reportIfLoading(e *entry, h *SnapshotHead) {
	unfinished := e.phase == loading || e.phase == activating
	if !unfinished || h.Unusable {
		return
	}
	if _, erased := sc.m.eraser.erasedSince(h.Key, h.Applied, sc.m.log.read.seq); !erased {
		sc.reportMembers(h)
	}
}

// reportMembers reports a scanned key's memberships, unless the key was loaded meanwhile.
func (sc *scanner) reportMembers(h *SnapshotHead) {
	if _, known := sc.loaded.Get(string(h.Key)); known || sc.m.cfg.Moved == nil {
		return
	}
	for _, s := range h.Members {
		sc.m.cfg.Moved(Move{Audience: s.Audience, Shadow: s.Shadow, Key: h.Key, Member: true, Since: s.Since})
	}
}

// onLoaded reports the memberships in a loaded snapshot. They supersede the takeover scan's result for the
// key.
func (sc *scanner) onLoaded(key membership.UserKey, registers []Register) {
	if sc.takeoverScan != 0 {
		sc.loaded.Set(string(key), 0)
	}
	for i := range registers {
		sc.m.publisher.reportMove(key, &registers[i], false)
	}
}

// onErased makes the takeover scan ignore the snapshot of a key that was erased while it ran.
func (sc *scanner) onErased(key membership.UserKey) {
	if sc.erased != nil {
		sc.erased[key] = struct{}{}
	}
}

// savedKeys is the set of keys that may have a snapshot, so that a new key costs no read. It holds a hash of
// each key that the takeover scan found, or that this machine has saved or loaded since.
//
// It may lack keys that another owner saved later. That is safe: their messages all follow this machine's
// starting checkpoint, so it steps them too, as if it had read no snapshot at the time of the scan. There are
// two exceptions. Messages covered by a snapshot that this machine has loaded are not stepped again, so loads
// add their key. And only the snapshot has the backfill of a change that another owner applied, so sweeps add
// the keys that they find.
//
// Expired snapshots are purged without notice to the machine, so a rescan periodically replaces the set. The
// same argument holds for it, because it starts with the keys that have an entry, whose snapshots may still
// be in transit.
type savedKeys struct {
	hashes   keyindex.HashSet
	complete bool // a scan has reported every key

	scannedAt  int64 // wall clock at the end of the last scan
	scannedLen int   // number of hashes then

	rescan    int              // ID of the current rescan; 0 if none
	rescanSeq uint64           // the last message read when it began
	fresh     keyindex.HashSet // keys that it found, and keys added meanwhile
}

func (s *savedKeys) add(key membership.UserKey) {
	hash := shortHash(key)
	s.hashes.Add(hash)
	if s.rescan != 0 {
		s.fresh.Add(hash)
	}
}

// lacks reports whether the key's snapshot need not be read.
func (s *savedKeys) lacks(key membership.UserKey) bool {
	return s.complete && !s.hashes.Contains(shortHash(key))
}

func (s *savedKeys) scanEnded(now int64) { s.scannedAt, s.scannedLen = now, s.hashes.Len() }

// rescanIfDue begins a rescan once the index has grown by a quarter since the last scan, or
// to find the keys of inherited erasures.
func (sc *scanner) rescanIfDue() {
	s := &sc.saved
	grown := sc.m.cfg.RescanAfter > 0 && sc.m.now-s.scannedAt >= int64(sc.m.cfg.RescanAfter) && 4*s.hashes.Len() > 5*s.scannedLen
	if !grown && len(sc.m.eraser.inherited) == 0 {
		return
	}
	if !sc.m.steady() || sc.takeoverScan != 0 || len(sc.m.sweeper.queue) > 0 || s.rescan != 0 {
		return
	}
	s.rescan, s.rescanSeq = sc.m.newScanID(), sc.m.log.read.seq
	for _, e := range sc.m.cache.sorted() {
		s.fresh.Add(shortHash(e.key))
	}
	sc.m.emit(ScanSnapshots{Scan: s.rescan})
}

// onRescanned takes a batch of the rescan, and resumes the erasures whose keys it finds. Other inherited ones have no
// snapshot. A rescan that may have missed a key replaces nothing.
func (sc *scanner) onRescanned(in SnapshotsScanned) {
	s := &sc.saved
	for i := range in.Heads {
		s.fresh.Add(shortHash(in.Heads[i].Key))
	}
	if in.Done {
		s.scannedAt = sc.m.now
		if in.All {
			s.hashes, s.complete = s.fresh, true
			s.scanEnded(sc.m.now)
		}
		s.rescan, s.fresh = 0, keyindex.HashSet{}
	}
	for i := range in.Heads {
		sc.m.eraser.loadIfErased(&in.Heads[i])
	}
	if in.All {
		sc.m.eraser.dropInherited(s.rescanSeq)
	}
}
