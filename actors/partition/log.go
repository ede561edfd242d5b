package partition

import (
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/usher-audiences/usher/internal/wire/logfilter"
	"github.com/usher-audiences/usher/rules"
	"github.com/usher-audiences/usher/rules/membership"
)

// logReader consumes the partition's log and tracks which messages are done.
//
// A message goes through these stages:
//
//  1. onMessage gives it a [flight] and advances ingestion time. Deadlines up to that time fire
//     first, as far as capacity allows.
//  2. The message is decoded and handed to [userCache.deliver], which loads the user if needed
//     and holds the input until the user's actor can take it.
//  3. The actor steps it ([Stepped]). The user is now dirty, and the resulting transitions and
//     transfers go to the [publisher] and the [merger].
//  4. Once those are stored, the message is done. The floor passes it when all earlier messages
//     are done too.
//  5. The [checkpointer] saves the dirty users and then the floor. The next owner starts there.
//
// An invalid message is done when its rejection is stored, and a rules message when its sweep ends.
//
// Invariant: inFlight is in log order and holds every message at or before read that is not done.
type logReader struct {
	m *Machine

	reading  int    // ID of the current Read
	read     logPos // last message read
	inFlight flightList
	rejects  map[uint64]rejection // by sequence, until RejectStored
	backlog  backlog              // delivered while reading was blocked
	paused   bool
	beyond   Served // of the starting checkpoint, until its change is active

	opened   bool   // LogOpened has arrived
	goal     uint64 // the log's last sequence at that time
	caughtUp bool   // every message up to goal is done

	started   bool           // a message was read, or a loss confirmed; no later message is checked for a gap
	suspected *suspectedLoss // nil unless a loss is being confirmed

	spareEvents []*rules.Event      // for reuse
	spareFlight *flight             // of an event that is done, for reuse; or nil
	terms       logfilter.Collector // see erasure_index.go
}

// logPos is a position in the log, with the fields that a checkpoint there needs.
type logPos struct {
	seq       uint64
	timestamp int64 // the message's raw timestamp, Unix nanoseconds
	logTime   int64 // ingestion time, Unix milliseconds
	revision  uint64
	accepted  acceptedList // transfers accepted up to here
	// evaluation is the version that has evaluated every key at this position.
	evaluation int
}

// restore positions the reader at the checkpoint.
func (lr *logReader) restore(c *Checkpoint) {
	lr.read = logPos{seq: c.Seq, timestamp: c.Time, logTime: c.LogTime, revision: c.Revision, accepted: slices.Clip(c.Taken), evaluation: c.Evaluation}
	if c.Evaluation == lr.m.cfg.Evaluation {
		lr.beyond = c.Beyond
	}
}

func (lr *logReader) open() {
	lr.reading++
	lr.m.emit(Read{Reading: lr.reading, After: Cursor{Seq: lr.read.seq, Time: lr.read.timestamp}})
}

// stop ends reading for a drain. The next owner reads the backlog again.
func (lr *logReader) stop() {
	lr.backlog, lr.suspected = backlog{}, nil
	lr.m.emit(Pause{})
}

// onMessage handles the log's next message.
func (lr *logReader) onMessage(msg Message) {
	if msg.Reading != lr.reading || lr.m.phase != running {
		return
	}
	if lr.blocked() {
		lr.backlog.add(msg)
		return
	}
	if msg.Seq <= lr.read.seq {
		return // delivered again
	}
	if lr.gap(msg) {
		return
	}
	f := lr.advance(msg)
	lr.m.backfiller.follow(&msg)
	if lr.beyond.Seq == 0 || msg.Kind != RulesMessage { // see skipServed; later messages fire them
		lr.m.timers.fireDue(f)
	}
	switch msg.Kind {
	case EventMessage:
		lr.onEvent(f)
	case TraitsMessage:
		lr.onTraits(f)
	case TickMessage:
		lr.m.timers.onTick(f)
	case RulesMessage:
		lr.m.editor.onRulesMessage(f)
	case TransferMessage:
		lr.m.merger.receive(f)
	default:
		lr.reject(f, &membership.Rejection{Reason: membership.ReasonUnknownType, Detail: fmt.Sprintf("message kind %q", msg.Kind)})
	}
	lr.index(&msg)
	lr.release(f)
}

