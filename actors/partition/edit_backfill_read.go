package partition

import (
	"cmp"

	"github.com/usher-audiences/usher/internal/wire/address"
	"github.com/usher-audiences/usher/rules"
	"github.com/usher-audiences/usher/rules/membership"
)

// backfillSource holds the messages that a backfill has yet to step: those of a range, then the live ones
// after it.
type backfillSource struct {
	reading    int       // ID of the current ReadRange; 0 once its batch has arrived
	below      uint64    // its end
	done       bool      // the batch reaches that end
	first      uint64    // the log's first sequence
	batch      []Message // of the range
	live       []Message // from below on
	prefetched uint64    // the last message whose page was requested ahead
	behind     bool      // there were too many of those, so they must be read from the log
	verify     bool      // the range begins with the stored head's own message, to detect a lost tail

	events  []*rules.Event // reused for each batch; the first used of them are taken
	used    int
	pooled  bool        // events may be reused, because those of earlier inputs have been stepped
	scratch rules.Event // for trait updates
}

// liveFactor is the number of live messages that may wait for a backfill, as a multiple of ReplaysMax.
const liveFactor = 4

func (bf *backfiller) readRange(r *backfill) {
	s, after := &r.source, r.head.Seq
	if s.verify {
		after--
	}
	r.phase = readingRange
	s.reading, s.below = bf.m.newRangeID(), bf.end()
	s.live, s.behind = nil, false
	bf.m.emit(ReadRange{Range: s.reading, Since: r.plan.Before(r.reach), After: after, Below: s.below})
}

// onRangeRead steps the temporary states through a batch of the log.
func (bf *backfiller) onRangeRead(in RangeRead) {
	r := bf.current
	if r == nil || r.phase != readingRange || in.Range != r.source.reading {
		return
	}
	s, messages := &r.source, in.Messages
	if s.verify && len(messages) > 0 && messages[0].Seq == r.head.Seq {
		if messages[0].Time != r.head.Time {
			bf.onDamaged(r, "")
		}
		messages = messages[1:]
	}
	if !in.More {
		s.reading = 0
	}
	s.first = in.First
	s.done = in.Done
	s.verify = false
	s.batch = append(s.batch, messages...)
	s.pooled, s.used = true, 0
	bf.advance(r)
	s.pooled = false
}

// follow feeds a live message to a backfill that is reading ahead, so that nothing is left to read when its
// rules message arrives.
func (bf *backfiller) follow(msg *Message) {
	r := bf.current
	if r == nil || r.f != nil || r.phase < readingRange || r.source.behind || msg.Kind == RulesMessage || bf.m.without(RuleFollow) {
		return
	}
	if s := &r.source; len(s.live) < liveFactor*bf.m.cfg.ReplaysMax {
		s.live = append(s.live, *msg)
	} else {
		s.live, s.behind = nil, true
	}
	bf.advance(r)
}

// advance steps the waiting messages as far as it can, and then requests more or finishes.
func (bf *backfiller) advance(r *backfill) {
	s := &r.source
	isReading := r.phase == readingRange || r.phase == readAhead
	if bf.current != r || !isReading {
		return
	}
	if !bf.replayAll(r, &s.batch) || s.reading != 0 {
		return
	}
	if !s.done || s.behind {
		bf.readRange(r)
		return
	}
	if r.f == nil && !r.resting && (r.phase == readingRange || len(s.live) > 0) {
		r.resting = true // so that the recalls of these steps are reported before the revision is appended
		bf.m.emit(Rest{})
	}
	if !bf.replayAll(r, &s.live) {
		return
	}
	if r.f != nil {
		bf.finish(r)
		return
	}
	r.phase = readAhead
	bf.saveIfDue(r)
}

// replayAll steps and removes the messages of a queue. It returns false if it must wait for the store.
func (bf *backfiller) replayAll(r *backfill, queue *[]Message) bool {
	for ; len(*queue) > 0; *queue = (*queue)[1:] {
		bf.saveIfDue(r)
		if r.waiting || bf.full(r) || !bf.replayMessage(&(*queue)[0], r.source.first) {
			return false
		}
	}
	*queue = nil
	return !r.waiting
}

// replayMessage steps the temporary states of the message's key, if the message is in the span. Ingestion time is
// computed from the span's messages alone: earlier ones are too old to raise it. If the key's page must be read
// first, it leaves the message for later and returns false.
func (bf *backfiller) replayMessage(msg *Message, first uint64) bool {
	r := bf.current
	h, longest := &r.head, r.plan.Spans[0]
	if at, since := LogTime(h.LogTime, msg), r.plan.Before(r.reach); at > since {
		if !bf.replayInSpan(r, msg, at, since) {
			return false
		}
		if msg.Seq == first && first > 1 && at > r.reach.Since(longest) && h.Incomplete == "" && longest != rules.Everything {
			h.Incomplete = "the log starts at " + membership.FormatTime(at)
		}
		h.LogTime = at
	}
	h.From = cmp.Or(h.From, msg.Seq)
	h.Seq, h.Time = msg.Seq, msg.Time
	r.unsaved++
	return true
}

