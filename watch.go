package usher

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"iter"
	"strings"
	"sync"

	"github.com/nats-io/nats.go"

	"github.com/usher-audiences/usher/bus/subject"
	"github.com/usher-audiences/usher/internal/broker/backlog"
)

// AllAudiences selects every audience in [Client.Watch], [Client.Consume] and the methods that manage
// consumers.
const AllAudiences AudienceKey = ""

// watchPendingMax and watchPendingBytesMax bound the buffer of a watcher on core NATS. Further transitions
// are dropped, and reported by [ErrBehind].
const (
	watchPendingMax      = 1 << 20
	watchPendingBytesMax = 512 << 20
)

// watchAheadMax bounds the messages that a watcher of the stream has ready for [Watcher.Next].
const watchAheadMax = 64

// WatchOption configures [Client.Watch].
type WatchOption func(*watchConfig)

type watchConfig struct{ members bool }

// WithMembers makes a watcher deliver the current members first, as entries with [Transition.Current] set,
// and then every later transition that is still stored, also across reconnections. The watcher then reads the
// stream, which adds a little latency. The first member arrives once it has read the audience's stored transitions.
func WithMembers() WatchOption {
	return func(c *watchConfig) { c.members = true }
}

// Watcher delivers transitions one at a time. Create one with [Client.Watch]. Only [Watcher.Stop] is safe for
// concurrent use.
type Watcher struct {
	next func(context.Context) (Transition, error)
	stop func()
	ctx  context.Context // ends All
}

// Watch subscribes to the transitions of one audience, or of [AllAudiences]. The subscription is active when
// Watch returns. The audience need not exist yet.
//
// By default delivery is at-most-once: transitions are lost while the client is disconnected, or if the
// caller reads too slowly ([ErrBehind]). Use [WithMembers] to avoid that, or [Client.Consume] to resume after
// a restart as well.
//
// [Watcher.All] ends with ctx. The caller must call [Watcher.Stop] to release the subscription.
func (c *Client) Watch(ctx context.Context, audience AudienceKey, options ...WatchOption) (*Watcher, error) {
	var cfg watchConfig
	for _, o := range options {
		o(&cfg)
	}
	if audience != AllAudiences && !validAudience(audience) {
		return nil, fmt.Errorf("watch %q: %w", audience, ErrAudience)
	}
	c.doubts.listens.Store(true)
	var w *Watcher
	var err error
	if cfg.members {
		w, err = c.watchStream(ctx, audience)
	} else {
		w, err = c.watchCore(ctx, audience)
	}
	if err != nil {
		return nil, fmt.Errorf("watch %s: %w", audienceOrAll(audience), err)
	}
	w.ctx = ctx
	return w, nil
}

// Next blocks until the next transition arrives, or returns the error of ctx when that ends. After
// [ErrBehind] or [ErrUnreadable] the watcher remains usable. [ErrClosed] means that it was stopped or its
// connection closed.
func (w *Watcher) Next(ctx context.Context) (Transition, error) {
	return w.next(ctx)
}

// All returns an iterator over the transitions. It ends without an error when the context passed to
// [Client.Watch] ends. An error is yielded with a zero Transition, and ends the iteration unless it is
// [ErrBehind] or [ErrUnreadable].
func (w *Watcher) All() iter.Seq2[Transition, error] {
	return func(yield func(Transition, error) bool) {
		for {
			t, err := w.next(w.ctx)
			if w.ctx.Err() != nil {
				return
			}
			final := err != nil && !errors.Is(err, ErrBehind) && !errors.Is(err, ErrUnreadable)
			if !yield(t, err) || final {
				return
			}
		}
	}
}

// Stop ends the watch and releases its subscription. It may be called more than once, and from any goroutine.
func (w *Watcher) Stop() { w.stop() }

