package cluster

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/nats-io/nats.go/jetstream"

	"github.com/usher-audiences/usher/bus/subject"
	"github.com/usher-audiences/usher/internal/retry"
)

const (
	// watchHeartbeat is the consumer's idle heartbeat, and the shortest that the server allows. After two
	// missed ones the watch restarts.
	watchHeartbeat = 500 * time.Millisecond
	watchExpires   = 10 * time.Second
	// watchInactiveAfter is when the server deletes an unused consumer.
	watchInactiveAfter = 30 * time.Second
)

var (
	errReopen     = errors.New("the watch was restarted")
	errOutOfOrder = errors.New("a message of the watch is missing")
)

// change is one message of a bucket.
type change struct {
	key      string
	data     []byte
	deleted  bool
	revision uint64
}

// watchHandler receives a bucket's records.
type watchHandler interface {
	// listed delivers a full listing, after which only changes follow. last is the bucket's last revision,
	// according to its leader, when the listing began.
	listed(records []change, last uint64)
	changed(c change)
}

// watch delivers all records of a bucket, and then every change. Whenever it may have missed a message it
// restarts with a full listing, which also reveals missed deletions.
type watch struct {
	store      *natsStore
	bucket     string
	handler    watchHandler
	retryDelay time.Duration

	mu      sync.Mutex
	restart context.CancelCauseFunc // cancels the current attempt
}

func newWatch(s *natsStore, bucket string, handler watchHandler) *watch {
	return &watch{store: s, bucket: bucket, handler: handler, retryDelay: s.lease / beatsPerLease}
}

// reopen restarts the watch.
func (w *watch) reopen() {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.restart != nil {
		w.restart(errReopen)
	}
}

func (w *watch) run(ctx context.Context) {
	for {
		err := w.once(ctx)
		if ctx.Err() != nil {
			return
		}
		w.store.loop.log.Debug("watch ended", "bucket", w.bucket, "err", err)
		if errors.Is(err, errReopen) {
			continue
		}
		if retry.Sleep(ctx, w.retryDelay) != nil {
			return
		}
	}
}

// once watches until the first error.
func (w *watch) once(ctx context.Context) error {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	w.mu.Lock()
	w.restart = cancel
	w.mu.Unlock()
	it, last, pending, err := w.open(ctx)
	if err != nil {
		return cause(ctx, err)
	}
	defer it.Stop()
	var all []change
	listing := pending > 0
	if !listing {
		w.handler.listed(nil, last)
	}
	for delivery := uint64(1); ; delivery++ {
		m, err := it.Next(jetstream.NextContext(ctx))
		if err != nil {
			return cause(ctx, err)
		}
		md, err := m.Metadata()
		if err != nil || md.Sequence.Consumer != delivery {
			return errors.Join(errOutOfOrder, err)
		}
		c := change{
			key: strings.TrimPrefix(m.Subject(), bucketSubject(w.bucket, "")), data: m.Data(),
			deleted: isDeletion(m.Headers()), revision: md.Sequence.Stream,
		}
		switch {
		case !listing:
			w.handler.changed(c)
		case md.NumPending > 0:
			all = append(all, c)
		default:
			w.handler.listed(append(all, c), last)
			all, listing = nil, false
		}
	}
}

// cause returns ctx's cause if ctx has ended, and otherwise err.
func cause(ctx context.Context, err error) error {
	if ctx.Err() != nil {
		return context.Cause(ctx)
	}
	return err
}

// open creates a consumer that starts with the last message of each key.
func (w *watch) open(ctx context.Context) (it jetstream.MessagesContext, last, pending uint64, err error) {
	bounded, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	stream, err := w.store.js.Stream(bounded, bucketStream(w.bucket))
	if err != nil {
		return nil, 0, 0, fmt.Errorf("watch %s: %w", w.bucket, err)
	}
	consumer, err := stream.CreateConsumer(bounded, jetstream.ConsumerConfig{
		DeliverPolicy: jetstream.DeliverLastPerSubjectPolicy, FilterSubject: bucketSubject(w.bucket, ">"),
		AckPolicy: jetstream.AckNonePolicy, MemoryStorage: true, Replicas: 1, InactiveThreshold: watchInactiveAfter,
	})
	if err != nil {
		return nil, 0, 0, fmt.Errorf("watch %s: %w", w.bucket, err)
	}
	it, err = consumer.Messages(jetstream.PullHeartbeat(watchHeartbeat), jetstream.PullExpiry(watchExpires))
	if err != nil {
		return nil, 0, 0, fmt.Errorf("watch %s: %w", w.bucket, err)
	}
	return it, stream.CachedInfo().State.LastSeq, consumer.CachedInfo().NumPending, nil
}

// peerWatcher posts the members bucket's changes to the loop.
type peerWatcher struct{ loop *loop }

func (m *peerWatcher) listed(all []change, last uint64) {
	entries := make([]peerEntry, 0, len(all))
	for _, c := range all {
		if e, ok := m.entry(c); ok {
			entries = append(entries, e)
		}
	}
	m.loop.post(func(d *coordinator, now time.Duration) { d.membership.onPeersListed(now, entries, last) })
}

func (m *peerWatcher) changed(c change) {
	if e, ok := m.entry(c); ok {
		m.loop.post(func(d *coordinator, now time.Duration) { d.membership.onPeerChanged(now, e) })
	}
}

// entry decodes a node record. It returns false for an invalid one.
func (m *peerWatcher) entry(c change) (peerEntry, bool) {
	name, err := subject.FromBucketKey(c.key)
	if err != nil {
		return peerEntry{}, false
	}
	e := peerEntry{name: name, revision: c.revision}
	if c.deleted {
		return e, true
	}
	e.peer = decodePeer(c.data)
	if e.peer == nil || e.peer.Name != name {
		m.loop.log.Warn("ignoring an invalid node record", "key", c.key, "revision", c.revision)
		return peerEntry{}, false
	}
	return e, true
}

// ownerWatcher posts the partitions bucket's changes to the loop.
type ownerWatcher struct{ loop *loop }

func (p *ownerWatcher) listed(all []change, last uint64) {
	list := make([]ownerRecord, 0, len(all))
	for _, c := range all {
		if r, ok := p.record(c); ok {
			list = append(list, r)
		}
	}
	p.loop.post(func(d *coordinator, now time.Duration) { d.onOwnersListed(now, list, last) })
}

func (p *ownerWatcher) changed(c change) {
	if r, ok := p.record(c); ok {
		p.loop.post(func(d *coordinator, now time.Duration) { d.onOwnerChanged(now, r) })
	}
}

func (p *ownerWatcher) record(c change) (ownerRecord, bool) {
	n, err := strconv.Atoi(c.key)
	if err != nil {
		return ownerRecord{}, false
	}
	r := ownerRecord{partition: n, revision: c.revision}
	if !c.deleted {
		r.ownership = decodeOwnership(c.data)
	}
	return r, true
}