func (bf *backfiller) replayInSpan(r *backfill, msg *Message, at, since int64) bool {
	if msg.Kind == RulesMessage {
		if c, ok := bf.replayChange(msg, at); ok {
			r.head.Changes = append(r.head.Changes, c)
		}
		return true
	}
	in := rules.Input{At: at, Seq: msg.Seq, WholeOnly: msg.WholeOnly}
	if r.source.pooled && msg.Kind == EventMessage {
		in.Event = r.source.event()
	}
	var k *backfillKey
	key, ok := bf.decodeFor(r, msg, &in)
	oversized := in.Traits != nil && in.Traits.Oversize != nil && !in.WholeOnly // a backfill's step would reject it
	if ok && !oversized && r.plan.Reads(r.reach, key, at) && !bf.isErased(r, key, &in) {
		k = bf.load(r, key, msg.Seq)
		if k == nil {
			return false
		}
	}
	if r.head.Accepted.duplicate(msg, since) || k == nil { // a duplicate link would outrank newer links
		return true
	}
	if !k.awake {
		if r.sparse && k.dormant.absorb(r.plan, &in) {
			return true
		}
		k.awake = true
		k.dormant.wake(bf.m, k.key, at)
	}
	bf.m.emit(ReplayStep{Key: k.key, Input: in})
	return true
}

// replayChange passes a recorded rule change to the temporary states, if it is valid.
func (bf *backfiller) replayChange(msg *Message, at int64) (c ReplayChange, ok bool) {
	revision, err := DecodeRules(msg.Payload)
	if err != nil {
		return c, false
	}
	c = ReplayChange{Revision: revision, At: at, Seq: msg.Seq}
	bf.m.emit(c)
	return c, true
}

// event returns a reusable event.
func (s *backfillSource) event() *rules.Event {
	if s.used == len(s.events) {
		s.events = append(s.events, new(rules.Event))
	}
	s.used++
	return s.events[s.used-1]
}

// decodeFor is decode for a backfill. A sparse one skips the values of trait updates.
func (bf *backfiller) decodeFor(r *backfill, msg *Message, in *rules.Input) (key membership.UserKey, ok bool) {
	if !r.sparse || msg.Kind != TraitsMessage {
		return bf.decode(r.plan.Set, msg, in)
	}
	u, err := rules.SkimTraits(msg.Payload, msg.Encoding, &r.source.scratch)
	if err != nil || bf.m.eraser.list.dropsDated(msg, u.Key, u.Timestamp) || bf.m.routed(u.Key) != nil {
		return "", false
	}
	u.Timestamp = Occurred(u.Timestamp, in.At, msg)
	in.Kind = rules.TraitsInput
	in.Partition = bf.m.cfg.Partition
	in.Traits = u
	return u.Key, true
}

// decode decodes a recorded message into in. It returns false for a message that is invalid, dropped or not a
// user's. Transfers are included because links determine whose history the earlier events are.
func (bf *backfiller) decode(set *rules.RuleSet, msg *Message, in *rules.Input) (key membership.UserKey, ok bool) {
	var err error
	var dropped bool
	in.Partition, in.WholeOnly = bf.m.cfg.Partition, msg.WholeOnly
	if u := msg.Oversized(set); u != nil {
		dropped = bf.m.eraser.list.dropsDated(msg, u.Key, u.Timestamp)
		u.Timestamp = Occurred(u.Timestamp, in.At, msg)
		in.Kind = rules.TraitsInput
		in.Event = nil
		in.Traits = u
		return u.Key, !dropped && bf.m.routed(u.Key) == nil
	}
	switch msg.Kind {
	case EventMessage:
		in.Kind = rules.EventInput
		if in.Event == nil {
			in.Event = new(rules.Event)
		}
		if err = set.DecodeEventInto(in.Event, msg.Payload, msg.Encoding); err == nil {
			dropped = bf.m.eraser.list.dropsDated(msg, in.Event.Key, in.Event.Timestamp)
			in.Event.SetPublishID(msg.PublishID, msg.Payload)
			key, in.Event.Timestamp = in.Event.Key, Occurred(in.Event.Timestamp, in.At, msg)
		}
	case TraitsMessage:
		in.Kind = rules.TraitsInput
		if in.Traits, err = rules.DecodeTraits(msg.Payload, msg.Encoding); err == nil {
			dropped = bf.m.eraser.list.dropsDated(msg, in.Traits.Key, in.Traits.Timestamp)
			key, in.Traits.Timestamp = in.Traits.Key, Occurred(in.Traits.Timestamp, in.At, msg)
		}
	case TransferMessage:
		in.Kind = rules.TransferInput
		if in.Transfer, err = decodeRecorded(set, msg.Payload); err == nil {
			key, dropped = in.Transfer.To, bf.m.eraser.list.DropsTransfer(in.Transfer, msg.Seq)
		}
	default:
		return "", false
	}
	if err == nil {
		err = bf.m.routed(key)
	}
	return key, err == nil && !dropped && !address.IsKey(key)
}
