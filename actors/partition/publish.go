package partition

import (
	"slices"

	"github.com/usher-audiences/usher/internal/wire/records"
	"github.com/usher-audiences/usher/rules/membership"
)

// publisher stores each transition exactly once, although replays and concurrent owners derive it
// many times. The rules are those of docs/internals/protocol.md.
//
// A user has one membership record per audience: a subject in TRANSITIONS. A transition's position
// follows from the log alone, so every owner derives the same one (rule 1). Then:
//
//  1. publish queues the transition on its record. Only the head of a queue is in progress.
//  2. publishNext compares it with the record's last known message. A transition at or before that
//     position, or of the same kind, is skipped (rule 2).
//  3. Otherwise it is published with compare-and-set on the record's last sequence. Of several owners
//     that try, one succeeds.
//  4. After a refusal or a timeout, the record is read from the stream's leader and step 2 is
//     repeated (rule 3). That skips the transition if another owner, or the attempt in doubt, stored it.
//
// No transition is lost either. Until it is stored or skipped, its message stays in flight, so no
// checkpoint passes it (rule 6), and its user is not saved, so a replay derives it again (rule 4).
//
// publish_defer.go lets old records take turns, and publish_loss.go handles a stream that has lost its tail.
type publisher struct {
	m *Machine

	unacked    int    // sum of entry.unacked
	deferrable int    // of those, the transitions whose unanswered request has the LastTurn
	deadlines  int    // of those, the ones that a deadline caused
	live       int    // of unacked, the transitions that may be waiting among those of live events
	attempts   uint64 // ID of the last Publish or ReadRegister; none is reused

	last     StoredTransition // the acknowledged transition with the highest sequence
	losses   uint64           // Checkpoint.Losses, plus those detected since
	verified uint64           // the stream was intact up to this sequence at the takeover
}

// publish queues a transition on its membership record. The transition holds f until it is stored or skipped.
func (pb *publisher) publish(e *entry, f *flight, t *membership.Transition) {
	pb.misplaceInSimulation(t, f)
	if t.Cause == membership.CauseMerge { // also that of a deadline, when a merge has timed out
		pb.expedite(e, NoTurn)
	}
	f.hold()
	pb.expectAck(e)
	r := e.recordFor(t.Audience, t.Shadow)
	if e.phase == rebuilding && r.unused() {
		r.mustRead = true // most of a rebuild's transitions are already stored
	}
	p := &publication{transition: t, f: f}
	pb.countIfLive(e, p)
	r.queue(p)
	if !r.busy() {
		pb.publishNext(e, r)
	}
}

// publishNext skips the queued transitions that the record already covers (rule 2), and publishes the first
// other one.
func (pb *publisher) publishNext(e *entry, r *memberRecord) {
	for r.first != nil {
		if r.mustRead {
			pb.readRecord(e, r)
			return
		}
		t := r.first.transition
		r.decided = t.Kind
		if !r.covers(t) {
			pb.compareAndSet(e, r)
			return
		}
		pb.skip(e, r)
	}
}

// compareAndSet publishes the record's first transition, on the condition that the record's last sequence is
// unchanged.
func (pb *publisher) compareAndSet(e *entry, r *memberRecord) {
	p := r.first
	if p.repairs {
		p.repairs = false
		pb.m.reconciler.noteDifference(e, r)
	}
	p.attempt = pb.newAttempt()
	turn := pb.assignTurn(e, r)
	out := Publish{
		Register: r.key(e), Transition: p.transition,
		Expected: r.Sequence, N: r.N + 1, Attempt: p.attempt,
		Turn: turn, Deferrable: turn == LastTurn,
	}
	if cause := p.cause(); cause != nil {
		out.Stored = cause.Time
		out.Trace = cause.Trace
	}
	pb.m.emit(out)
}

// skip drops the record's first transition, which the record covers. If the stream has ever lost data and only
// the kind covers it, its successor remembers it: see [publication].
func (pb *publisher) skip(e *entry, r *memberRecord) {
	p := r.first
	mayBeNeeded := pb.losses > 0 && !r.published(p.transition.Position)
	if mayBeNeeded && p.next != nil {
		p.next.skipped = p.transition
	}
	pb.dequeue(e, r)
}

// onPublished continues with the record's next transition once one is stored. After a refusal or doubt, it reads
// the record to decide again (rule 3).
func (pb *publisher) onPublished(in Published) {
	e, r := pb.findAttempt(in.Register, in.Attempt)
	if r == nil {
		return
	}
	pb.setTurn(r.first, NoTurn)
	assumeStored := in.Outcome == Doubt && pb.m.without(RuleReread)
	if in.Outcome != Stored && !assumeStored {
		pb.readRecord(e, r)
		return
	}
	pb.noteStored(e, r, in)
	pb.dequeue(e, r)
	pb.publishNext(e, r)
	pb.m.cache.proceed(e)
}

