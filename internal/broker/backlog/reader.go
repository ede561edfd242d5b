package backlog

import (
	"context"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"github.com/usher-audiences/usher/bus/subject"
	"github.com/usher-audiences/usher/internal/base/retry"
	"github.com/usher-audiences/usher/internal/broker/leader"
)

const (
	retryWaitMin = 20 * time.Millisecond
	retryWaitMax = 2 * time.Second
	// placementsMax bounds the attempts to get a consumer on the stream's leader.
	placementsMax = 12
	// overlap is how many sequences a new consumer searches again. After a power loss, a server reuses the last ones.
	overlap = 5000
)

// Message is a stored transition.
type Message struct {
	Seq     uint64
	Subject string
	Header  nats.Header
	Data    []byte
	// Bare is set on an entry whose header and data were dropped, as [KeepKeys] requests.
	Bare bool
}

// Reader reads the members as of the stream's last sequence at [Open], and then every later transition. Both come from
// the stream, so nothing falls between them.
//
// Call [Reader.Load] once, and then [Reader.Follow]. Both outlast restarts and elections: they fail only when their
// context ends or the connection is closed. A Reader is not safe for concurrent use.
type Reader struct {
	// BridgeChanges makes Load ignore the exit by which a value with on_change is replaced. The user stays a member
	// until the entry that follows it, so Load passes on the entry before it.
	BridgeChanges bool
	// CountMembers returns the nodes' count of the audience. Without it, Load scans every long history.
	CountMembers func(context.Context) (int, error)

	listedMax uint64 // tests lower it
	progress  *Progress
	overtaken atomic.Bool // messages that the load needed may have been deleted during it

	store  natsStore
	filter string
	opened *jetstream.StreamInfo
	layout layout // of opened
	// serverFilter is the consumer's. For all audiences of a long stream it is empty, because the server would hold
	// the stream while it matches every record against the filter.
	serverFilter string
	scout        *Scout
	consumer     *consumer // nil until the next read creates one
	position     uint64    // every matching message up to this sequence has been read
	floor        uint64    // no matching message lay between this sequence and position
	ahead        *Message  // the first message after the load, if the load has read it
}

// Open returns a reader of the membership records that match a filter. The caller must close it.
func Open(ctx context.Context, nc *nats.Conn, filter string) (*Reader, error) {
	r := &Reader{store: newStore(nc), filter: filter, serverFilter: filter, scout: NewScout(nc, filter)}
	r.listedMax, r.progress = listedMax, progressOf(ctx)
	stream, err := r.store.js.Stream(ctx, subject.StreamTransitions)
	if err != nil {
		return nil, err
	}
	r.opened = stream.CachedInfo()
	r.layout = layoutOf(&r.opened.State)
	if filter == subject.TransitionsAll && r.opened.State.NumSubjects > listedMax {
		r.serverFilter, r.scout = "", NewScout(nc)
	}
	if r.layout.isShort(0) {
		r.scout.begin(ctx, r.layout, 0) // saves a request
	}
	if r.consumer, err = newConsumer(ctx, r.store.js, r.opened, r.serverFilter, 1); err != nil {
		return nil, err
	}
	return r, nil
}

// Stream describes the stream as it was at [Open].
func (r *Reader) Stream() *jetstream.StreamInfo { return r.opened }

// Close deletes the reader's consumer.
func (r *Reader) Close() {
	if r.consumer != nil {
		r.consumer.close()
		r.consumer = nil
	}
}

// Follow passes on the transitions after the loaded ones. It ends at the first error of each.
func (r *Reader) Follow(ctx context.Context, each func(*Message) error) error {
	r.floor = r.position
	m := r.ahead
	for {
		if m != nil {
			if err := each(m); err != nil {
				return err
			}
		}
		err := r.persist(ctx, func() (err error) {
			m, err = r.step(ctx)
			return err
		})
		if err != nil {
			return err
		}
	}
}

