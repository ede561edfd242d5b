package partition

import (
	"slices"

	"github.com/usher-audiences/usher/rules/membership"
)

// publisher stores each transition exactly once, although replays and concurrent owners derive it
// many times.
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
// publish_loss.go handles a stream that has lost its tail.
type publisher struct {
	m *Machine

	unacked  int    // sum of entry.unacked
	attempts uint64 // ID of the last Publish or ReadRegister

	last     StoredTransition // the acknowledged transition with the highest sequence
	losses   uint64           // Checkpoint.Losses, plus those detected since
	verified uint64           // the stream was intact up to this sequence at the takeover
}

// restore continues from the checkpoint's last transition and loss count.
func (pb *publisher) restore(c *Checkpoint) { pb.last, pb.losses = c.Transition, c.Losses }

// publish queues a transition on its membership record. The transition holds f until it is stored or skipped.
func (pb *publisher) publish(e *entry, f *flight, t *membership.Transition) {
	if pb.m.without(RulePosition) && f != nil {
		t.Position.At, t.Position.Seq = f.at.logTime, f.at.seq
	}
	f.hold()
	pb.expectAck(e)
	r := e.recordFor(t.Audience, t.Shadow)
	if e.phase == rebuilding && r.Kind == membership.NoTransition && r.first == nil {
		r.mustRead = true // most of a rebuild's transitions are already stored
	}
	r.queue(&publication{transition: t, f: f})
	if !r.busy() {
		pb.publishNext(e, r)
	}
}

// publishNext skips queued transitions that the record already covers (rule 2), and publishes the first other
// one as n + 1.
func (pb *publisher) publishNext(e *entry, r *memberRecord) {
	for r.first != nil {
		p := r.first
		t := p.transition
		if r.mustRead {
			pb.readRecord(e, r)
			return
		}
		r.decided = t.Kind
		if r.published(t.Position) || t.Kind == r.last() {
			if p.next != nil && pb.losses > 0 && !r.published(t.Position) {
				p.next.skipped = t
			}
			pb.dequeue(e, r)
			continue
		}
		if p.repairs {
			p.repairs = false
			pb.m.reconciler.noteDifference(e, r)
		}
		pb.attempts++
		p.attempt = pb.attempts
		out := Publish{Register: r.key(e), Attempt: p.attempt, Expected: r.Sequence, N: r.N + 1, Transition: t}
		if p.f != nil && p.f.message.Seq == t.Position.Seq { // a message that merely fired a deadline is not the cause
			out.Stored, out.Trace = p.f.message.Time, p.f.message.Trace
		}
		pb.m.emit(out)
		return
	}
}

// onPublished handles the result of a publish. After a refusal or doubt, it reads the record to decide again
// (rule 3).
func (pb *publisher) onPublished(in Published) {
	e, r := pb.findAttempt(in.Register, in.Attempt)
	if r == nil {
		return
	}
	stored := in.Outcome == Stored || in.Outcome == Doubt && pb.m.without(RuleReread)
	if !stored {
		pb.readRecord(e, r)
		return
	}
	t := r.first.transition
	r.Register = Register{
		Audience: r.Audience, Shadow: r.Shadow, Sequence: in.Seq,
		N: r.N + 1, Kind: t.Kind, Position: t.Position, Cause: t.Cause,
	}
	pb.reportMove(e.key, &r.Register, true)
	if in.Seq > pb.last.Sequence {
		pb.last = StoredTransition{Sequence: in.Seq, Register: in.Register, Position: t.Position}
	}
	pb.dequeue(e, r)
	pb.publishNext(e, r)
	pb.m.cache.proceed(e)
}

// readRecord reads a membership record on behalf of its first queued transition.
func (pb *publisher) readRecord(e *entry, r *memberRecord) {
	pb.attempts++
	r.first.attempt = pb.attempts
	pb.m.emit(ReadRegister{Register: r.key(e), Attempt: pb.attempts})
}

// onRegisterRead adopts the record's last message and decides again.
func (pb *publisher) onRegisterRead(in RegisterRead) {
	e, r := pb.findAttempt(in.Register, in.Attempt)
	if r == nil {
		return
	}
	r.first.attempt = 0
	if t := r.first.skipped; t != nil {
		r.first.skipped = nil
		pb.expectAck(e)
		r.first = &publication{transition: t, next: r.first}
	}
	sequence := in.Last.Sequence
	if pb.m.eraser.erasedRecord(e, r, in.Last) {
		in.Last = Register{}
	}
	if lost := pb.detectLoss(e, r, in.Last); lost || r.mustRead {
		r.mustRead = false
		pb.adoptAfterLoss(e, r, in.Last)
	} else {
		r.adopt(in.Last)
		if pb.m.without(RuleRegister) {
			pb.dequeue(e, r)
		}
	}
	r.Sequence = sequence // a publish must expect it, even if that message is erased
	pb.reportMove(e.key, &r.Register, false)
	pb.publishNext(e, r)
	pb.m.cache.proceed(e)
}

// findAttempt returns the record that waits for an attempt, or nil if the response is stale.
func (pb *publisher) findAttempt(key RegisterKey, attempt uint64) (*entry, *memberRecord) {
	e := pb.m.cache.entries[key.Key]
	if e == nil || attempt == 0 {
		return nil, nil
	}
	i, ok := slices.BinarySearchFunc(e.records, Register{Audience: key.Audience, Shadow: key.Shadow}, compareRecord)
	if !ok || !e.records[i].busy() || e.records[i].first.attempt != attempt {
		return nil, nil
	}
	return e, &e.records[i]
}

// dequeue removes the record's first transition, which is stored or skipped.
func (pb *publisher) dequeue(e *entry, r *memberRecord) {
	p := r.first
	r.first = p.next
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

// forgetLast keeps checkpoints from naming a transition of a key that is being erased, which the
// next owner would take for a lost tail.
func (pb *publisher) forgetLast(key membership.UserKey) {
	if pb.last.Register.Key == key {
		pb.last = StoredTransition{}
	}
}

// Move reports whether a key is a member of an audience, according to its membership record. Once
// [Status.Counted] is set, applying all moves gives the partition's members. Moves may repeat, and the last
// one counts. So member counts need no storage, and crashes, replays and rebalances cannot skew them.
type Move struct {
	Audience membership.AudienceKey
	Shadow   bool // the audience is a shadow, which only subscribers to shadows see
	Key      membership.UserKey
	Member   bool
	Since    int64 // of a member: when it entered, Unix milliseconds
	Stored   bool  // the transition was just stored, rather than found in a snapshot or record
	ByTime   bool  // a deadline caused it
}

// Membership is an audience that a key is in.
type Membership struct {
	Audience membership.AudienceKey
	Shadow   bool
	Since    int64 // Unix milliseconds
}

// reportMove passes a record's membership to [Config.Moved].
func (pb *publisher) reportMove(key membership.UserKey, r *Register, stored bool) {
	if pb.m.cfg.Moved == nil {
		return
	}
	pb.m.cfg.Moved(Move{
		Audience: r.Audience, Shadow: r.Shadow, Key: key,
		Member: r.Kind == membership.Entered, Since: r.Position.At, Stored: stored, ByTime: r.Cause.ByTime(),
	})
}

// reportErased reports that an erased key has left all audiences.
func (pb *publisher) reportErased(e *entry) {
	for i := range e.records {
		r := e.records[i].Register
		r.Kind = membership.NoTransition
		pb.reportMove(e.key, &r, false)
	}
}
