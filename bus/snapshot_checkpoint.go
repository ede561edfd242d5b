package bus

import (
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strconv"

	"github.com/usher-audiences/usher/actors/partition"
	"github.com/usher-audiences/usher/bus/internal/jsclient"
	"github.com/usher-audiences/usher/bus/subject"
	"github.com/usher-audiences/usher/rules/membership"
)

// checkpointFormat is stored in every checkpoint. Readers refuse unknown formats.
const checkpointFormat = 1

// checkpointRecord is the stored form of a checkpoint.
type checkpointRecord struct {
	Format     int               `json:"format"`
	Seq        uint64            `json:"seq"`
	Time       int64             `json:"time"`
	LogTime    int64             `json:"logTime"`
	Revision   uint64            `json:"revision"`
	Evaluation int               `json:"evaluation"`
	Uncompared bool              `json:"uncompared,omitempty"`
	Transition *transitionRecord `json:"transition,omitempty"`
	Losses     uint64            `json:"losses,omitempty"`
	Erasing    []erasingRecord   `json:"erasing,omitempty"`
	Taken      map[int]string    `json:"taken,omitempty"`  // position, by sender
	Nobody     map[uint64]int64  `json:"nobody,omitempty"` // ingestion time, by hash
	Dropped    uint64            `json:"dropped,omitempty"`
	Beyond     partition.Served  `json:"beyond,omitzero"`

	Sessions partition.LongSessions `json:"sessions,omitzero"`
}

type erasingRecord struct {
	Key    membership.UserKey `json:"key"`
	Before string             `json:"before"`
}

type transitionRecord struct {
	Sequence uint64                 `json:"seq"`
	Audience membership.AudienceKey `json:"audience"`
	Key      membership.UserKey     `json:"key"`
	Shadow   bool                   `json:"shadow,omitempty"`
	Position string                 `json:"position"`
}

func encodeCheckpoint(c *partition.Checkpoint) ([]byte, error) {
	r := checkpointRecord{Format: checkpointFormat, Seq: c.Seq, Time: c.Time, LogTime: c.LogTime, Revision: c.Revision, Evaluation: c.Evaluation, Uncompared: c.Uncompared, Losses: c.Losses, Dropped: c.Dropped}
	r.Beyond = c.Beyond
	r.Sessions = c.Sessions
	if t := c.Transition; t.Sequence != 0 {
		r.Transition = &transitionRecord{
			Sequence: t.Sequence, Audience: t.Register.Audience, Key: t.Register.Key, Shadow: t.Register.Shadow,
			Position: t.Position.String(),
		}
	}
	for _, e := range c.Erasing {
		r.Erasing = append(r.Erasing, erasingRecord{e.Key, e.Before.String()})
	}
	r.Nobody = make(map[uint64]int64)
	for _, n := range c.Nobody {
		r.Nobody[n.Hash] = n.At
	}
	r.Taken = make(map[int]string)
	for _, t := range c.Taken {
		r.Taken[t.Sender] = t.Position.String()
	}
	return json.Marshal(r)
}

func decodeCheckpoint(data []byte) (*partition.Checkpoint, error) {
	var r checkpointRecord
	if err := json.Unmarshal(data, &r); err != nil {
		return nil, fmt.Errorf("checkpoint: %w", err)
	}
	if r.Format != checkpointFormat {
		return nil, fmt.Errorf("checkpoint has format %d, expected %d: it was written by another version of usher", r.Format, checkpointFormat)
	}
	c := &partition.Checkpoint{Seq: r.Seq, Time: r.Time, LogTime: r.LogTime, Revision: r.Revision, Evaluation: r.Evaluation, Uncompared: r.Uncompared, Losses: r.Losses, Dropped: r.Dropped}
	c.Beyond = r.Beyond
	c.Sessions = r.Sessions
	if t := r.Transition; t != nil {
		pos, err := membership.ParsePosition(t.Position)
		if err != nil {
			return nil, fmt.Errorf("checkpoint: %w", err)
		}
		c.Transition = partition.StoredTransition{
			Sequence: t.Sequence, Position: pos,
			Register: partition.RegisterKey{Audience: t.Audience, Key: t.Key, Shadow: t.Shadow},
		}
	}
	for _, e := range r.Erasing {
		before, err := membership.ParsePosition(e.Before)
		if err != nil {
			return nil, fmt.Errorf("checkpoint: %w", err)
		}
		c.Erasing = append(c.Erasing, partition.Erase{Key: e.Key, Before: before})
	}
	for _, sender := range slices.Sorted(maps.Keys(r.Taken)) {
		position, err := membership.ParsePosition(r.Taken[sender])
		if err != nil {
			return nil, fmt.Errorf("checkpoint: %w", err)
		}
		c.Taken = append(c.Taken, partition.Taken{Sender: sender, Position: position})
	}
	for _, hash := range slices.Sorted(maps.Keys(r.Nobody)) {
		c.Nobody = append(c.Nobody, partition.Nobody{Hash: hash, At: r.Nobody[hash]})
	}
	return c, nil
}

