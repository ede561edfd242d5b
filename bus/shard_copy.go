package bus

import (
	"context"
	"encoding/binary"
	"fmt"
	"strconv"
	"strings"
	"sync/atomic"
	"time"

	"github.com/cespare/xxhash/v2"
	"github.com/nats-io/nats.go"
	"golang.org/x/sync/errgroup"
	"golang.org/x/sync/semaphore"

	"github.com/usher-audiences/usher/bus/internal/jsclient"
	"github.com/usher-audiences/usher/bus/subject"
	"github.com/usher-audiences/usher/internal/base/retry"
	"github.com/usher-audiences/usher/internal/wire/snapshotparts"
)

const (
	// copyBytesMax bounds the unacknowledged writes, each counted as at least copyBytesMin.
	copyBytesMax = 16 << 20
	copyBytesMin = 4 << 10
	copyTimeout  = 20 * time.Second
	// unshardedSyncPrefix begins the keys of syncs' state in the unsharded bucket.
	unshardedSyncPrefix = "sync."
)

// shardCopy copies the fenced bucket once, in its order. So the nth record for a shard always
// gets the same sequence there, and is stored only if the shard ends just before it. A shard's
// length therefore tells where to resume, and a node that wakes up late has every write refused.
type shardCopy struct {
	*shardMigration
	layout  subject.SnapshotLayout
	targets []copyTarget // the shards, then the state of syncs
	total   uint64       // records in all targets
	copied  time.Time
}

type copyTarget struct {
	stream string
	base   uint64 // the sequence before the first record
	last   uint64 // the sequence at which the stream ended before this copy
	digest recordDigest
}

// recordDigest is an order-dependent checksum of records.
type recordDigest struct {
	count uint64
	hash  *xxhash.Digest
}

func (d *recordDigest) add(subj, parts string, data []byte) {
	var sizes [24]byte
	for i, size := range [...]int{len(subj), len(parts), len(data)} {
		binary.LittleEndian.PutUint64(sizes[8*i:], uint64(size))
	}
	d.count++
	_, _ = d.hash.Write(sizes[:]) // writing to a hash cannot fail
	_, _ = d.hash.WriteString(subj)
	_, _ = d.hash.WriteString(parts)
	_, _ = d.hash.Write(data)
}

func newShardCopy(m *shardMigration, target *Installation) *shardCopy {
	c := &shardCopy{shardMigration: m, layout: target.Snapshots()}
	for _, stream := range stateStreams(target) {
		c.targets = append(c.targets, copyTarget{stream: stream, digest: recordDigest{hash: xxhash.New()}})
	}
	return c
}

// route returns where a message of the bucket goes, or nil if it is only a marker.
func (c *shardCopy) route(m *nats.Msg) (to *copyTarget, subj string) {
	key := strings.TrimPrefix(m.Subject, subject.Unsharded.ShardPrefix(0))
	first, name, _ := strings.Cut(key, ".")
	if key == fillKey || key == cleaningKey || name == scanMarker || m.Header.Get(headerOperation) != "" {
		return nil, ""
	}
	if rest, ok := strings.CutPrefix(key, unshardedSyncPrefix); ok {
		return &c.targets[len(c.targets)-1], subject.SyncStatePrefix + rest
	}
	p, err := strconv.ParseUint(first, 10, 16)
	if err != nil { // not Usher's, but not to be lost either
		p = 0
	}
	return &c.targets[c.layout.Shard(int(p))], c.layout.ShardPrefix(int(p)) + key
}

// copy stores the records that the shards lack, and computes the digest of all records.
func (c *shardCopy) copy(ctx context.Context) error {
	old := subject.Unsharded.Stream(0)
	source, err := c.client.StreamState(ctx, old)
	if err != nil {
		return err
	}
	if source.Messages == 0 {
		// Shards that have records are kept: an older node's --recreate leaves an empty bucket.
		c.targets = nil
		return nil
	}
	for i := range c.targets {
		t := &c.targets[i]
		state, err := c.client.StreamState(ctx, t.stream)
		if err != nil {
			return err
		}
		t.base, t.last = max(state.First, 1)-1, state.Last
	}
	if err := c.checkUnrecorded(ctx); err != nil {
		return err
	}
	ctx, fail := context.WithCancelCause(ctx)
	defer fail(nil)
	w := &copyWriter{via: c.client.Unlimited(copyTimeout), window: semaphore.NewWeighted(copyBytesMax), fail: fail}
	var read atomic.Uint64
	c.lease.report("copied", &read, source.Messages)
	err = c.client.ScanTo(ctx, old, source.Last, func(m *nats.Msg, _ jsclient.Metadata) error {
		read.Add(1)
		return c.copyRecord(ctx, w, m)
	})
	if err == nil {
		err = w.window.Acquire(ctx, copyBytesMax)
	}
	c.stored, c.copied = c.stored+w.stored.Load(), time.Now()
	switch {
	case ctx.Err() != nil:
		return context.Cause(ctx)
	case err == nil && read.Load() != source.Messages:
		return fmt.Errorf("read %d of the %d records in %s: %w", read.Load(), source.Messages, old, ErrRecordChanged)
	default:
		return err
	}
}

