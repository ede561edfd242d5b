package cluster

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"sync/atomic"
	"time"

	"github.com/nats-io/nats.go/jetstream"

	"github.com/usher-audiences/usher/bus/subject"
	"github.com/usher-audiences/usher/internal/base/retry"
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

// update is a full listing of a bucket, or one of the changes that follow it.
type update struct {
	changes []change
	listing bool
	last    uint64 // the bucket's last revision, according to its leader, when the listing began
}

// watch delivers all records of a bucket, and then every change. Whenever it may have missed a message it
// restarts with a full listing, which also reveals missed deletions.
type watch struct {
	store   *natsStore
	bucket  string
	deliver func(update)

	restart atomic.Pointer[context.CancelCauseFunc] // cancels the current attempt
}

// reopen restarts the watch.
func (w *watch) reopen() {
	if cancel := w.restart.Load(); cancel != nil {
		(*cancel)(errReopen)
	}
}

func (w *watch) run(ctx context.Context) {
	for {
		err := w.once(ctx)
		if ctx.Err() != nil {
			return
		}
		w.store.loop.log.Debug("watch ended", "bucket", w.bucket, "err", err)
		if !errors.Is(err, errReopen) && retry.Sleep(ctx, w.store.lease/beatsPerLease) != nil {
			return
		}
	}
}

// once watches until the first error.
func (w *watch) once(ctx context.Context) error {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	w.restart.Store(&cancel)
	it, last, pending, err := w.open(ctx)
	if err != nil {
		return cmp.Or(context.Cause(ctx), err)
	}
	defer it.Stop()
	next := update{listing: true, last: last}
	if pending == 0 {
		w.deliver(next)
		next = update{}
	}
	for delivery := uint64(1); ; delivery++ {
		m, err := it.Next(jetstream.NextContext(ctx))
		if err != nil {
			return cmp.Or(context.Cause(ctx), err)
		}
		md, err := m.Metadata()
		if err != nil || md.Sequence.Consumer != delivery {
			return errors.Join(errOutOfOrder, err)
		}
		key := strings.TrimPrefix(m.Subject(), bucketSubject(w.bucket, ""))
		next.changes = append(next.changes, newChange(key, md.Sequence.Stream, m.Headers(), m.Data()))
		if !next.listing || md.NumPending == 0 {
			w.deliver(next)
			next = update{}
		}
	}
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

// updatePeers passes the valid node records to the coordinator.
func (l *loop) updatePeers(u update) {
	var entries []peerEntry
	for _, c := range u.changes {
		name, err := subject.FromBucketKey(c.key)
		if err != nil {
			continue
		}
		peer := decodePeer(c.data)
		if !c.deleted && (peer == nil || peer.Name != name) {
			l.log.Warn("ignoring an invalid node record", "key", c.key, "revision", c.revision)
			continue
		}
		entries = append(entries, peerEntry{name, peer, c.revision})
	}
	if u.listing {
		l.post(func(d *coordinator, now time.Duration) { d.membership.onPeersListed(now, entries, u.last) })
	} else if len(entries) > 0 {
		l.post(func(d *coordinator, now time.Duration) { d.membership.onPeerChanged(now, entries[0]) })
	}
}

// updateOwners passes the partitions' owner records to the coordinator.
func (l *loop) updateOwners(u update) {
	var records []ownerRecord
	for _, c := range u.changes {
		if partition, err := strconv.Atoi(c.key); err == nil {
			records = append(records, ownerRecord{partition, decodeOwnership(c.data), c.revision})
		}
	}
	if u.listing {
		l.post(func(d *coordinator, now time.Duration) { d.onOwnersListed(now, records, u.last) })
	} else if len(records) > 0 {
		l.post(func(d *coordinator, now time.Duration) { d.onOwnerChanged(now, records[0]) })
	}
}
