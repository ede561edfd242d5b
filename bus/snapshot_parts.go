package bus

import (
	"errors"
	"slices"

	"github.com/nats-io/nats.go"

	"github.com/usher-audiences/usher/actors/partition"
	"github.com/usher-audiences/usher/bus/internal/jsclient"
	"github.com/usher-audiences/usher/internal/wire/snapshotparts"
)

// A very active user's snapshot may exceed the message size. Its main record then holds the beginning, which
// includes everything that a scan needs, and names the parts that hold the rest. Parts are stored first and
// under a new id, so the previous snapshot stays complete until the main record is replaced. They are purged
// once no record names them.

// snapshotHeadersMax is the space reserved in a message for its headers.
const snapshotHeadersMax = 1024

// errPartGone says that a record was replaced while it was read.
var errPartGone = errors.New("the snapshot was replaced while it was read")

// saveInParts stores the parts, and then the main record. The id names the parts, and must be new.
func (b *Bus) saveInParts(p int, subj, id string, s *partition.SaveSnapshot, size int, done func(partition.Outcome, uint64)) {
	parts := slices.Collect(slices.Chunk(s.Data[size:], size))
	m := jsclient.Expecting(subj, s.Data[:size], s.Revision)
	named := snapshotparts.Parts{ID: id, Count: len(parts)}
	m.Header.Set(snapshotparts.Header, named.String())
	b.inParts.Store(subj, nil)
	first := s.Revision + 1 // the first new part's sequence; without any, the old parts precede the old record
	var next func(i int)
	next = func(i int) {
		if i == len(parts) {
			b.store(b.client.Parts, m, func(outcome partition.Outcome, seq uint64) {
				if outcome == partition.Stored {
					b.purgeParts(p, subj, first)
				}
				done(outcome, seq)
			})
			return
		}
		part := &nats.Msg{Subject: named.Subject(subj, i), Data: parts[i]}
		b.store(b.client.Parts, part, func(outcome partition.Outcome, seq uint64) {
			if outcome != partition.Stored {
				done(partition.Doubt, 0)
				return
			}
			if i == 0 {
				first = seq
			}
			next(i + 1)
		})
	}
	next(0)
}

// saveWhole stores a record without parts, and purges the previous record's parts.
func (b *Bus) saveWhole(p int, subj string, s *partition.SaveSnapshot, done func(partition.Outcome, uint64)) {
	w := jsclient.NewPooledWrite(subj, s.Revision)
	w.Msg.Data = s.Data
	b.storePooled(b.client.Snapshots, w, func(outcome partition.Outcome, seq uint64) {
		if outcome == partition.Stored {
			if _, had := b.inParts.LoadAndDelete(subj); had {
				b.purgeParts(p, subj, seq)
			}
		}
		done(outcome, seq)
	})
}

// purgeParts removes a key's parts below a sequence. After a failure, the next purge or the key's erasure
// removes them.
func (b *Bus) purgeParts(p int, subj string, below uint64) {
	b.start(func() {
		if _, err := b.client.Purge(b.ctx, b.inst.Snapshots().Stream(p), subj+".>", below); err != nil && b.ctx.Err() == nil {
			b.log.Warn("could not delete the parts of a replaced snapshot", "subject", subj, "err", err)
		}
	})
}

// appendParts appends a record's parts, if any, to its data. If a part is missing although the record is
// current, the data stays truncated and will not decode.
func (b *Bus) appendParts(stream, subj string, h nats.Header, data []byte, seq uint64, done func([]byte, error)) {
	parts := snapshotparts.Of(h)
	if parts.Count == 0 {
		done(slices.Clip(data), nil)
		return
	}
	b.inParts.Store(subj, nil)
	read := func(part string, done func([]byte, error)) { b.readPart(stream, part, done) }
	parts.JoinAsync(subj, data, read, func(data []byte, whole bool, err error) {
		if whole || err != nil {
			done(data, err)
			return
		}
		b.client.API.GetAsync(stream, jsclient.Query{Last: subj}, func(now *jsclient.Message, err error) {
			if err == nil && (now == nil || now.Seq != seq) {
				err = errPartGone
			}
			done(data, err)
		})
	})
}

// readPart reads a part, or nil if it is gone. Parts are immutable, so any replica that has it will do; a
// read from the leader costs many times as much.
func (b *Bus) readPart(stream, subj string, done func([]byte, error)) {
	b.client.Parts.GetDirectAsync(stream, subj, func(m *nats.Msg, err error) {
		switch {
		case m != nil:
			done(m.Data, nil)
			return
		case err != nil || !b.clustered.Load():
			done(nil, err)
			return
		}
		b.client.Parts.GetAsync(stream, jsclient.Query{Last: subj}, func(m *jsclient.Message, err error) {
			if m == nil {
				done(nil, err)
				return
			}
			done(m.Data, err)
		})
	})
}
