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

// onScanned takes the deadlines of keys that nothing later is known of.
// One of a key that was stepped and has none any more may come back by it: it
// costs a tick in vain.
func (sc *scanner) onScanned(in SnapshotsScanned) {
	for i := range in.Heads {
		h := &in.Heads[i]
		sc.saved.add(h.Key)
		_, gone := sc.erased[h.Key]
		switch {
		case gone || sc.m.cache.entries[h.Key] != nil || sc.m.eraser.loadIfErased(h):
		case h.Unusable && !sc.m.without(RuleRebuild):
			sc.m.cache.entry(h.Key) // rebuilt, it tells its deadline
		case !h.Unusable && h.Evaluation != sc.m.cfg.Evaluation:
			sc.m.upgrader.enqueue(h.Key)
		case !h.Unusable:
			sc.reportMembers(h)
			sc.m.timers.idleIfUnknown(h.Key, h.Next)
		}
	}
	if in.Done {
		sc.saved.complete = in.All
		sc.saved.scanEnded(sc.m.now)
		sc.takeoverScan, sc.erased, sc.loaded = 0, nil, keyindex.Map{}
	}
}

// reportMembers tells the memberships of a key that nothing later is known of.
func (sc *scanner) reportMembers(h *SnapshotHead) {
	if _, known := sc.loaded.Get(string(h.Key)); known || sc.m.cfg.Moved == nil {
		return
	}
	for _, s := range h.Members {
		sc.m.cfg.Moved(Move{Audience: s.Audience, Shadow: s.Shadow, Key: h.Key, Member: true, Since: s.Since})
	}
}

// onLoaded tells what a snapshot says of its key's registers. Whatever the scan
// for deadlines finds of the key later is older.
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

// savedKeys knows which keys may have a snapshot, so that none is read for those that are
// new: by a hash of each that the scan for deadlines has found, or that this machine has
// saved or loaded since.
//
// What another owner saved since then is not among them, and need not be. All that it
// can know of such a key lies after the checkpoint that this machine began at, so it
// comes to the key's session here as well: as if its snapshot had been read in vain at
// the time of the scan. Once this machine has loaded it, what it holds comes no more. Nor
// does what new conditions begin with, if another owner has brought a change of rules to the
// key: so the scan for that adds what it finds.
//
// Expired snapshots are purged without the machine's knowledge, so a rescan replaces the hashes
// now and then. The argument above holds for it too, because it begins with the keys that have
// an entry: their snapshots may still be on their way.
type savedKeys struct {
	hashes   keyindex.HashSet
	complete bool // a scan has told every key

	scannedAt  int64 // wall clock at the end of the last scan
	scannedLen int   // hashes then

	rescan    int              // the scan under way, 0 if there is none
	rescanSeq uint64           // the last message read when it began
	fresh     keyindex.HashSet // what it has found, and what was added meanwhile
}

func (s *savedKeys) add(key membership.UserKey) {
	hash := shortHash(key)
	s.hashes.Add(hash)
	if s.rescan != 0 {
		s.fresh.Add(hash)
	}
}

// lacks reports whether key surely has no snapshot that matters.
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

// onRescanned resumes the erasures whose keys a rescan finds. Other inherited ones have no snapshot.
func (sc *scanner) onRescanned(in SnapshotsScanned) {
	sc.saved.rescanned(in, sc.m.now)
	for i := range in.Heads {
		sc.m.eraser.loadIfErased(&in.Heads[i])
	}
	if in.All {
		sc.m.eraser.dropInherited(sc.saved.rescanSeq)
	}
}

// rescanned takes a batch of the rescan. One that may have missed a key replaces nothing.
func (s *savedKeys) rescanned(in SnapshotsScanned, now int64) {
	for i := range in.Heads {
		s.fresh.Add(shortHash(in.Heads[i].Key))
	}
	if !in.Done {
		return
	}
	s.scannedAt = now
	if in.All {
		s.hashes, s.complete = s.fresh, true
		s.scanEnded(now)
	}
	s.rescan, s.fresh = 0, keyindex.HashSet{}
}
