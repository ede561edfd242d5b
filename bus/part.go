package bus

import (
	"errors"
	"slices"
	"strconv"
	"strings"

	"github.com/nats-io/nats.go"

	"github.com/usher-audiences/usher/actors/partition"
)

// A snapshot may be larger than a message: one user may have done a lot that
// many conditions count. Its record then holds the beginning, with all that a
// scan wants to know, and names the parts that hold the rest. They are stored
// before it, under names of their own, so that the record before is whole until
// this one takes its place, and go when they are named no more.

// headerParts is the id of a record's parts, and how many there are.
const headerParts = "Usher-Parts"

// snapshotHeadersMax is kept free in a message for its headers.
const snapshotHeadersMax = 1024

// errPartGone says that a record was replaced while it was read.
var errPartGone = errors.New("the snapshot was replaced while it was read")

// saveInParts stores what does not fit into the record, and then the record.
// The id names the parts, and must be new.
func (b *Bus) saveInParts(p int, subj, id string, s *partition.SaveSnapshot, size int, done func(partition.Outcome, uint64)) {
	parts := slices.Collect(slices.Chunk(s.Data[size:], size))
	m := expecting(subj, s.Data[:size], s.Revision)
	m.Header.Set(headerParts, id+" "+strconv.Itoa(len(parts)))
	b.inParts.Store(subj, nil)
	first := s.Revision + 1 // of the new parts; without any, the old ones lie before the old record
	var next func(i int)
	next = func(i int) {
		if i == len(parts) {
			b.store(&b.gates.parts, m, func(outcome partition.Outcome, seq uint64) {
				if outcome == partition.Stored {
					b.purgeParts(p, subj, first)
				}
				done(outcome, seq)
			})
			return
		}
		part := &nats.Msg{Subject: partSubject(subj, id, i), Data: parts[i]}
		b.store(&b.gates.parts, part, func(outcome partition.Outcome, seq uint64) {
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

func partSubject(subj, id string, i int) string { return subj + "." + id + "." + strconv.Itoa(i) }

// saveWhole stores a record without parts. Those of the one before go.
func (b *Bus) saveWhole(p int, subj string, s *partition.SaveSnapshot, done func(partition.Outcome, uint64)) {
	w := newWrite(subj, s.Revision)
	w.msg.Data = s.Data
	b.storePooled(&b.gates.snapshots, w, func(outcome partition.Outcome, seq uint64) {
		if outcome == partition.Stored {
			if _, had := b.inParts.LoadAndDelete(subj); had {
				b.purgeParts(p, subj, seq)
			}
		}
		done(outcome, seq)
	})
}

// purgeParts removes a key's parts below a sequence. What is left over when it
// fails goes with the next, or when the key is erased.
func (b *Bus) purgeParts(p int, subj string, below uint64) {
	b.start(func() {
		if _, err := b.purge(b.ctx, b.inst.Snapshots().Stream(p), subj+".>", below); err != nil && b.ctx.Err() == nil {
			b.log.Warn("could not delete the parts of a replaced snapshot", "subject", subj, "err", err)
		}
	})
}

// gather adds a record's parts to its data, if it has any. One that is missing
// though the record still stands leaves the data cut off, which nobody can use.
func (b *Bus) gather(stream, subj string, h nats.Header, data []byte, seq uint64, done func([]byte, error)) {
	id, count, _ := strings.Cut(h.Get(headerParts), " ")
	parts, _ := strconv.Atoi(count) // 0 if there are none
	if parts > 0 {
		b.inParts.Store(subj, nil)
	}
	data = slices.Clip(data)
	var next func(i int)
	next = func(i int) {
		if i == parts {
			done(data, nil)
			return
		}
		b.readPart(stream, partSubject(subj, id, i), func(part []byte, err error) {
			switch {
			case err != nil:
				done(nil, err)
			case part != nil:
				data = append(data, part...)
				next(i + 1)
			default:
				b.getMessage(stream, getQuery{Last: subj}, func(now *storedMessage, err error) {
					if err == nil && (now == nil || now.Seq != seq) {
						err = errPartGone
					}
					done(data, err)
				})
			}
		})
	}
	next(0)
}

// readPart reads a part, nil if it is gone. It never changes, so that any
// replica which has it will do: the leader's way costs many times as much.
func (b *Bus) readPart(stream, subj string, done func([]byte, error)) {
	b.getDirect(&b.gates.parts, stream, subj, func(m *nats.Msg, err error) {
		switch {
		case m != nil:
			done(m.Data, nil)
			return
		case err != nil || !b.clustered.Load():
			done(nil, err)
			return
		}
		b.getThrough(&b.gates.parts, stream, getQuery{Last: subj}, func(m *storedMessage, err error) {
			if m == nil {
				done(nil, err)
				return
			}
			done(m.Data, err)
		})
	})
}