// checkUnrecorded fails if another node has recorded the layout. Otherwise no partition has changed the
// shards, so everything read from them so far was written by the migration.
func (c *shardCopy) checkUnrecorded(ctx context.Context) error {
	inst, err := c.Installation(ctx)
	if err == nil && inst.SnapshotShards > 0 {
		return ErrRecordChanged
	}
	return err
}

func (c *shardCopy) copyRecord(ctx context.Context, w *copyWriter, m *nats.Msg) error {
	t, subj := c.route(m)
	if t == nil {
		return nil
	}
	parts, previous := m.Header.Get(snapshotparts.Header), t.base+t.digest.count
	t.digest.add(subj, parts, m.Data)
	c.total++
	if previous < t.last {
		return nil
	}
	header := nats.Header{nats.ExpectedLastSeqHdr: {strconv.FormatUint(previous, 10)}}
	if parts != "" {
		header.Set(snapshotparts.Header, parts)
	}
	if err := w.write(ctx, &nats.Msg{Subject: subj, Header: header, Data: m.Data}); err != nil {
		return err
	}
	return c.reached("write")
}

// copyWriter publishes in order without waiting for each acknowledgement.
type copyWriter struct {
	via    *jsclient.Requester // unlimited, because a queue could reorder
	window *semaphore.Weighted
	fail   context.CancelCauseFunc
	stored atomic.Uint64
}

func (w *copyWriter) write(ctx context.Context, m *nats.Msg) error {
	size := min(max(int64(len(m.Data)), copyBytesMin), copyBytesMax)
	if err := w.window.Acquire(ctx, size); err != nil {
		return err
	}
	w.via.Send(m, func(response *nats.Msg, err error) {
		defer w.window.Release(size)
		switch r, err := jsclient.ReadAck(response, err); {
		case err != nil:
			w.fail(fmt.Errorf("copy a record: %w", err))
		case r.Refused():
			w.fail(fmt.Errorf("copy a record: %w", ErrRecordChanged))
		default:
			w.stored.Add(1)
		}
	})
	return nil
}

// verify reads every target back, and returns once the copy has had time to reach the disk.
func (c *shardCopy) verify(ctx context.Context) error {
	var read atomic.Uint64
	c.lease.report("verified", &read, c.total)
	differing := make([]uint64, len(c.targets)) // the sequence after the end of a target that differs
	group, reading := errgroup.WithContext(ctx)
	for i := range c.targets {
		group.Go(func() error {
			t, found := &c.targets[i], recordDigest{hash: xxhash.New()}
			state, err := c.client.StreamState(reading, t.stream)
			if err == nil {
				err = c.client.ScanTo(reading, t.stream, state.Last, func(m *nats.Msg, _ jsclient.Metadata) error {
					read.Add(1)
					found.add(m.Subject, m.Header.Get(snapshotparts.Header), m.Data)
					return nil
				})
			}
			if found.count != t.digest.count || found.hash.Sum64() != t.digest.hash.Sum64() {
				differing[i] = state.Last + 1
			}
			return err
		})
	}
	if err := group.Wait(); err != nil {
		return fmt.Errorf("verify the shards: %w", err)
	}
	if err := c.clear(ctx, differing); err != nil {
		return err
	}
	return retry.Sleep(ctx, time.Until(c.copied.Add(c.flushWait)))
}

// clear empties the targets that differ, so that the next attempt copies them again. Each
// purge ends at the sequence that was verified, so it removes nothing newer if it comes late.
func (c *shardCopy) clear(ctx context.Context, differing []uint64) error {
	var failure error
	for i, end := range differing {
		if end == 0 {
			continue
		}
		if err := c.checkUnrecorded(ctx); err != nil {
			return err
		}
		if _, err := c.client.Purge(ctx, c.targets[i].stream, "", end); err != nil {
			return err
		}
		failure = fmt.Errorf("verify %s: %w", c.targets[i].stream, errShardsDiffer)
	}
	if failure != nil && !c.repaired {
		c.repaired = true
		return fmt.Errorf("%w: %w", failure, ErrRecordChanged)
	}
	return failure
}
