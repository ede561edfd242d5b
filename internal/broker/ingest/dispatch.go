package ingest

import (
	"slices"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"
)

const (
	// inFlightMax keeps well below the length at which a stream's queue drops messages.
	inFlightMax = 4096
	// batchMin is the number of messages from which a batch is faster than plain publishes.
	batchMin = 8
	// With busyMin messages in flight, further ones are held back to form a batch: until
	// those are acknowledged, the batch is full, or the time of congestion.hold has passed.
	busyMin = 16
	// sweepEvery is the precision of timeouts.
	sweepEvery = 100 * time.Millisecond
)

// run handles timers and changes of the connection until the sender is closed.
func (s *Sender) run(status chan nats.Status) {
	defer s.nc.RemoveStatusListener(status)
	defer s.timer.Stop()
	for {
		select {
		case <-s.closing:
			return
		case <-s.timer.C:
			s.update(s.tick)
		case changed, open := <-status:
			if !open {
				status, changed = nil, nats.CLOSED
			}
			s.update(func(now time.Time) { s.connectionChanged(changed, now) })
		}
	}
}

// update changes the state, and sends the messages that have become sendable.
func (s *Sender) update(change func(now time.Time)) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if !s.closed {
		now := time.Now()
		change(now)
		s.dispatch(now)
	}
}

// wake makes the timer fire at the given time or earlier.
func (s *Sender) wake(at time.Time) {
	if s.wakeAt.IsZero() || at.Before(s.wakeAt) {
		s.wakeAt = at
		s.timer.Reset(max(time.Until(at), time.Millisecond))
	}
}

func (s *Sender) tick(now time.Time) {
	s.wakeAt = time.Time{}
	s.failDenied(now)
	if now.Sub(s.swept) >= sweepEvery/2 {
		s.swept = now
		s.expire(now)
	}
	s.resume(now)
	if len(s.plain)+len(s.batches) > 0 {
		s.wake(now.Add(sweepEvery))
	}
}

// expire fails the attempts whose deadline has passed.
func (s *Sender) expire(now time.Time) {
	for id, it := range s.plain {
		if now.After(it.deadline) {
			delete(s.plain, id)
			s.timeout.Missed(it.sent)
			s.settle(it, s.denials.explain(it, jetstream.ErrAsyncPublishTimeout), now)
		}
	}
	for id, b := range s.batches {
		if now.After(b.deadline) {
			delete(s.batches, id)
			s.failBatch(b, jetstream.ErrAsyncPublishTimeout, now)
			if len(b.items) == 0 {
				s.probeTimedOut(b, now)
			} else {
				s.route(b.kind).lose(b.sent, now)
			}
		}
	}
}

func (s *Sender) connectionChanged(status nats.Status, now time.Time) {
	if status == nats.CONNECTED {
		s.payloadMax = int(s.nc.MaxPayload())
		s.events.stop(now) // this server may have other permissions
		s.traits.stop(now)
		s.resume(now.Add(backoffMax))
		return
	}
	err := nats.ErrDisconnected
	if status == nats.CLOSED {
		s.resume(now.Add(backoffMax))
		err = nats.ErrConnectionClosed
	}
	for id, it := range s.plain {
		delete(s.plain, id)
		s.settle(it, err, now)
	}
	for id, b := range s.batches {
		// A node may still publish the batch until it expires, so a retry must wait.
		b.deadline = b.expires
		if status == nats.CLOSED {
			delete(s.batches, id)
			s.failBatch(b, err, now)
		}
	}
}

func (s *Sender) responded(m *nats.Msg) {
	id, ok := replyID(s.inbox, m)
	if !ok {
		return
	}
	s.update(func(now time.Time) {
		if it := s.plain[id]; it != nil {
			delete(s.plain, id)
			s.answered(now.Sub(it.sent))
			s.settle(it, ackError(m), now)
		} else if b := s.batches[id]; b != nil {
			delete(s.batches, id)
			s.batchAnswered(b, m, now)
		}
	})
}

// busy reports whether batches pay off and are possible.
func (s *Sender) busy(now time.Time) bool {
	return s.inFlight >= busyMin && (s.events.usable(now) || s.traits.usable(now))
}

