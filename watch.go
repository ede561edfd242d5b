package usher

import (
	"cmp"
	"context"
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"iter"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"github.com/usher-audiences/usher/bus/subject"
	"github.com/usher-audiences/usher/internal/broker/leader"
	"github.com/usher-audiences/usher/internal/broker/natslink"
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

// WatchOption configures [Client.Watch].
type WatchOption func(*watchConfig)

type watchConfig struct{ members bool }

// WithMembers makes a watcher deliver the current members first, as entries with [Transition.Current] set,
// and then every later transition that is still stored, also across reconnections. The watcher then reads the
// stream, which adds a little latency.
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

// recordKey identifies a membership record: the ordered transitions of one user and audience.
type recordKey struct {
	audience AudienceKey
	key      UserKey
}

// currentEntries returns the last transition of each membership record that matches the pattern, if it is an
// entry.
func (c *Client) currentEntries(ctx context.Context, pattern string) ([]Transition, error) {
	ctx, cancel := context.WithTimeout(ctx, lookupTimeout)
	defer cancel()
	r, err := c.openRecordReader(ctx, pattern)
	if err != nil {
		return nil, err
	}
	defer r.messages.stop()
	open := map[recordKey]Transition{}
	for t, err := range r.initial(ctx) {
		if err != nil {
			return nil, err
		}
		at := recordKey{t.Audience, t.Key}
		if t.Type == Entered {
			open[at] = t
		} else {
			delete(open, at)
		}
	}
	return slices.AppendSeq([]Transition{}, maps.Values(open)), nil
}

// recordReader reads the last transition of each membership record, and then all later transitions.
type recordReader struct {
	client   *Client
	pattern  string
	messages *messageReader
	created  time.Time // of the stream
	// startSeq is the stream's last sequence when reading began. Messages up to it form the initial state.
	startSeq uint64
	// pending is the consumer's pending count as of the latest message. At 0 the reader has caught up.
	pending uint64
	// readSeq is the stream sequence of the latest message read.
	readSeq uint64
}

func (c *Client) openRecordReader(ctx context.Context, pattern string) (*recordReader, error) {
	stream, err := c.js.Stream(withDefaultTimeout(ctx), subject.StreamTransitions)
	if err != nil {
		return nil, classify(err)
	}
	config := jetstream.OrderedConsumerConfig{
		NamePrefix:        rand.Text(), // so that a resend creates no second consumer
		FilterSubjects:    []string{pattern},
		DeliverPolicy:     jetstream.DeliverLastPerSubjectPolicy,
		InactiveThreshold: time.Minute,
	}
	consumer, err := natslink.Resend(ctx, func(ctx context.Context) (jetstream.Consumer, error) {
		return stream.OrderedConsumer(withDefaultTimeout(ctx), config)
	})
	if err != nil {
		return nil, classify(err)
	}
	messages, err := consumer.Messages()
	if err != nil {
		return nil, classify(err)
	}
	release := func() {
		messages.Stop() // also ends the pending call, after the library's current attempt
		if info := consumer.CachedInfo(); info != nil {
			_ = stream.DeleteConsumer(withDefaultTimeout(context.WithoutCancel(ctx)), info.Name) // on failure it expires
		}
	}
	return &recordReader{
		client:   c,
		pattern:  pattern,
		messages: newMessageReader(messages, release),
		created:  stream.CachedInfo().Created,
		startSeq: stream.CachedInfo().State.LastSeq,
		pending:  consumer.CachedInfo().NumPending,
		readSeq:  consumer.CachedInfo().Delivered.Stream,
	}, nil
}

// more reports whether any of the initial state is still unread. A consumer on a lagging replica may wrongly
// report nothing pending, so more confirms that with the stream's leader.
func (r *recordReader) more(ctx context.Context) (bool, error) {
	if r.pending > 0 || r.readSeq >= r.startSeq {
		return r.pending > 0, nil
	}
	m, err := r.firstUnread(ctx)
	return m != nil && m.Seq <= r.startSeq, err
}

// firstUnread asks the stream's leader for the next message. It returns nil if there is none.
func (r *recordReader) firstUnread(ctx context.Context) (*leader.Message, error) {
	query := leader.Query{Seq: r.readSeq + 1, Next: r.pattern}
	m, err := leader.Get(withDefaultTimeout(ctx), r.client.nc, subject.StreamTransitions, query)
	return m, classify(err)
}

// silenceMax is how long a reader waits for a pending message before it asks whether that still exists.
const silenceMax = time.Second

// initial yields transitions until the reader has caught up. Only after [ErrUnreadable] may the caller continue.
func (r *recordReader) initial(ctx context.Context) iter.Seq2[Transition, error] {
	return func(yield func(Transition, error) bool) {
		for {
			more, err := r.more(ctx)
			var t Transition
			if more {
				t, more, err = r.nextPending(ctx)
			}
			caughtUp := !more && err == nil
			if caughtUp || !yield(t, err) {
				return
			}
		}
	}
}

// nextPending is next for a message that the consumer has announced. If the last ones are erased, none arrives
// with a pending count of 0, and found is false.
func (r *recordReader) nextPending(ctx context.Context) (t Transition, found bool, err error) {
	for {
		wait, cancel := context.WithTimeout(ctx, silenceMax)
		t, err = r.next(wait)
		cancel()
		if ctx.Err() != nil || !errors.Is(err, context.DeadlineExceeded) {
			return t, err == nil, err
		}
		wait, cancel = context.WithTimeout(ctx, silenceMax)
		m, err := r.firstUnread(wait)
		cancel()
		if err == nil && m == nil { // an error may be an election, which the consumer survives
			return Transition{}, false, nil
		}
	}
}

// next returns the next message, decoded.
func (r *recordReader) next(ctx context.Context) (Transition, error) {
	m, err := r.messages.next(ctx)
	switch {
	case errors.Is(err, jetstream.ErrMsgIteratorClosed):
		return Transition{}, fmt.Errorf("%w: %w", ErrClosed, err)
	case err != nil:
		return Transition{}, classify(err)
	}
	meta, err := m.Metadata()
	if err != nil {
		return Transition{}, err
	}
	r.pending, r.readSeq = meta.NumPending, meta.Sequence.Stream
	t, err := r.client.decode(m.Subject(), m.Data(), m.Headers())
	if err != nil {
		return Transition{}, err
	}
	t.Current = meta.Sequence.Stream <= r.startSeq
	return t, nil
}

// watchStream returns a watcher that delivers the current members, and then every transition.
func (c *Client) watchStream(ctx context.Context, audience AudienceKey) (*Watcher, error) {
	r, err := c.openRecordReader(ctx, transitionsFilter(audience))
	if err != nil {
		return nil, err
	}
	// Until the reader has caught up, remember the members delivered. A recreated consumer also delivers
	// older messages, and an exit of one of these members must not be skipped.
	delivered := map[recordKey]struct{}{}
	next := func(ctx context.Context) (Transition, error) {
		for {
			t, err := r.next(ctx)
			if err != nil {
				return Transition{}, err
			}
			if !t.Current {
				delivered = nil // caught up: no later transition is Current
				return t, nil
			}
			at := recordKey{t.Audience, t.Key}
			if _, known := delivered[at]; t.Type == Entered || known {
				delivered[at] = struct{}{}
				return t, nil
			}
		}
	}
	return &Watcher{next: next, stop: r.messages.stop}, nil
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

// messageReader makes an ordered consumer cancellable. While the client library recreates
// the consumer, which it retries indefinitely, its Next ignores the context and its Stop blocks.
type messageReader struct {
	messages jetstream.MessagesContext
	results  chan messageResult // has room for the result of the pending call
	pending  bool               // a call of Next is running, or its result is unread
	stopped  chan struct{}
	stop     func() // safe to call repeatedly and from any goroutine
}

type messageResult struct {
	msg jetstream.Msg
	err error
}

func newMessageReader(messages jetstream.MessagesContext, release func()) *messageReader {
	r := &messageReader{messages: messages, results: make(chan messageResult, 1), stopped: make(chan struct{})}
	r.stop = sync.OnceFunc(func() {
		close(r.stopped)
		go release()
	})
	return r
}

// next waits for a message. One that arrives after ctx has ended is kept for the next call.
func (r *messageReader) next(ctx context.Context) (jetstream.Msg, error) {
	select {
	case <-r.stopped:
		return nil, jetstream.ErrMsgIteratorClosed
	default:
	}
	if !r.pending {
		r.pending = true
		go func() {
			msg, err := r.messages.Next()
			r.results <- messageResult{msg, err}
		}()
	}
	select {
	case result := <-r.results:
		r.pending = false
		return result.msg, result.err
	case <-r.stopped:
		return nil, jetstream.ErrMsgIteratorClosed
	case <-ctx.Done():
		return nil, ctx.Err()
	}
}