// noteStored makes the record's first transition its last known message.
func (pb *publisher) noteStored(e *entry, r *memberRecord, in Published) {
	t := r.first.transition
	r.Register = Register{
		Audience: r.Audience, Shadow: r.Shadow, Sequence: in.Seq,
		N: r.N + 1, Kind: t.Kind, Position: t.Position, Cause: t.Cause,
		Details: records.Pack(t, in.At),
	}
	pb.reportPublishing(e, r, true)
	if in.Seq > pb.last.Sequence {
		pb.last = StoredTransition{Sequence: in.Seq, Register: in.Register, Position: t.Position}
	}
}

// readRecord reads a membership record on behalf of its first queued transition.
func (pb *publisher) readRecord(e *entry, r *memberRecord) {
	r.first.attempt = pb.newAttempt()
	turn := pb.assignTurn(e, r)
	pb.m.emit(ReadRegister{
		Register: r.key(e), Attempt: r.first.attempt,
		Known: r.Sequence, Turn: turn, Deferrable: turn == LastTurn,
	})
}

// onRegisterRead adopts the record's last message and decides again. If an earlier owner stored the transition
// before it crashed, this is where the new owner finds it, and publishNext then skips it.
func (pb *publisher) onRegisterRead(in RegisterRead) {
	e, r := pb.findAttempt(in.Register, in.Attempt)
	if r == nil {
		return
	}
	r.first.attempt = 0
	pb.setTurn(r.first, NoTurn)
	pb.requeueSkipped(e, r)
	pb.adoptLast(e, r, in.Last)
	pb.reportPublishing(e, r, false)
	pb.publishNext(e, r)
	pb.m.cache.proceed(e)
}

// requeueSkipped puts a transition that skip has remembered back at the head of the record's queue.
func (pb *publisher) requeueSkipped(e *entry, r *memberRecord) {
	t := r.first.skipped
	if t == nil {
		return
	}
	r.first.skipped = nil
	pb.expectAck(e)
	r.first = &publication{transition: t, next: r.first}
}

// adoptLast updates a record from its last message in the stream.
func (pb *publisher) adoptLast(e *entry, r *memberRecord, last Register) {
	sequence := last.Sequence
	if pb.m.eraser.erasedRecord(e, r, last) {
		last = Register{}
	}
	lost := pb.detectLoss(e, r, last)
	if lost || r.mustRead {
		r.mustRead = false
		pb.adoptAfterLoss(e, r, last)
	} else {
		r.adopt(last)
		if pb.m.without(RuleRegister) {
			pb.dequeue(e, r)
		}
	}
	r.Sequence = sequence // a publish must expect it, even if that message is erased
}

// newAttempt returns an ID that matches a response to its Publish or ReadRegister.
func (pb *publisher) newAttempt() uint64 {
	pb.attempts++
	return pb.attempts
}

// findAttempt returns the record that waits for an attempt, or nil if the response is stale.
func (pb *publisher) findAttempt(key RegisterKey, attempt uint64) (*entry, *memberRecord) {
	e := pb.m.cache.entries[key.Key]
	if e == nil || attempt == 0 {
		return nil, nil
	}
	wanted := Register{Audience: key.Audience, Shadow: key.Shadow}
	i, ok := slices.BinarySearchFunc(e.records, wanted, compareRecord)
	if !ok || !e.records[i].awaits(attempt) {
		return nil, nil
	}
	return e, &e.records[i]
}

// dequeue removes the record's first transition, which is stored or skipped.
func (pb *publisher) dequeue(e *entry, r *memberRecord) {
	p := r.first
	r.first = p.next
	if p.live {
		pb.live--
	}
	pb.ack(e)
	pb.m.log.release(p.f)
}

// expectAck counts a transition or rejection that must be stored before the user is saved (rule 4).
func (pb *publisher) expectAck(e *entry) {
	e.unacked++
	pb.unacked++
}

// ack undoes one expectAck.
func (pb *publisher) ack(e *entry) {
	e.unacked--
	pb.unacked--
}

// restore continues from the checkpoint's last transition and loss count.
func (pb *publisher) restore(c *Checkpoint) {
	pb.last = c.Transition
	pb.losses = c.Losses
}

// restoreRecords gives a user that was just loaded the membership records of its snapshot.
func (pb *publisher) restoreRecords(e *entry, s *Snapshot) {
	if len(s.Registers) > 0 {
		e.records = make([]memberRecord, 0, len(s.Registers))
	}
	for _, r := range s.Registers {
		if a, ok := pb.m.editor.active.Definition(r.Audience); ok {
			r.Audience = a.Audience // all users share one string
		}
		unread := r.Sequence == 0 && r.Kind != membership.NoTransition
		known := restoredRecord(r)
		known.mustRead = unread || pb.mayBeLost(s, r.Sequence)
		e.records = append(e.records, known)
	}
}

// clearLast keeps checkpoints from naming a transition of a key that is being erased, which the
// next owner would take for a lost tail.
func (pb *publisher) clearLast(key membership.UserKey) {
	if pb.last.Register.Key == key {
		pb.last = StoredTransition{}
	}
}

// misplaceInSimulation breaks rule 1 if the simulation has disabled it.
func (pb *publisher) misplaceInSimulation(t *membership.Transition, f *flight) {
	if pb.m.without(RulePosition) && f != nil {
		t.Position.At = f.at.logTime
		t.Position.Seq = f.at.seq
	}
}