// dispatch sends the ready lanes' messages, unless they are held back for a batch.
func (s *Sender) dispatch(now time.Time) {
	if len(s.ready) == 0 {
		return
	}
	if s.added < batchMessagesMax && s.busy(now) {
		if s.heldSince.IsZero() {
			s.heldSince = now
		}
		if until := s.heldSince.Add(s.congestion.hold()); now.Before(until) {
			s.wake(until)
			return
		}
	}
	s.release(now)
}

// release sends the ready lanes' messages, as far as inFlightMax allows.
func (s *Sender) release(now time.Time) {
	s.added, s.heldSince = 0, time.Time{}
	for len(s.ready) > 0 && s.inFlight < inFlightMax {
		n, total := 0, s.inFlight
		for ; n < len(s.ready) && total < inFlightMax; n++ {
			total += len(s.ready[n].sendable())
		}
		lanes := s.ready[:n:n]
		s.ready = s.ready[n:]
		s.send(lanes, now)
		clear(lanes)
		s.wake(now.Add(s.denials.pollInterval(now)))
	}
}

// send sends each lane's sendable messages, in batches where that pays off.
func (s *Sender) send(lanes []*lane, now time.Time) {
	s.events.candidates, s.traits.candidates = 0, 0
	for _, l := range lanes {
		if run, _ := s.batchable(l); run > 0 {
			s.route(l.queue[0].Kind).candidates += run
		}
	}
	busy := s.busy(now)
	var plain []*item
	for _, l := range lanes {
		l.listed = false
		sendable := l.sendable()
		if len(sendable) == 0 {
			continue
		}
		r := s.route(sendable[0].Kind)
		if s.inFlight >= busyMin || r.candidates >= batchMin {
			s.probe(sendable[0].Kind, now)
		}
		switch run, size := s.batchable(l); {
		case run > 0 && r.candidates >= batchMin && r.usable(now):
			s.addToBatch(l, run, size, now)
		case busy && l.inFlight > 0 && r.usable(now):
			// The lane waits for its acknowledgements, or it would never join a batch.
		default:
			s.inFlight += len(sendable)
			plain = l.take(plain, len(sendable), false)
		}
	}
	s.sendBatch(&s.events, now)
	s.sendBatch(&s.traits, now)
	s.sendPlain(plain, now)
}

func (s *Sender) sendPlain(items []*item, now time.Time) {
	slices.SortFunc(items, bySeq)
	deadline := now.Add(s.timeout.Current())
	var broken error
	for _, it := range items {
		if it.abandoned() || broken != nil {
			s.settle(it, broken, now)
			continue
		}
		id, err := s.request(&nats.Msg{Subject: it.Subject(), Header: it.Header, Data: it.Payload})
		if err == nil {
			it.sent = now
			it.deadline = deadline
			s.plain[id] = it
			s.markAhead(it)
			continue
		}
		if !permanent(err) {
			broken = err // later messages must not overtake this one
		}
		s.settle(it, err, now)
	}
}

// request publishes m and returns the id of its response.
func (s *Sender) request(m *nats.Msg) (uint64, error) {
	// The client would buffer each retry until it has reconnected, and then send them all.
	if s.nc.IsReconnecting() {
		return 0, nats.ErrDisconnected
	}
	s.lastID++
	m.Reply = replySubject(s.inbox, s.lastID)
	return s.lastID, s.nc.PublishMsg(m)
}

// Bounds of the time for which a busy sender holds messages back.
const (
	holdMin = 5 * time.Millisecond
	holdMax = 100 * time.Millisecond
)

// congestion estimates how long messages queue in the servers. The longer that is, the more
// it pays to wait for a larger batch, which a replicated log stores in fewer Raft rounds.
type congestion struct {
	fastest, mean time.Duration // of the round trips
}

func (c *congestion) hold() time.Duration { return min(max(c.mean-c.fastest, holdMin), holdMax) }

// answered learns from a round trip.
func (s *Sender) answered(took time.Duration) {
	s.timeout.Answered(took)
	c := &s.congestion
	if c.fastest == 0 || took < c.fastest {
		c.fastest = took
	}
	c.mean += (took - c.mean) / 4
}
