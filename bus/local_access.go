package bus

import (
	"context"
	"math"
	"time"

	"github.com/usher-audiences/usher/actors/partition"
	"github.com/usher-audiences/usher/bus/internal/jsclient"
	"github.com/usher-audiences/usher/bus/internal/recordfile"
	"github.com/usher-audiences/usher/rules/membership"
)

// An owner begins with a scan, and each scan first lets the copy catch up. So a read returns a snapshot at
// least as new as the stream's at the owner's last scan, and as any that the owner has saved or read since.
// That is all that an owner needs: another owner's later saves reflect only messages that it steps too.

// fileFor returns the file that may serve a key, or nil.
func (c *localCopy) fileFor(p int, key membership.UserKey) *recordfile.File {
	if c == nil {
		return nil
	}
	pc := c.partitions[p]
	pc.shard.mu.Lock()
	defer pc.shard.mu.Unlock()
	if !pc.serving || pc.bypass[key] || !pc.file.Has(string(key)) {
		return nil
	}
	return pc.file
}

// put stores a record in the open file, and returns the key's sequence there. Of a withheld snapshot it
// stores only the sequence, unless that would leave an older version current.
func (pc *localPartition) put(r recordfile.Record) uint64 {
	if withholds(pc.list, r) && !pc.file.Has(r.Key) {
		r = recordfile.Record{Kind: recordfile.Withheld, Seq: r.Seq}
	}
	return pc.file.Put(r)
}

// learn takes a key's record as the stream has just confirmed it, and reports whether the file has it now.
// Nil data means that there is none, or that it is unknown or in parts: reads then go to NATS.
func (pc *localPartition) learn(key membership.UserKey, data []byte, seq uint64) bool {
	if data == nil || pc.file == nil {
		return false
	}
	if pc.put(recordfile.Record{Kind: recordfile.Whole, Seq: seq, Key: string(key), Data: data}) != seq {
		pc.bypass[key] = true
		return false
	}
	delete(pc.bypass, key)
	return true
}

// read takes the result of a read from NATS.
func (c *localCopy) read(p int, subj string, in partition.SnapshotRead) {
	if c == nil {
		return
	}
	_, inParts := c.bus.inParts.Load(subj)
	pc := c.partitions[p]
	pc.shard.mu.Lock()
	defer pc.shard.mu.Unlock()
	switch {
	case inParts, in.Data == nil && pc.file != nil && pc.file.Has(string(in.Key)):
		pc.bypass[in.Key] = true
	case in.Data == nil:
		delete(pc.bypass, in.Key)
	default:
		pc.learn(in.Key, in.Data, in.Revision)
	}
}

// saving returns a callback for a save, which updates the copy and then calls done. Data is nil for a snapshot
// in parts.
func (c *localCopy) saving(p int, key membership.UserKey, data []byte, done func(partition.Outcome, uint64)) func(partition.Outcome, uint64) {
	if c == nil {
		return done
	}
	pc := c.partitions[p]
	s := pc.shard
	before := s.highest.Load()
	return func(outcome partition.Outcome, seq uint64) {
		s.mu.Lock()
		if outcome == partition.Stored {
			s.acknowledged(seq, before)
		}
		if outcome != partition.Stored || data == nil {
			pc.bypass[key] = true
		} else if pc.learn(key, data, seq) {
			s.noteOwn(seq)
		}
		s.mu.Unlock()
		done(outcome, seq)
	}
}

// purged stops the reads of a key whose snapshot has been purged.
func (c *localCopy) purged(p int, key membership.UserKey) {
	if c == nil {
		return
	}
	pc := c.partitions[p]
	pc.shard.mu.Lock()
	defer pc.shard.mu.Unlock()
	pc.bypass[key] = true
}

// erase removes purged keys from the disk. Usually their tombstones have already done that.
func (c *localCopy) erase(ctx context.Context, p int, batch []*pendingErasure) error {
	if c == nil {
		return nil
	}
	pc := c.partitions[p]
	if err := pc.checkErasures(ctx); err != nil {
		return err
	}
	pc.shard.mu.Lock()
	defer pc.shard.mu.Unlock()
	for _, e := range batch {
		if _, listed := pc.list.Find(e.Key, math.MaxUint64); !listed || pc.file == nil || pc.file.Has(string(e.Key)) {
			pc.discard()
		}
		delete(pc.bypass, e.Key)
	}
	return nil
}

// beginScan makes a partition's copy catch up. A new owner does not read it until then.
func (c *localCopy) beginScan(p int, newOwner bool) {
	if c == nil {
		return
	}
	pc := c.partitions[p]
	pc.shard.mu.Lock()
	defer pc.shard.mu.Unlock()
	pc.scans++
	pc.current = false
	pc.wantedAt = time.Now()
	pc.serving = pc.serving && !newOwner
}

// farBehind reports whether a copy is known to lack many of the records up to a sequence, as it does during a sweep.
func (c *localCopy) farBehind(p int, last uint64) bool {
	if c == nil {
		return false
	}
	s := c.partitions[p].shard
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.end > 0 && last > s.end+followLag
}

// caughtUp returns a partition's file once it has every save that was acknowledged before beginScan. It
// returns nil if the copy cannot be used.
func (c *localCopy) caughtUp(ctx context.Context, p int) *recordfile.File {
	if c == nil {
		return nil
	}
	c.noteWanted() // the shard's other partitions share the read
	pc := c.partitions[p]
	if err := pc.shard.catchUp(ctx, pc); err != nil && ctx.Err() == nil {
		c.bus.log.Debug("scanning without the local copy", "partition", p, "err", err)
	}
	pc.shard.mu.Lock()
	defer pc.shard.mu.Unlock()
	if !pc.current {
		return nil
	}
	return pc.file
}

// eachCopied visits the main record of each snapshot in a partition's file. It reads withheld ones from NATS,
// because an owner finishes an erasure when it meets the key. The data is valid only during the visit.
func (b *Bus) eachCopied(p int, file *recordfile.File, visit func(key membership.UserKey, data []byte)) error {
	layout := b.inst.Snapshots()
	return file.Each(func(r recordfile.Record) error {
		if r.Kind != recordfile.Withheld {
			visit(membership.UserKey(r.Key), r.Data)
			return b.ctx.Err()
		}
		m, err := b.client.Records.Get(b.ctx, layout.Stream(p), jsclient.Query{Seq: r.Seq})
		if m != nil {
			key, _ := layout.Key(m.Subject) // it had one when it was withheld
			visit(membership.UserKey(key), m.Data)
		}
		return err
	})
}

// HasLocalCopy reports whether scans normally read a local copy of the snapshots.
func (b *Bus) HasLocalCopy() bool { return b.local != nil }
