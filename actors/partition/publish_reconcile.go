package partition

import (
	"fmt"
	"slices"

	"github.com/usher-audiences/usher/rules"
	"github.com/usher-audiences/usher/rules/membership"
)

// reconciler repairs membership records that disagree with user state (rule 25). After a power loss,
// the log may lack messages whose transitions are stored, and TRANSITIONS may lack transitions that
// no replay derives again. No later message need ever touch such a record.
//
//  1. Dirty users are saved, because a user with neither snapshot nor record would not be found.
//  2. The bus lists the keys whose snapshot and records disagree. Some are merely being saved.
//  3. A marker tick gives the reconciliation a log position, and each listed user is stepped up to it.
//  4. Once the user has nothing unacknowledged, the records must match the state, unless another
//     owner is ahead. A record that differs gets one transition, at the state's position.
type reconciler struct {
	m *Machine

	current *reconciliation // nil if none is running

	requested bool     // another one is to start
	ids       []uint64 // the requests that it will answer
	saveFirst bool     // it waits for a checkpoint round that has not started
	saveRound *round   // it waits for this round

	owed       bool // no reconciliation has finished that began after the last request
	uncompared bool // see Checkpoint.Uncompared
	compared   bool // this owner has finished one
}

// reconciliation is the progress of one run.
type reconciliation struct {
	ids         []uint64 // requests that it answers
	scan        int      // ID of its CompareRegisters
	found       []Disagreement
	comparedAt  membership.Position // how far the log was read when the comparison ended
	firstMarker uint64              // lowest marker number that it may use; 0 until the comparison is complete
	f           *flight             // its marker
	left        int                 // users in progress
	repaired    int                 // records repaired
	sawLoss     bool                // a record that lost data has raised an alarm
}

// reconcilePhase is an entry's stage in a reconciliation.
type reconcilePhase uint8

const (
	notReconciling reconcilePhase = iota
	awaitingState                 // until its memberships are captured
	repairing                     // until its records match them
)

// onReconcile adds the request to the next reconciliation. A running one may already have missed the
// difference.
func (rc *reconciler) onReconcile(in Reconcile) {
	if !rc.m.steady() {
		rc.m.emit(Reconciled{ID: in.ID, Unavailable: true})
		return
	}
	rc.ids = append(rc.ids, in.ID)
	rc.request(true)
}

// savedFirst starts the checkpoint round that must precede a reconciliation, and reports whether it has
// finished.
func (rc *reconciler) savedFirst() bool {
	if rc.saveFirst && rc.m.checkpoints.round == nil { // a running round began before the request
		rc.m.checkpoints.startRound()
		rc.saveFirst, rc.saveRound = false, rc.m.checkpoints.round
	}
	return !rc.saveFirst && (rc.m.checkpoints.round == nil || rc.m.checkpoints.round != rc.saveRound)
}

// pump starts a requested reconciliation, or continues the current one.
func (rc *reconciler) pump() {
	if !rc.m.steady() || rc.m.without(RuleReconcile) {
		return
	}
	r := rc.current
	if r == nil {
		if !rc.requested || !rc.savedFirst() {
			return
		}
		rc.current = &reconciliation{ids: rc.ids, scan: rc.m.newScanID()}
		rc.ids, rc.requested = nil, false
		rc.m.emit(CompareRegisters{Scan: rc.current.scan, Details: rc.uncompared})
		return
	}
	for r.f != nil && len(r.found) > 0 && rc.m.cache.loading < rc.m.cfg.LoadsMax && r.left < rc.m.cfg.SavesMax {
		rc.startUser(r, &r.found[0])
		r.found = r.found[1:]
	}
	if r.firstMarker > 0 && len(r.found) == 0 && r.left == 0 {
		rc.finish(false)
	}
}

func (rc *reconciler) finish(unavailable bool) {
	r := rc.current
	rc.current = nil
	rc.uncompared, rc.owed = rc.uncompared && unavailable, rc.requested || unavailable
	rc.compared = rc.compared || !unavailable
	for _, id := range r.ids {
		rc.m.emit(Reconciled{ID: id, Ended: r.repaired, Unavailable: unavailable})
	}
}

// abandon answers all requests as unavailable. Repairs that have begun are still finished.
func (rc *reconciler) abandon() {
	for _, id := range rc.ids {
		rc.m.emit(Reconciled{ID: id, Unavailable: true})
	}
	rc.ids, rc.requested = nil, false
	if rc.current != nil {
		rc.finish(true)
	}
}

// onRegistersCompared collects the disagreements. At the end it adds the users in memory with a record that
// is ahead of their state, which their snapshots may not show.
func (rc *reconciler) onRegistersCompared(in RegistersCompared) {
	r := rc.current
	if r == nil || r.scan != in.Scan || r.firstMarker > 0 {
		return
	}
	r.found = append(r.found, in.Found...)
	rc.m.details.enqueue(in.Missing)
	if !in.Done {
		return
	}
	for _, e := range rc.m.cache.sorted() {
		if slices.ContainsFunc(e.records, func(r memberRecord) bool { return r.ahead() }) {
			r.found = append(r.found, Disagreement{Key: e.key})
		}
	}
	r.comparedAt = membership.Position{At: rc.m.log.read.logTime, Seq: rc.m.log.read.seq}
	r.firstMarker = rc.m.eraser.markers + 1
}

