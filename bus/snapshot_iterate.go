package bus

import (
	"cmp"
	"context"
	"fmt"
	"time"

	"github.com/nats-io/nats.go"

	"github.com/usher-audiences/usher/actors/partition"
	"github.com/usher-audiences/usher/bus/internal/jsclient"
	"github.com/usher-audiences/usher/bus/subject"
	"github.com/usher-audiences/usher/internal/wire/address"
	"github.com/usher-audiences/usher/rules/membership"
)

// SnapshotEnds is where each shard of the snapshots ended at one time.
type SnapshotEnds struct {
	layout subject.SnapshotLayout
	last   []uint64     // sequences, by shard
	erased *BlockedKeys // whose earlier snapshots are not visited
}

// CountSnapshots returns about how many snapshots are stored, and where they end.
func (c *Conn) CountSnapshots(ctx context.Context) (count uint64, ends SnapshotEnds, err error) {
	inst, err := c.Installation(ctx)
	if err != nil {
		return 0, ends, err
	}
	ends.layout, ends.erased = inst.Snapshots(), c.BlockedKeys()
	if err := ends.erased.Refresh(ctx); err != nil {
		return 0, ends, err
	}
	for _, stream := range ends.layout.Streams() {
		state, err := c.StreamState(ctx, stream)
		if err != nil {
			return 0, ends, err
		}
		count, ends.last = count+state.Messages, append(ends.last, state.Last)
	}
	return count, ends, nil
}

// EachSnapshot visits the snapshots of users and entities up to the ends, shard by shard in the order in which they
// are stored, so that the server reads its files sequentially. A key is visited at most once, and
// not if its snapshot is replaced first or is older than its erasure. Of a snapshot in parts, data is only the main record.
func (c *Conn) EachSnapshot(ctx context.Context, ends SnapshotEnds, visit func(key membership.UserKey, data []byte) error) error {
	for shard, last := range ends.last {
		r := shardReader{conn: c, layout: ends.layout, erased: ends.erased, shard: shard, visit: visit}
		if err := r.read(ctx, last); err != nil {
			return err
		}
	}
	return nil
}

// shardReader visits the snapshots of one shard.
type shardReader struct {
	conn   *Conn
	layout subject.SnapshotLayout
	erased *BlockedKeys
	shard  int
	visit  func(key membership.UserKey, data []byte) error
	follow bool   // read beyond the end, until it has caught up
	seen   uint64 // the sequence read last
}

// read continues up to the sequence last.
func (r *shardReader) read(ctx context.Context, last uint64) error {
	// With a filter, the server would first count all subjects.
	s := jsclient.Scan{Stream: r.layout.Stream(r.shard), After: r.seen, End: last, Beyond: r.follow}
	s.Resume = func(err error, stalls int) error {
		if ctx.Err() != nil || stalls == stallsMax {
			return fmt.Errorf("read the snapshots: %w", err)
		}
		return nil
	}
	return r.conn.client.Scan(ctx, &s, func(m *nats.Msg, meta jsclient.Metadata) error {
		r.seen = meta.Seq
		name, ok := r.layout.Key(m.Subject)
		key := membership.UserKey(name)
		if !ok || len(m.Data) == 0 || address.IsKey(key) {
			return nil
		}
		if _, erased := r.erased.listOf(key).Covers(key, m.Data); erased {
			return nil
		}
		return r.visit(key, m.Data)
	})
}

// followRounds is how often the shards are read again after the first pass. An identity merge
// changes two shards, so they should be left at nearly the same time.
const followRounds = 2

// FollowSnapshots is [Conn.EachSnapshot], but goes on until it has caught up with the saves made
// meanwhile. So it misses no key, and the last visit of a key has its latest snapshot.
func (c *Conn) FollowSnapshots(ctx context.Context, ends SnapshotEnds, visit func(key membership.UserKey, data []byte) error) error {
	readers := make([]shardReader, len(ends.last))
	for shard, last := range ends.last {
		readers[shard] = shardReader{conn: c, layout: ends.layout, erased: ends.erased, shard: shard, visit: visit, follow: true}
		if err := readers[shard].read(ctx, last); err != nil {
			return err
		}
	}
	for range followRounds {
		for shard := range readers {
			state, err := c.StreamState(ctx, ends.layout.Stream(shard))
			if err == nil && state.Last > readers[shard].seen {
				err = readers[shard].read(ctx, state.Last)
			}
			if err != nil {
				return err
			}
		}
	}
	return nil
}

// SavedUntil returns an instant, at most now, before which every message in the logs is
// reflected in the stored snapshots.
func (c *Conn) SavedUntil(ctx context.Context, now time.Time) (time.Time, error) {
	partitions, err := c.Partitions(ctx)
	if err != nil {
		return time.Time{}, err
	}
	for p := range partitions {
		unsaved, err := c.firstUnsaved(ctx, p)
		if err != nil {
			return time.Time{}, fmt.Errorf("read the checkpoint of partition %d: %w", p, err)
		}
		if unsaved != nil && unsaved.Time.Before(now) {
			now = unsaved.Time
		}
	}
	return now, nil
}

// firstUnsaved returns the message after a partition's checkpoint, or nil if there is none.
func (c *Conn) firstUnsaved(ctx context.Context, p int) (*jsclient.Message, error) {
	stored, err := c.Checkpoint(ctx, p)
	if err != nil {
		return nil, err
	}
	saved := cmp.Or(stored, &partition.Checkpoint{}).Seq
	return c.client.Get(ctx, subject.LogStream(p), jsclient.Query{Seq: saved + 1, Next: ">"})
}
