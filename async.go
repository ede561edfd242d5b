package usher

import (
	"context"
	"errors"
	"sync"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"github.com/usher-audiences/usher/bus/subject"
	"github.com/usher-audiences/usher/internal/inflight"
)

// pendingMax bounds the messages that PublishAsync has sent and that the log
// has not acknowledged.
const pendingMax = 4096

// PublishAsync sends an event without waiting for the log. It waits only
// while 4,096 are under way, and for acknowledgements after every 256 events of
// one user, so that retries are deduplicated. What the log does not acknowledge
// is retried as by [Client.Publish]; [Client.Flush] tells how it ended.
//
// Events of one person keep their order, except where one had to be retried.
func (c *Client) PublishAsync(ctx context.Context, e Event) error {
	key, data, err := c.encode(e)
	if err != nil {
		return err
	}
	return c.PublishRawAsync(ctx, key, data)
}

// PublishRawAsync is [Client.PublishAsync] for an event that is already
// encoded as JSON. The payload must not be changed before the next Flush.
func (c *Client) PublishRawAsync(ctx context.Context, key UserKey, payload []byte) error {
	token, err := check(key, payload)
	if err != nil {
		return err
	}
	return c.async.send(ctx, nats.Msg{Subject: subject.Events(token), Data: payload, Header: c.trace(ctx)})
}

// UpdateTraitsRawAsync sends a trait update, already encoded as JSON
// ({"userId": ..., "traits": {...}}), as [Client.PublishRawAsync] sends an event
// and [Client.UpdateTraits] means it. The payload must name the same key, and
// must not be changed before the next Flush.
func (c *Client) UpdateTraitsRawAsync(ctx context.Context, key UserKey, payload []byte) error {
	token, err := check(key, payload)
	if err != nil {
		return err
	}
	return c.async.send(ctx, nats.Msg{Subject: subject.Traits(token), Data: payload, Header: c.trace(ctx)})
}

// Flush waits until everything that was sent without waiting is stored or given
// up, and returns a [*FlushError] if any was given up since the Flush before.
func (c *Client) Flush(ctx context.Context) error {
	return c.async.flush(ctx)
}

// pending is one message under way. A nil future was not even sent.
type pending struct {
	msg    nats.Msg
	future jetstream.PubAckFuture
}

// denialsMax is after how many permission violations in a row the credentials are
// taken to permit no publishing. Further messages then fail without being sent,
// until none is under way.
const denialsMax = 16

// errorsKeptMax bounds the errors that one Flush can return.
const errorsKeptMax = 10

// pipeline owns the messages under way and the one goroutine that waits for
// their acknowledgements, in the order they were sent.
type pipeline struct {
	client *Client
	queue  chan pending
	ctx    context.Context // ends at close
	cancel context.CancelFunc
	done   chan struct{}
	window inflight.Window // by subject

	mu       sync.Mutex
	underway int
	failed   FlushError
	denials  int           // permission violations since a message last ended otherwise
	denial   error         // the latest of them
	idle     chan struct{} // closed when underway falls to 0; nil unless awaited
}

func newPipeline(c *Client) *pipeline {
	ctx, cancel := context.WithCancel(context.Background())
	p := &pipeline{client: c, queue: make(chan pending, pendingMax), ctx: ctx, cancel: cancel, done: make(chan struct{})}
	go p.collect()
	return p
}

func (p *pipeline) close() {
	p.cancel()
	<-p.done
}

func (p *pipeline) send(ctx context.Context, m nats.Msg) error {
	if p.ctx.Err() != nil {
		return ErrClosed
	}
	if err := p.denied(denialsMax); err != nil {
		return err
	}
	if err := p.admit(ctx, m.Subject); err != nil {
		return err
	}
	sent := m
	future, err := p.client.js.PublishMsgAsync(&sent, jetstream.WithRetryAttempts(0))
	if err != nil && isFinal(classify(err)) {
		p.window.Release(m.Subject)
		return classify(err)
	}
	p.mu.Lock()
	p.underway++
	p.mu.Unlock()
	select {
	case p.queue <- pending{m, future}:
		return nil
	case <-ctx.Done():
		p.finish(nil)
		p.window.Release(m.Subject)
		return ctx.Err()
	case <-p.ctx.Done():
		p.finish(nil)
		return ErrClosed
	}
}

// admit waits until a message may be sent on subj.
func (p *pipeline) admit(ctx context.Context, subj string) error {
	for {
		full := p.window.Admit(subj)
		if full == nil {
			return nil
		}
		select {
		case <-full:
		case <-ctx.Done():
			return ctx.Err()
		case <-p.ctx.Done():
			return ErrClosed
		}
		if err := p.deniedSinceFlush(subj); err != nil {
			return err
		}
	}
}

// deniedSinceFlush returns a permission violation on subj that the next Flush will report.
func (p *pipeline) deniedSinceFlush(subj string) error {
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, err := range p.failed.Errs {
		if denies(err, subj) {
			return err
		}
	}
	return nil
}

func (p *pipeline) collect() {
	defer close(p.done)
	for {
		select {
		case <-p.ctx.Done():
			return
		case m := <-p.queue:
			p.finish(p.await(m))
			p.window.Release(m.msg.Subject)
		}
	}
}

// await returns once the message is stored or given up.
func (p *pipeline) await(m pending) error {
	if m.future != nil {
		select {
		case <-m.future.Ok():
			return nil
		case err := <-m.future.Err():
			if err = classify(err); isFinal(err) {
				return err
			}
		case <-p.ctx.Done():
			return ErrClosed
		}
	}
	// An unanswered message that follows a denied one counts as denied. A retry could
	// not tell: the connection keeps only its last error, and other sends replace it.
	if err := p.denied(1); err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(p.ctx, storeTimeout)
	defer cancel()
	return p.client.store(ctx, m.msg)
}

// denied returns the latest permission violation if there were at least n in a row.
func (p *pipeline) denied(n int) error {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.denials < n {
		return nil
	}
	return p.denial
}

func (p *pipeline) finish(err error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.underway--
	if errors.Is(err, nats.ErrPermissionViolation) && p.underway > 0 {
		p.denials, p.denial = p.denials+1, err
	} else {
		p.denials = 0
	}
	if err != nil {
		p.failed.Failed++
	}
	if err != nil && len(p.failed.Errs) < errorsKeptMax {
		p.failed.Errs = append(p.failed.Errs, err)
	}
	if p.underway == 0 && p.idle != nil {
		close(p.idle)
		p.idle = nil
	}
}

func (p *pipeline) flush(ctx context.Context) error {
	for {
		idle, err := p.settled()
		if idle == nil {
			return err
		}
		select {
		case <-idle:
		case <-ctx.Done():
			return ctx.Err()
		case <-p.ctx.Done():
			return ErrClosed
		}
	}
}

// settled returns a channel to wait on, or, when nothing is under way, nil
// and what went wrong since the last time.
func (p *pipeline) settled() (<-chan struct{}, error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.underway > 0 {
		if p.idle == nil {
			p.idle = make(chan struct{})
		}
		return p.idle, nil
	}
	if p.failed.Failed == 0 {
		return nil, nil
	}
	failed := p.failed
	p.failed = FlushError{}
	return nil, &failed
}

// Pending returns how many messages are under way.
func (c *Client) Pending() int {
	c.async.mu.Lock()
	defer c.async.mu.Unlock()
	return c.async.underway
}
