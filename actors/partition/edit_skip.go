package partition

import (
	"slices"

	"github.com/usher-audiences/usher/internal/wire/address"
	"github.com/usher-audiences/usher/rules"
	"github.com/usher-audiences/usher/rules/audience"
	"github.com/usher-audiences/usher/rules/membership"
)

// A sweep skips a stored user if the change leaves their state exactly as it is, apart from its revision and
// position. Their snapshot is then also their state under the new rule set, and a load decodes it under that.
// So no list of changes and no earlier rule set is kept, and a snapshot's deadline, expiry and memberships are
// always current.
//
// Invariant: once a sweep has finished, or a checkpoint has passed its change, every stored snapshot of an
// earlier revision is valid under the change's rule set (rule 12).

// sweptRevisions records up to which revision the snapshots of earlier revisions are valid.
type sweptRevisions struct {
	revision uint64

	// scanned is the revision of the last finished sweep that had a scan. Another owner may have replaced an
	// older packed snapshot, or it may have expired. packed lists those that the scan found and skipped, with
	// their positions.
	scanned uint64
	packed  map[membership.UserKey]membership.Position
}

// restore starts at the checkpoint's revision.
func (sw *sweeper) restore(revision uint64) {
	sw.swept = sweptRevisions{revision: revision}
}

// current reports whether a packed snapshot can be used instead of the stored one.
func (r *sweptRevisions) current(key membership.UserKey, s *Snapshot) bool {
	at, skipped := r.packed[key]
	foundByScan := skipped && at == s.applied()
	return s.Revision >= r.scanned || foundByScan
}

// onRead notes that a user's snapshot is read now, and under which revision it is therefore valid. Changes
// after the creation of the entry are among its held inputs.
func (sw *sweeper) onRead(e *entry) {
	e.sweepsAtRead, e.sweptTo = sw.finished, 0
	if sw.m.cfg.Unaffected != nil {
		e.sweptTo = min(sw.swept.revision, e.createdUnder)
	}
}

// revisionOf returns the revision at which the user starts from a snapshot.
func (e *entry) revisionOf(s *Snapshot) uint64 {
	if s.State == nil {
		return s.Revision
	}
	return max(s.Revision, e.sweptTo)
}

// missedStatus reports whether the user is a member of an audience that has since moved to or from shadow
// status. The state does not show that.
func (s *Snapshot) missedStatus(set *rules.RuleSet) bool {
	return slices.ContainsFunc(s.Registers, func(r Register) bool {
		if r.Kind != membership.Entered {
			return false
		}
		d, ok := set.Definition(r.Audience)
		return ok && r.Shadow != (d.Status == audience.Shadow)
	})
}

// probedDecisionsMax is the largest change, in decisions, that is tried on stored states. With more, a batch of
// the scan would delay events, and most users are affected anyway.
const probedDecisionsMax = 500

// begin starts a sweep's search for the stored users whom its change affects.
func (sw *sweeper) begin(s *sweep) {
	s.begun = true
	if r := s.change.stored; r != nil {
		s.pages, s.paged = r.store.pages, r.store.wanted
	}
	if from := sw.m.ruleSets.byRevision[s.change.before]; from != nil && sw.m.cfg.Unaffected != nil {
		scope := rules.ScopeOf(from, s.change.rules)
		if scope.Dormant && sw.queueWithoutScan(s) {
			return
		}
		if scope.Decisions <= probedDecisionsMax {
			s.from, s.packed = from, make(map[membership.UserKey]membership.Position)
		}
	}
	s.scan = sw.m.newScanID()
	sw.m.emit(ScanSnapshots{Scan: s.scan, Records: s.from != nil})
}

// A scan costs about as much as loadsPerScan loads, and one more for every probesPerLoad snapshots.
const (
	loadsPerScan  = 16
	probesPerLoad = 10
)

// queueWithoutScan queues the users whom a dormant change can affect (see [rules.EditScope]). It does nothing
// and returns false if a scan is cheaper, or if the deadlines and evaluation versions of stored users are not
// all known.
func (sw *sweeper) queueWithoutScan(s *sweep) bool {
	spare := loadsPerScan + sw.m.scanner.saved.hashes.Len()/probesPerLoad - len(s.unseen)
	if spare < 0 || sw.m.scanner.takeoverScan != 0 || sw.m.upgrader.current != nil {
		return false
	}
	due, all := sw.m.timers.idleUntil(s.change.at.logTime+rules.MergeTimeout, spare)
	if !all {
		return false
	}
	for _, key := range due {
		s.keys.Push(string(key))
	}
	for _, e := range sw.m.cache.entries { // their deadlines are not idle; the order does not matter
		s.await(e)
	}
	s.endScan()
	return true
}

// skips reports whether the change leaves a scanned user as they are. A user in memory may be ahead of the
// snapshot, and is not judged by it.
func (sw *sweeper) skips(s *sweep, h *SnapshotHead) bool {
	if h.Unusable || h.Evaluation != sw.m.cfg.Evaluation || sw.m.cache.entries[h.Key] != nil {
		return false
	}
	if address.IsKey(h.Key) && sw.m.cfg.Unaffected != nil { // no definition reads its state
		return true
	}
	if s.from == nil {
		return false
	}
	state, err := DecodeSnapshotState(h.Record)
	if err != nil || !sw.m.cfg.Unaffected(h.Key, state, s.from, s.change.input(h.Key)) {
		return false
	}
	if sw.m.cache.packed.has(h.Key) {
		s.packed[sw.m.cache.intern(h.Key)] = h.Applied
	}
	return true
}