// needsMarker reports whether the reconciliation waits for its marker.
func (r *reconciliation) needsMarker() bool {
	return r != nil && r.firstMarker > 0 && r.f == nil && len(r.found) > 0
}

// skipsErased reports whether an erasure keeps the reconciliation from stepping a key (rule 25).
func (rc *reconciler) skipsErased(r *reconciliation, key membership.UserKey) bool {
	e := rc.m.cache.entries[key]
	if e != nil && e.erasure != nil {
		return true // its input is held, and its records will be deleted
	}
	list, read := rc.m.eraser.list, rc.m.log.read.seq
	// An erasure after the comparison deletes all that was compared. If the tick preceded that erasure, the
	// tombstone would not apply to it, and it would load a snapshot that a crash brought back (rule 11g).
	if _, erased := list.ErasedSince(key, r.comparedAt, read); erased {
		return true
	}
	t, erased := list.Find(key, read)
	return erased && !t.Open && e == nil && rc.m.scanner.saved.lacks(key) // a tick would give it a snapshot
}

// startUser steps a user up to the marker, after which proceed captures their memberships.
func (rc *reconciler) startUser(r *reconciliation, d *Disagreement) {
	if rc.skipsErased(r, d.Key) {
		return
	}
	rc.m.cache.deliver(d.Key, rules.Input{Kind: rules.TickInput, At: r.f.at.logTime, Seq: r.f.at.seq}, r.f)
	e := rc.m.cache.entries[d.Key]
	if e.reconcile != notReconciling {
		return // found twice
	}
	e.reconcile, e.entered = awaitingState, d.Registers
	r.left++
}

// proceed advances an entry's reconciliation after a step or write has finished.
func (rc *reconciler) proceed(e *entry) {
	switch {
	case e.reconcile == awaitingState:
		rc.m.cache.requestSave(e)
	case e.reconcile == repairing && e.unacked == 0:
		e.reconcile = notReconciling
		if rc.current != nil {
			rc.current.left--
		}
	}
}

// onCaptured queues the user's actual membership on each of their records, to be published if a fresh read
// differs. The user has nothing unacknowledged, so all earlier transitions are at or before the captured
// position and all later ones after it.
func (rc *reconciler) onCaptured(e *entry, in *Captured) {
	if e.reconcile != awaitingState || in.Memberships == nil {
		return
	}
	e.reconcile = repairing
	for _, key := range e.entered {
		e.recordFor(key.Audience, key.Shadow)
	}
	e.entered = nil
	for i := range in.Memberships {
		e.recordFor(in.Memberships[i].Audience, in.Memberships[i].Shadow)
	}
	for i := range e.records {
		r := &e.records[i]
		t := &membership.Transition{
			Kind: membership.Exited, Audience: r.Audience, Shadow: r.Shadow, Key: e.key, Scope: rc.m.editor.active.ScopeOf(e.key), ExpiresAt: membership.Never,
		}
		if held, ok := slices.BinarySearchFunc(in.Memberships, r.Register, compareMembership); ok {
			t = &in.Memberships[held]
		}
		t.Position = membership.Position{At: in.AppliedAt, Seq: in.AppliedSeq}
		t.Cause = membership.CauseReconciled
		if rc.uncompared {
			t.Cause = membership.CauseRuleChanged
		}
		r.mustRead = true
		rc.m.publisher.expectAck(e)
		r.queue(&publication{transition: t, repairs: true})
		rc.m.publisher.publishNext(e, r)
	}
	rc.m.checkpoints.markDirty(e)
}

func compareMembership(t membership.Transition, r Register) int {
	return compareRecord(memberRecord{Register: Register{Audience: t.Audience, Shadow: t.Shadow}}, r)
}

// noteDifference counts a repaired record and raises an alarm.
func (rc *reconciler) noteDifference(e *entry, r *memberRecord) {
	if rc.current != nil {
		rc.current.repaired++
	}
	if rc.uncompared { // expected if owners of another evaluation version ran past their checkpoint
		return
	}
	rc.m.emit(Alarm{
		Kind: RegisterDiffered, Key: e.key, Seq: r.Sequence,
		Detail: fmt.Sprintf("audience %s: after data loss the stored membership was %s, but the user state was %s", r.Audience, r.last(), r.decided),
	})
}

// request schedules a reconciliation. With saveFirst, it starts after a checkpoint round.
func (rc *reconciler) request(saveFirst bool) {
	rc.owed = true
	rc.requested = true
	rc.saveFirst = rc.saveFirst || saveFirst
}

// markUncompared records that another evaluation version may have written membership records.
func (rc *reconciler) markUncompared() { rc.uncompared = true }

// owedBySuccessor reports whether the next owner must repeat the reconciliation of an upgrade.
func (rc *reconciler) owedBySuccessor() bool { return rc.uncompared || rc.m.details.working() }

// repeatsLoss notes that a membership record lost data, and reports whether the current
// reconciliation had already seen such a record. It finds them all, so one alarm is enough.
func (rc *reconciler) repeatsLoss() bool {
	r := rc.current
	if r == nil {
		return false
	}
	seen := r.sawLoss
	r.sawLoss = true
	return seen
}

// onMarker gives the reconciliation its log position, if it waits for this marker.
func (rc *reconciler) onMarker(p Place, f *flight) {
	if r := rc.current; r.needsMarker() && r.firstMarker <= p.Number {
		r.f = f
	}
}
