package bus

import (
	"context"
	"sync/atomic"
	"time"

	"github.com/nats-io/nats.go"

	"github.com/usher-audiences/usher/actors/partition"
	"github.com/usher-audiences/usher/bus/internal/jsclient"
	"github.com/usher-audiences/usher/bus/subject"
	"github.com/usher-audiences/usher/internal/broker/logform"
)

// reader reads one log through a succession of unfiltered consumers. The client library's ordered consumer
// would resume by itself after a reset, but could hide data loss: a consumer that starts beyond the log's end
// is silent until the log reaches that sequence, and one that starts before the first message skips ahead. So
// the reader verifies the message at its cursor before it creates each consumer.
type reader struct {
	bus     *Bus
	number  int // of the partition
	stream  string
	reading int // 1 for an owner's first read
	deliver func(partition.Input)

	ctx    context.Context //nolint:containedctx // ends with the reading
	cancel context.CancelFunc
	paused atomic.Bool
	pull   atomic.Pointer[jsclient.Pull]
	end    atomic.Uint64

	// One goroutine at a time uses these fields: the one that opens a consumer, or the subscription's while a
	// pull delivers.
	cursor partition.Cursor
	intact bool // the next messages follow cursor by sequence
	next   partition.Message
	legacy logform.End
}

// Read delivers LogOpened and then each Message, in order, until the reader is stopped. It calls deliver on a
// goroutine dedicated to this log, and reads no further while deliver blocks.
func (b *Bus) Read(p int, r partition.Read, deliver func(partition.Input)) partition.Reader {
	rd := &reader{bus: b, number: p, stream: subject.LogStream(p), reading: r.Reading, deliver: deliver, cursor: r.After}
	rd.ctx, rd.cancel = context.WithCancel(b.ctx)
	b.start(rd.run)
	return rd
}

// Pause stops requesting messages. Those already requested still arrive.
func (r *reader) Pause() { r.paused.Store(true) }

// Resume ends a Pause.
func (r *reader) Resume() {
	r.paused.Store(false)
	if p := r.pull.Load(); p != nil {
		p.Fill()
	}
}

// Stop stops the reader.
func (r *reader) Stop() { r.cancel() }

// End returns the log's last sequence, estimated from the last delivered message and its pending count. It
// falls short by the number of later messages that were erased.
func (r *reader) End() uint64 { return r.end.Load() }

// Queued returns the number of messages that the connection has received and not yet delivered. End lacks them.
func (r *reader) Queued() int {
	p := r.pull.Load()
	if p == nil {
		return 0
	}
	return p.Queued()
}

func (r *reader) run() {
	defer r.cancel()
	if r.reading == 1 { // a new owner
		if err := r.bus.readTail(r.ctx, r.number); err != nil && r.ctx.Err() == nil {
			r.bus.log.Warn("falling back to reading membership records one at a time", "partition", r.number, "err", err)
		}
	}
	announced := false
	for attempts := 1; r.ctx.Err() == nil; attempts++ {
		p, opened, err := r.open()
		if err == nil {
			if !announced || !opened.Intact {
				r.deliver(opened)
				announced = true
			}
			before := r.cursor
			err = r.follow(p)
			p.Stop()
			if r.cursor != before {
				attempts = 1
			}
		}
		if r.ctx.Err() != nil || !r.bus.awaitRetry(attempts, err, "read a log", "stream", r.stream) {
			return
		}
	}
}

// follow delivers the pull's messages until it fails or the reader stops.
func (r *reader) follow(p *jsclient.Pull) error {
	r.pull.Store(p)
	defer r.pull.Store(nil)
	p.Fill()
	return p.Wait(r.ctx)
}

// open verifies the message at the cursor, and creates a consumer for the messages after it.
func (r *reader) open() (*jsclient.Pull, partition.LogOpened, error) {
	opened := partition.LogOpened{Reading: r.reading}
	state, err := r.bus.client.StreamState(r.ctx, r.stream)
	if err != nil {
		return nil, opened, err
	}
	if r.legacy, err = r.bus.legacyEnd(r.ctx, r.number); err != nil {
		return nil, opened, err
	}
	found, err := r.checkCursor()
	if err != nil {
		return nil, opened, err
	}
	p, err := r.bus.client.NewPull(r.ctx, r.stream, r.startAt(found), &r.paused, r.message)
	if err != nil {
		return nil, opened, err
	}
	opened.Intact = found == cursorIntact
	r.intact = opened.Intact
	opened.First = state.First
	if opened.Last, err = r.lastStored(p, state); err != nil {
		p.Stop()
		return nil, opened, err
	}
	return p, opened, nil
}

// lastStored returns the sequence of the last message that still exists. A partition would wait forever for a
// deleted one.
func (r *reader) lastStored(p *jsclient.Pull, state jsclient.StreamState) (uint64, error) {
	if state.Messages == 0 {
		return 0, nil
	}
	last := state.Last
	if r.intact && p.Pending == 0 {
		// Either no message follows the cursor, or the consumer's replica lags.
		more, err := r.bus.client.AnyBetween(r.ctx, r.stream, jsclient.ConsumerConfig{}, r.cursor.Seq, last)
		if err != nil || !more {
			return min(last, r.cursor.Seq), err
		}
	}
	for ; state.Deleted > 0 && last > state.First; last-- {
		m, err := r.bus.client.Get(r.ctx, r.stream, jsclient.Query{Seq: last})
		if err != nil {
			return 0, err
		}
		if m != nil {
			break
		}
	}
	return last, nil
}

// cursorCheck is the result of verifying the message at a cursor.
type cursorCheck uint8

const (
	cursorIntact cursorCheck = iota
	cursorReplaced
	cursorMissing
)

func (r *reader) checkCursor() (cursorCheck, error) {
	if r.cursor.Seq == 0 {
		return cursorIntact, nil
	}
	m, err := r.bus.client.Get(r.ctx, r.stream, jsclient.Query{Seq: r.cursor.Seq})
	switch {
	case err != nil:
		return cursorMissing, err
	case m == nil:
		return cursorMissing, nil
	case m.Time.UnixNano() != r.cursor.Time:
		return cursorReplaced, nil
	default:
		return cursorIntact, nil
	}
}

func (r *reader) startAt(found cursorCheck) jsclient.ConsumerConfig {
	switch {
	case r.cursor.Seq == 0:
		return jsclient.ConsumerConfig{}
	case found == cursorIntact:
		return jsclient.ConsumerConfig{StartSeq: r.cursor.Seq + 1}
	default:
		after := time.Unix(0, r.cursor.Time+1).UTC()
		return jsclient.ConsumerConfig{Start: &after}
	}
}

func (r *reader) message(m *nats.Msg, meta jsclient.Metadata) {
	if r.ctx.Err() != nil {
		return
	}
	// A consumer on a replica that lags behind may start too early.
	if r.intact && meta.Seq <= r.cursor.Seq {
		return
	}
	r.cursor, r.intact = partition.Cursor{Seq: meta.Seq, Time: meta.Time}, true
	r.end.Store(meta.Seq + meta.Pending)
	r.next = logMessage(m, meta, r.legacy)
	r.next.Reading = r.reading
	if len(m.Header) > 0 {
		r.next.Trace = r.bus.readTrace(r.number, r.next, m.Header)
	}
	r.deliver(&r.next)
}
