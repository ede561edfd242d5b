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

// publish queues a transition for its register.
func (pb *publisher) publish(e *entry, f *flight, t *membership.Transition) {
	if pb.m.without(RulePosition) && f != nil {
		t.Position.At, t.Position.Seq = f.at.logTime, f.at.seq
	}
	f.hold()
	pb.expectAck(e)
	r := e.recordFor(t.Audience, t.Shadow)
	if e.phase == rebuilding && r.Kind == membership.NoTransition && r.first == nil {
		r.mustRead = true // most of it is there
	}
	r.queue(&publication{transition: t, f: f})
	if !r.busy() {
		pb.publishNext(e, r)
	}
}

// publishNext settles the head of the queue by what is known of the register
// (rule 2): at or before the register's position it is already published; of
// the register's own kind it is no change; else it is published as n + 1.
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
			pb.dequeue(e, r)
			continue
		}
		if p.repairs {
			p.repairs = false
			pb.m.reconciler.noteDifference(e, r)
		}
		pb.attempts++
		p.attempt = pb.attempts
		pb.m.emit(p.effect(Publish{
			Register: r.key(e), Attempt: p.attempt,
			Expected: r.Sequence, N: r.N + 1, Transition: t,
		}))
		return
	}
}

// onPublished takes an acknowledgement. A refusal or a doubt is settled by
// reading the register and deciding again (rule 3).
func (pb *publisher) onPublished(in Published) {
	e, r := pb.findAttempt(in.Register, in.Attempt)
	if r == nil {
		return
	}
	outcome := in.Outcome
	if outcome == Doubt && pb.m.without(RuleReread) {
		outcome = Stored
	}
	if outcome != Stored {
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

// readRecord reads a register before its first publication goes on.
func (pb *publisher) readRecord(e *entry, r *memberRecord) {
	pb.attempts++
	r.first.attempt = pb.attempts
	pb.m.emit(ReadRegister{Register: r.key(e), Attempt: pb.attempts})
}

// onRegisterRead adopts what the register holds and decides again.
func (pb *publisher) onRegisterRead(in RegisterRead) {
	e, r := pb.findAttempt(in.Register, in.Attempt)
	if r == nil {
		return
	}
	r.first.attempt = 0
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
	r.Sequence = sequence // which a publish must expect, even of an erased message
	pb.reportMove(e.key, &r.Register, false)
	pb.publishNext(e, r)
	pb.m.cache.proceed(e)
}

// findAttempt returns the register that attempt is under way for.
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

// dequeue takes the head of the queue out: it is stored, or need not be.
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

// Move tells that a key is, or is not, a member of an audience, by what its
// register holds. Who applies all of them knows the members of the partition,
// once [Status.Counted] is set: a move may come more than once, and the last one
// counts. So nothing about them is stored, and what crashes, replays or hands
// over cannot make the number wrong.
type Move struct {
	Audience membership.AudienceKey
	Shadow   bool // of a shadow, which only those hear of who ask for shadows
	Key      membership.UserKey
	Member   bool
	Since    int64 // of a member: when it entered, Unix milliseconds
	Stored   bool  // the transition has just been stored; else it was found
	ByTime   bool  // time alone brought it about
}

// Membership is an audience that a key is in.
type Membership struct {
	Audience membership.AudienceKey
	Shadow   bool
	Since    int64 // Unix milliseconds
}

// reportMove tells what a key's register holds.
func (pb *publisher) reportMove(key membership.UserKey, r *Register, stored bool) {
	if pb.m.cfg.Moved == nil {
		return
	}
	pb.m.cfg.Moved(Move{
		Audience: r.Audience, Shadow: r.Shadow, Key: key,
		Member: r.Kind == membership.Entered, Since: r.Position.At, Stored: stored, ByTime: r.Cause.ByTime(),
	})
}

// reportErased tells that an erased key is in no audience.
func (pb *publisher) reportErased(e *entry) {
	for i := range e.records {
		r := e.records[i].Register
		r.Kind = membership.NoTransition
		pb.reportMove(e.key, &r, false)
	}
}