// ReadCheckpoint reads p's checkpoint, never from a replica that may lag.
func (b *Bus) ReadCheckpoint(p int, done func(partition.CheckpointRead)) {
	b.retryAsync("read a checkpoint", func(end func(error)) {
		b.loadCheckpoint(p, func(c *partition.Checkpoint, _ uint64, err error) {
			end(err)
			if err != nil || b.ctx.Err() != nil {
				return
			}
			done(partition.CheckpointRead{Checkpoint: c})
		})
	})
}

func checkpointSubject(p int) string {
	return bucketSubject(subject.BucketCheckpoints, strconv.Itoa(p))
}

func (b *Bus) loadCheckpoint(p int, done func(c *partition.Checkpoint, revision uint64, err error)) {
	b.readRecord(bucketStream(subject.BucketCheckpoints), checkpointSubject(p), func(data []byte, seq uint64, err error) {
		if err != nil || data == nil {
			done(nil, seq, err)
			return
		}
		c, err := decodeCheckpoint(data)
		done(c, seq, err)
	})
}

// SaveCheckpoint replaces p's checkpoint unless the stored one is later.
func (b *Bus) SaveCheckpoint(p int, s partition.SaveCheckpoint, done func(partition.CheckpointSaved)) {
	data, err := encodeCheckpoint(&s.Checkpoint)
	if err != nil {
		b.log.Error("a checkpoint cannot be encoded", "partition", p, "err", err)
		done(partition.CheckpointSaved{Outcome: partition.Doubt})
		return
	}
	b.loadCheckpoint(p, func(stored *partition.Checkpoint, revision uint64, err error) {
		switch {
		case b.ctx.Err() != nil:
		case err != nil:
			b.logRetry(1, err, "save a checkpoint", "partition", p)
			b.reportDoubt(func() { done(partition.CheckpointSaved{Outcome: partition.Doubt}) })
		case stored != nil && stored.Later(s.Checkpoint):
			done(partition.CheckpointSaved{Outcome: partition.Refused})
		default:
			b.store(b.client.Appends, jsclient.Expecting(checkpointSubject(p), data, revision), func(outcome partition.Outcome, _ uint64) {
				if outcome == partition.Refused { // another owner saved first: compare again
					b.SaveCheckpoint(p, s, done)
					return
				}
				if outcome == partition.Stored && (stored == nil || stored.Revision < s.Checkpoint.Revision) {
					b.start(func() { b.purgeBackfills(b.ctx, p, s.Checkpoint.Revision) })
				}
				done(partition.CheckpointSaved{Outcome: outcome})
			})
		}
	})
}

// Checkpoint reads a partition's stored checkpoint, nil if there is none.
func (c *Conn) Checkpoint(ctx context.Context, p int) (*partition.Checkpoint, error) {
	m, err := c.client.Get(ctx, bucketStream(subject.BucketCheckpoints), jsclient.Query{Last: checkpointSubject(p)})
	if err != nil || m == nil || len(m.Data) == 0 { // a deletion marker is empty
		return nil, err
	}
	return decodeCheckpoint(m.Data)
}
