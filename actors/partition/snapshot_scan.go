package partition

import (
	"maps"

	"github.com/usher-audiences/usher/actors/internal/keyindex"
	"github.com/usher-audiences/usher/rules/membership"
)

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
	hashes keyindex.HashSet
	all    bool // a scan has told every key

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
	return s.all && !s.hashes.Contains(shortHash(key))
}

func (s *savedKeys) scanEnded(now int64) { s.scannedAt, s.scannedLen = now, s.hashes.Len() }

// rescanIfDue begins a rescan once the index has grown by a quarter since the last scan, or
// to find the keys of inherited erasures.
func (m *Machine) rescanIfDue() {
	s := &m.stored
	grown := m.cfg.RescanAfter > 0 && m.now-s.scannedAt >= int64(m.cfg.RescanAfter) && 4*s.hashes.Len() > 5*s.scannedLen
	if !grown && len(m.inherited) == 0 {
		return
	}
	if m.phase != running || !m.caught || m.leaving > 0 || m.deadlines != 0 || len(m.sweeps) > 0 || s.rescan != 0 {
		return
	}
	m.scans++
	s.rescan, s.rescanSeq = m.scans, m.read.seq
	for _, e := range m.entries() {
		s.fresh.Add(shortHash(e.key))
	}
	m.emit(ScanSnapshots{Scan: s.rescan})
}

// onRescanned resumes the erasures whose keys a rescan finds. Other inherited ones have no snapshot.
func (m *Machine) onRescanned(in SnapshotsScanned) {
	m.stored.rescanned(in, m.now)
	for i := range in.Heads {
		m.loadIfErased(&in.Heads[i])
	}
	if in.All {
		maps.DeleteFunc(m.inherited, func(_ string, at mark) bool { return at.seq <= m.stored.rescanSeq })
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
		s.hashes, s.all = s.fresh, true
		s.scanEnded(now)
	}
	s.rescan, s.fresh = 0, keyindex.HashSet{}
}

// beginNew begins the sessions of keys that have no snapshot, or whose snapshot was in
// memory. Whoever made their entries has given them by now what they begin with.
func (m *Machine) beginNew() {
	for i := 0; i < len(m.new); i++ {
		e := m.new[i]
		m.new[i] = nil
		if s := e.loaded; s != nil {
			e.loaded = nil
			m.activate(e, s)
			continue
		}
		m.onSnapshotRead(SnapshotRead{Key: e.key})
	}
	m.new = m.new[:0]
}