// blocked reports whether messages must wait in the backlog: a rule change is being activated, a loss is
// being confirmed, or a key being erased holds an input that may cause a transfer. In the last case, later
// messages could not send their transfers (rule 15), so their users could not be saved (rule 16), and the
// erasure's checkpoint would deadlock.
func (lr *logReader) blocked() bool {
	return lr.m.editor.blocked != nil || lr.suspected != nil || lr.m.eraser.blocking > 0
}

// advance moves the read position to msg and returns its flight, which the caller must release.
func (lr *logReader) advance(msg Message) *flight {
	f := lr.newFlight()
	*f = flight{before: lr.read, message: msg, pending: 1}
	ms := msg.Time / int64(time.Millisecond)
	if !lr.m.without(RuleLogTime) {
		ms = LogTime(lr.read.logTime, &msg)
	}
	lr.read.seq, lr.read.timestamp, lr.read.logTime = msg.Seq, msg.Time, ms
	f.at = lr.read
	lr.inFlight.push(f)
	return f
}

func (lr *logReader) onEvent(f *flight) {
	ev := lr.newEvent()
	err := lr.m.editor.active.DecodeEventInto(ev, f.message.Payload, f.message.Encoding)
	if err == nil {
		err = lr.m.routed(ev.Key)
	}
	if err != nil {
		lr.spareEvent(ev)
		lr.rejectInvalid(f, err)
		return
	}
	lr.indexUnder(&f.message, ev.Key)
	if !lr.m.eraser.admits(ev, f) {
		lr.spareEvent(ev)
		lr.m.eraser.discard(f)
		return
	}
	ev.SetPublishID(f.message.PublishID, f.message.Payload)
	ev.Timestamp = Occurred(ev.Timestamp, f.at.logTime, &f.message)
	lr.m.cache.deliver(ev.Key, rules.Input{Kind: rules.EventInput, At: f.at.logTime, Seq: f.at.seq, Partition: lr.m.cfg.Partition, Event: ev}, f)
}

// spareEventsMax bounds the events kept for reuse. Each keeps a message's payload alive.
const spareEventsMax = 4

func (lr *logReader) newEvent() *rules.Event {
	n := len(lr.spareEvents)
	if n == 0 {
		return new(rules.Event)
	}
	ev := lr.spareEvents[n-1]
	lr.spareEvents = lr.spareEvents[:n-1]
	return ev
}

// spareEvent keeps ev, which may be nil, for reuse. That is safe once it is stepped, because user state
// retains no part of an event.
func (lr *logReader) spareEvent(ev *rules.Event) {
	if ev != nil && len(lr.spareEvents) < spareEventsMax {
		lr.spareEvents = append(lr.spareEvents, ev)
	}
}

func (lr *logReader) onTraits(f *flight) {
	tr, err := rules.DecodeTraits(f.message.Payload, f.message.Encoding)
	if err == nil {
		err = lr.m.routed(tr.Key)
	}
	if err != nil {
		lr.rejectInvalid(f, err)
		return
	}
	lr.deliverTraits(f, tr)
}

func (lr *logReader) deliverTraits(f *flight, tr *rules.TraitUpdate) {
	lr.indexUnder(&f.message, tr.Key)
	if lr.m.eraser.list.dropsDated(&f.message, tr.Key, tr.Timestamp) {
		lr.m.eraser.discard(f)
		return
	}
	tr.Timestamp = Occurred(tr.Timestamp, f.at.logTime, &f.message)
	lr.m.cache.deliver(tr.Key, rules.Input{Kind: rules.TraitsInput, At: f.at.logTime, Seq: f.at.seq, Partition: lr.m.cfg.Partition, Traits: tr}, f)
}

