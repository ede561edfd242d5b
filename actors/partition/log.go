package partition

import (
	"fmt"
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

	reading  int    // ID of the current Read; messages of an earlier one are ignored
	read     logPos // of the last message read; it goes back only if the log loses its tail
	inFlight flightList
	rejects  map[uint64]rejection // by sequence; each holds its flight until RejectStored
	backlog  backlog              // delivered while reading was blocked, in log order
	paused   bool                 // too much is pending; see throttle
	beyond   Served               // the starting checkpoint's Beyond; zero once its rule change is active

	opened   bool   // LogOpened has arrived
	goal     uint64 // the log's last sequence at that time
	caughtUp bool   // every message up to goal is done; it stays set
	// caughtUpAt is the ingestion time then. Earlier owners may have fired any deadline up to it.
	caughtUpAt int64

	started   bool           // a message was read, or a loss confirmed; no later message is checked for a gap
	suspected *suspectedLoss // nil unless a loss is being confirmed

	spareEvents []*rules.Event      // for reuse
	spareFlight *flight             // of an event that is done, for reuse; or nil
	terms       logfilter.Collector // see erasure_index.go
}

// onMessage handles the log's next message: it fires the deadlines that precede the message, and then hands the
// message to its user.
func (lr *logReader) onMessage(msg Message) {
	if !lr.admit(&msg) {
		return
	}
	f := lr.advance(&msg)
	lr.m.backfiller.follow(&msg)
	lr.fireDeadlines(f)
	lr.dispatch(f)
	lr.index(&msg)
	lr.release(f)
}

// admit reports whether msg is to be handled now. If not, it is ignored or put in the backlog.
func (lr *logReader) admit(msg *Message) bool {
	if msg.Reading != lr.reading || lr.m.phase != running {
		return false
	}
	if lr.blocked() {
		lr.backlog.add(*msg)
		return false
	}
	if lr.hasRead(msg.Seq) { // NATS delivered it again
		return false
	}
	return !lr.gap(*msg)
}

// hasRead reports whether the message at a sequence has been read.
func (lr *logReader) hasRead(seq uint64) bool { return seq <= lr.read.seq }

// advance moves the read position to msg and returns its flight, which the caller must release.
func (lr *logReader) advance(msg *Message) *flight {
	f := lr.newFlight()
	*f = flight{before: lr.read, message: *msg, pending: 1}
	lr.read.seq = msg.Seq
	lr.read.timestamp = msg.Time
	lr.read.logTime = lr.ingestionTime(msg)
	f.at = lr.read
	lr.inFlight.push(f)
	return f
}

// ingestionTime returns the time of the next message, which is never before that of the last one.
func (lr *logReader) ingestionTime(msg *Message) int64 {
	if lr.m.without(RuleLogTime) {
		return msg.Time / int64(time.Millisecond)
	}
	return LogTime(lr.read.logTime, msg)
}

// fireDeadlines fires the deadlines up to the message's time. A rule change after which the reader will skip
// ahead (see skipServed) leaves them to later messages.
func (lr *logReader) fireDeadlines(f *flight) {
	skipsAhead := lr.beyond.Seq != 0 && f.message.Kind == RulesMessage
	if !skipsAhead {
		lr.m.timers.fireDue(f)
	}
}

// dispatch passes a message to the job for its kind.
func (lr *logReader) dispatch(f *flight) {
	switch kind := f.message.Kind; kind {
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
		detail := fmt.Sprintf("message kind %q", kind)
		lr.reject(f, &membership.Rejection{Reason: membership.ReasonUnknownType, Detail: detail})
	}
}

// onEvent decodes an event, and delivers it to the user whose key is in its body. An invalid event is rejected,
// and an erased user's is discarded. A duplicate is delivered too, because only the user's state can recognize it.
func (lr *logReader) onEvent(f *flight) {
	ev := lr.newEvent()
	if err := lr.decodeEvent(ev, &f.message); err != nil {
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
	in := rules.Input{
		Kind: rules.EventInput, Event: ev,
		At: f.at.logTime, Seq: f.at.seq, Partition: lr.m.cfg.Partition,
	}
	lr.m.cache.deliver(ev.Key, in, f)
}

// decodeEvent decodes msg into ev, and checks that its key belongs to this partition.
func (lr *logReader) decodeEvent(ev *rules.Event, msg *Message) error {
	if err := lr.m.editor.active.DecodeEventInto(ev, msg.Payload, msg.Encoding); err != nil {
		return err
	}
	return lr.m.routed(ev.Key)
}

// onTraits is onEvent for a trait update.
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

// deliverTraits delivers a decoded trait update, unless an erasure of its user drops it.
func (lr *logReader) deliverTraits(f *flight, tr *rules.TraitUpdate) {
	lr.indexUnder(&f.message, tr.Key)
	if lr.m.eraser.list.dropsDated(&f.message, tr.Key, tr.Timestamp) {
		lr.m.eraser.discard(f)
		return
	}
	tr.Timestamp = Occurred(tr.Timestamp, f.at.logTime, &f.message)
	in := rules.Input{
		Kind: rules.TraitsInput, Traits: tr,
		At: f.at.logTime, Seq: f.at.seq, Partition: lr.m.cfg.Partition,
	}
	lr.m.cache.deliver(tr.Key, in, f)
}

// spareEventsMax bounds the events kept for reuse. Each keeps a message's payload alive.
const spareEventsMax = 4

// newEvent returns memory for an event, which is reused if possible.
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