// watchCore subscribes to the core NATS subjects on which the server republishes stored transitions.
func (c *Client) watchCore(ctx context.Context, audience AudienceKey) (*Watcher, error) {
	pattern := subject.AudiencesAll
	if audience != AllAudiences {
		pattern = subject.Audiences(string(audience))
	}
	sub, err := c.nc.SubscribeSync(pattern)
	if err != nil {
		return nil, classify(err)
	}
	if err := sub.SetPendingLimits(watchPendingMax, watchPendingBytesMax); err != nil {
		return nil, err
	}
	// The round trip ensures that the server has registered the subscription.
	if err := roundTrip(withDefaultTimeout(ctx), c.nc); err != nil {
		return nil, errors.Join(classify(err), sub.Unsubscribe())
	}
	next := func(ctx context.Context) (Transition, error) {
		m, err := sub.NextMsgWithContext(ctx)
		switch {
		case errors.Is(err, nats.ErrSlowConsumer):
			return Transition{}, ErrBehind
		case errors.Is(err, nats.ErrBadSubscription), errors.Is(err, nats.ErrConnectionClosed):
			return Transition{}, fmt.Errorf("%w: %w", ErrClosed, err)
		case err != nil:
			return Transition{}, err
		}
		return c.decode(m.Subject, m.Data, m.Header)
	}
	stop := func() { _ = sub.Unsubscribe() } // fails only if already unsubscribed
	return &Watcher{next: next, stop: stop}, nil
}

// decode decodes a transition, and keeps its trace headers if the client has a propagator.
func (c *Client) decode(subject string, data []byte, header nats.Header) (Transition, error) {
	var t Transition
	if err := json.Unmarshal(data, &t); err != nil {
		return Transition{}, fmt.Errorf("%s: %w: %w", subject, ErrUnreadable, err)
	}
	if c.propagator != nil {
		t.propagator, t.header = c.propagator, header
	}
	return t, nil
}

// validAudience reports whether a is a well-formed audience key, and so safe to use in a subject.
func validAudience(a AudienceKey) bool {
	return a != "" && strings.Trim(string(a), "abcdefghijklmnopqrstuvwxyz0123456789-") == ""
}

func audienceOrAll(a AudienceKey) AudienceKey { return cmp.Or(a, "all audiences") }

// watchStream returns a watcher that delivers the current members, and then every transition.
func (c *Client) watchStream(ctx context.Context, audience AudienceKey) (*Watcher, error) {
	r, err := c.openReader(ctx, transitionsFilter(audience), audience)
	if err != nil {
		return nil, classify(err)
	}
	// The reader has its own goroutine, so that a cancelled call of Next interrupts no load.
	reading, cancel := context.WithCancel(context.WithoutCancel(ctx))
	messages := make(chan *backlog.Message, watchAheadMax)
	var running sync.WaitGroup
	var failure error // set before messages is closed
	running.Go(func() {
		defer close(messages)
		defer r.Close()
		failure = relay(reading, r, messages)
	})
	next := func(ctx context.Context) (Transition, error) {
		select {
		case <-ctx.Done():
			return Transition{}, ctx.Err()
		case m, open := <-messages:
			if reading.Err() != nil {
				return Transition{}, ErrClosed
			}
			if !open {
				return Transition{}, classify(failure)
			}
			return c.decodeStored(r, m)
		}
	}
	stop := func() {
		cancel()
		running.Wait()
	}
	return &Watcher{next: next, stop: stop}, nil
}

// relay sends the members' entries, and then every transition, until the reader fails.
func relay(ctx context.Context, r *backlog.Reader, messages chan<- *backlog.Message) error {
	send := func(m *backlog.Message) error {
		select {
		case messages <- m:
			return nil
		case <-ctx.Done():
			return ctx.Err()
		}
	}
	if err := r.Load(ctx, backlog.KeepFew, send); err != nil {
		return err
	}
	return r.Follow(ctx, send)
}

// decodeStored decodes a reader's message, and marks a loaded one as current.
func (c *Client) decodeStored(r *backlog.Reader, m *backlog.Message) (Transition, error) {
	t, err := c.decode(m.Subject, m.Data, m.Header)
	t.Current = err == nil && m.Seq <= r.Stream().State.LastSeq
	return t, err
}

// withDefaultTimeout applies attemptTimeout to a context without a deadline. It is for short calls: the timer
// is released when it fires, so there is no cancel function.
func withDefaultTimeout(ctx context.Context) context.Context {
	if _, ok := ctx.Deadline(); ok {
		return ctx
	}
	ctx, cancel := context.WithTimeout(ctx, attemptTimeout)
	context.AfterFunc(ctx, cancel)
	return ctx
}