// reject stores the flight's message as rejected, and holds the flight until then.
func (lr *logReader) reject(f *flight, err error) {
	var r *membership.Rejection
	if !errors.As(err, &r) {
		r = &membership.Rejection{Reason: membership.ReasonNotJSON, Detail: err.Error()}
	}
	if _, again := lr.rejects[f.at.seq]; again {
		return
	}
	f.hold()
	lr.rejects[f.at.seq] = rejection{f: f}
	lr.m.emit(Reject{Seq: f.at.seq, Kind: f.message.Kind, Reason: r.Reason, Detail: r.Detail, Payload: f.message.Payload})
}

// rejection is a rejected message that is being stored.
type rejection struct {
	f *flight
	e *entry // the user whose step rejected it; nil if it was never delivered
}

func (lr *logReader) onRejectStored(in RejectStored) {
	f, e := lr.rejects[in.Seq].f, lr.rejects[in.Seq].e
	delete(lr.rejects, in.Seq)
	if e != nil {
		lr.m.publisher.ack(e)
		lr.m.cache.proceed(e)
	}
	lr.release(f)
}

// setRevision records that a revision is active from the rules message f on.
func (lr *logReader) setRevision(f *flight, revision uint64) {
	lr.read.revision, f.at.revision = revision, revision
}

// setAccepted records that the transfer in f was accepted (rule 14).
func (lr *logReader) setAccepted(f *flight, t *Transfer) {
	lr.read.accepted = lr.read.accepted.with(t)
	f.at.accepted = lr.read.accepted
}

// setEvaluation records that this build's evaluation version applies from the current position
// on. Checkpoints name the old version until the returned flight is released.
func (lr *logReader) setEvaluation() *flight {
	f := &flight{before: lr.read, pending: 1}
	lr.read.evaluation = lr.m.cfg.Evaluation
	f.at = lr.read
	lr.inFlight.push(f)
	return f
}

// rejectStepped rejects all or part of a message that a user has stepped. The user is not saved until the
// rejection is stored (rule 4), because a replay would skip the message and lose the rejection.
func (lr *logReader) rejectStepped(e *entry, f *flight, r *membership.Rejection) {
	lr.reject(f, r)
	lr.rejects[f.at.seq] = rejection{f: f, e: e}
	lr.m.publisher.expectAck(e)
}

// rejectInvalid rejects an invalid event or trait update, unless it is an erased key's. If it is only too large and
// withdraws a consent, its user's step rejects the rest.
func (lr *logReader) rejectInvalid(f *flight, err error) {
	active := lr.m.editor.active
	if tr := f.message.Oversized(active); tr != nil && active.Withdrawals(tr) != nil && lr.m.routed(tr.Key) == nil {
		lr.deliverTraits(f, tr)
		return
	}
	if lr.m.eraser.list.Drops(&f.message) {
		lr.m.eraser.discard(f)
		return
	}
	lr.reject(f, err)
}

// Oversized is [rules.RuleSet.DecodeOversized] for a message whose withdrawals may count. It returns nil for any other.
func (m *Message) Oversized(set *rules.RuleSet) *rules.TraitUpdate {
	if m.WholeOnly || (m.Kind != EventMessage && m.Kind != TraitsMessage) {
		return nil
	}
	kind := rules.EventInput
	if m.Kind == TraitsMessage {
		kind = rules.TraitsInput
	}
	return set.DecodeOversized(kind, m.Payload, m.Encoding, m.PublishID)
}

// readBacklog handles the messages that arrived while reading was blocked.
func (lr *logReader) readBacklog() {
	messages := lr.backlog.messages
	lr.backlog = backlog{}
	for i, msg := range messages {
		if lr.blocked() {
			lr.backlog.add(messages[i:]...)
			return
		}
		lr.onMessage(msg)
	}
}

// noteCaughtUp emits [Caught] once the messages that the log held at the takeover are done.
func (lr *logReader) noteCaughtUp() {
	if !lr.caughtUp && lr.opened && lr.m.upgrader.current == nil && lr.doneUpTo(lr.goal) {
		lr.caughtUp = true
		if lr.m.cfg.Reconcile || lr.m.reconciler.uncompared {
			lr.m.reconciler.request(false)
		}
		lr.m.emit(Caught{})
	}
}