// seek makes the reader continue after a sequence.
func (r *Reader) seek(position uint64) {
	r.Close()
	r.position = position
	r.floor = position
	r.ahead = nil
}

// scan passes on the matching messages from the reader's position to the end of the load.
func (r *Reader) scan(ctx context.Context, each func(*Message) error) error {
	for r.position < r.layout.last {
		var m *Message
		err := r.persist(ctx, func() error {
			done, err := r.caughtUp(ctx)
			if done {
				r.position = r.layout.last
			} else if err == nil {
				m, err = r.step(ctx)
			}
			return err
		})
		switch {
		case err != nil:
			return err
		case m == nil:
		case m.Seq > r.layout.last:
			r.ahead = m
		default:
			if err := each(m); err != nil {
				return err
			}
		}
	}
	return nil
}

// caughtUp reports whether the load is certain to have no more messages. Otherwise the next heartbeat will tell.
func (r *Reader) caughtUp(ctx context.Context) (bool, error) {
	if err := r.connect(ctx); err != nil || r.consumer.pending > 0 {
		return false, err
	}
	if !r.store.permitted(ctx) {
		return false, nil
	}
	// The consumer's count is no proof: its replica may lag behind.
	if err := r.scout.Clear(ctx, r.position+1); err != nil {
		return false, err
	}
	m, err := r.store.get(ctx, leader.Query{Seq: r.position + 1, Next: r.filter})
	return err == nil && (m == nil || m.Seq > r.layout.last), err
}

// step waits for one message or status. It returns nil unless that is a new, matching message.
func (r *Reader) step(ctx context.Context) (*Message, error) {
	if err := r.connect(ctx); err != nil {
		return nil, err
	}
	if r.consumer.wantsPull() {
		if err := r.scout.Clear(ctx, r.position+1); err != nil {
			return nil, err
		}
		if err := r.consumer.pull(); err != nil {
			return nil, err
		}
	}
	m, searched, err := r.consumer.receive(ctx)
	if err != nil || searched <= r.position {
		return nil, err
	}
	r.position = searched // also without a message, so that a quiet audience's next consumer starts near the end
	if m == nil || !matches(r.filter, m.Subject) {
		return nil, nil
	}
	r.floor = m.Seq
	return m, nil
}

// connect creates a consumer at the reader's position, unless there is one.
func (r *Reader) connect(ctx context.Context) error {
	if r.consumer != nil {
		return nil
	}
	r.position -= min(overlap, r.position-r.floor)
	if err := r.scout.ClearStart(ctx, r.position+1); err != nil {
		return err
	}
	stream, err := r.store.info(ctx)
	if err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	r.consumer, err = newConsumer(ctx, r.store.js, stream, r.serverFilter, r.position+1)
	return err
}

// preferLeader replaces an unused consumer until it is on the stream's leader, the only server that a scout reaches.
// The servers choose a replica at random.
func (r *Reader) preferLeader(ctx context.Context) error {
	needsScout := r.serverFilter != "" && r.layout.filesFrom(0) > sampledFilesMax
	for n := 1; ; n++ {
		if err := r.persist(ctx, func() error { return r.connect(ctx) }); err != nil {
			return err
		}
		if !needsScout || r.consumer.onLeader || n == placementsMax {
			return nil
		}
		r.Close()
	}
}

// persist retries an attempt until it succeeds. Each failure drops the consumer, which may have lost messages.
func (r *Reader) persist(ctx context.Context, attempt func() error) error {
	for n := 0; ; n++ {
		err := attempt()
		if err == nil || ctx.Err() != nil {
			return ctx.Err()
		}
		r.Close()
		if r.store.js.Conn().IsClosed() {
			return nats.ErrConnectionClosed
		}
		if retry.Sleep(ctx, retry.Backoff(n, retryWaitMin, retryWaitMax)) != nil {
			return fmt.Errorf("%w: %w", ctx.Err(), err)
		}
	}
}
