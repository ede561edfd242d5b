package actors

import (
	"encoding/binary"
	"errors"
	"math"
	"slices"

	"github.com/usher-audiences/usher/actors/partition"
	"github.com/usher-audiences/usher/actors/session"
)

// trail records the log positions of a user's latest messages, so that past instants can be explained
// although the log has no index by key. It never affects a membership.
type trail struct {
	since  uint64 // the trail has all of the user's messages from this sequence on
	last   uint64 // the latest; 0 if there is none
	count  int
	deltas []byte // uvarints: the first sequence, then each one's distance from the previous
	known  []Known
}

// Known is a user's saved state at a position of their trail. An explanation of a later instant starts from
// it, instead of replaying the user's whole history.
type Known struct {
	Seq        uint64 // the state reflects the log up to this sequence
	At         int64  // ingestion time of the last applied input
	Revision   uint64 // of the rules
	Evaluation int    // the evaluation version that computed and encoded the state
	State      []byte // as [session.Session.Encode] writes it
}

const (
	// trailMax bounds a trail's positions, which take two or three bytes each. Beyond it the oldest trailCut
	// are dropped.
	trailMax = 1024
	trailCut = trailMax / 4
	// savedStatesMax bounds a trail's saved states. One is saved every trailCut messages, so at least the last
	// trailCut messages can be explained. A state larger than savedStateSizeMax is not saved.
	savedStatesMax    = 3
	savedStateSizeMax = 32 << 10
)

func (t *trail) add(seq uint64) {
	if seq <= t.last || seq < t.since {
		return // a replayed message
	}
	if t.count == trailMax {
		all := t.all()
		kept := trail{since: all[trailCut-1] + 1, known: t.known}
		for _, seq := range all[trailCut:] {
			kept.add(seq)
		}
		*t = kept
	}
	t.deltas = binary.AppendUvarint(t.deltas, seq-t.last)
	t.last, t.count = seq, t.count+1
}

// due reports whether the state should be saved before the message at seq.
func (t *trail) due(seq uint64) bool {
	return seq > t.last && (t.count == trailMax-trailCut || t.count == trailMax)
}

// saveState saves a state that reflects all messages before seq, and holds from the instant at. It returns
// scratch for reuse.
func (t *trail) saveState(s *session.Session, at int64, seq uint64, scratch []byte) []byte {
	scratch = s.Encode(scratch[:0])
	if len(scratch) > savedStateSizeMax {
		return scratch
	}
	if len(t.known) == savedStatesMax {
		t.known = slices.Delete(t.known, 0, 1)
	}
	t.known = append(t.known, Known{Seq: seq - 1, At: at, Revision: s.Rules().Revision(), Evaluation: s.Rules().Evaluation(), State: slices.Clone(scratch)})
	return scratch
}

// all returns the sequences, the latest last.
func (t *trail) all() []uint64 {
	all, last := make([]uint64, 0, t.count), uint64(0)
	for rest := t.deltas; len(rest) > 0; {
		delta, n := binary.Uvarint(rest)
		last, rest = last+delta, rest[n:]
		all = append(all, last)
	}
	return all
}

// encode encodes the trail for storage beside the user's snapshot. The saved states follow a delta of 0,
// which cannot otherwise occur. A build that predates them fails to decode it, and starts a new trail.
func (t *trail) encode() []byte {
	size := binary.MaxVarintLen64 + len(t.deltas)
	for i := range t.known {
		size += 5*binary.MaxVarintLen64 + len(t.known[i].State)
	}
	out := append(binary.AppendUvarint(make([]byte, 0, size), t.since), t.deltas...)
	for i := range t.known {
		k := &t.known[i]
		if i == 0 {
			out = append(out, 0)
		}
		for _, n := range [...]uint64{k.Seq, uint64(k.At), k.Revision, uint64(k.Evaluation), uint64(len(k.State))} {
			out = binary.AppendUvarint(out, n)
		}
		out = append(out, k.State...)
	}
	return out
}

var errTrail = errors.New("a trail cannot be decoded")

func decodeTrail(data []byte) (trail, error) {
	since, n := binary.Uvarint(data)
	if n <= 0 {
		return trail{}, errTrail
	}
	t := trail{since: since}
	deltas := data[n:]
	for rest := deltas; len(rest) > 0; {
		delta, n := binary.Uvarint(rest)
		if n == 1 && delta == 0 && t.count > 0 {
			deltas = deltas[:len(deltas)-len(rest)]
			t.known = decodeKnown(rest[1:])
			if t.known == nil {
				return trail{}, errTrail
			}
			break
		}
		if n <= 0 || delta == 0 || t.count == trailMax {
			return trail{}, errTrail
		}
		t.last += delta
		t.count++
		rest = rest[n:]
	}
	t.deltas = slices.Clone(deltas)
	return t, nil
}

// Trail decodes the trail stored beside a user's snapshot, and returns the log sequences of their latest
// messages, oldest first. It returns nil if the data is malformed.
func Trail(stored []byte) []uint64 {
	t, err := decodeTrail(stored)
	if err != nil {
		return nil
	}
	return t.all()
}

// TrailSince returns the sequence from which a stored trail has all of its user's messages. It is 0 if the trail has
// their first.
func TrailSince(stored []byte) uint64 {
	t, err := decodeTrail(stored)
	if err != nil {
		return math.MaxUint64
	}
	return t.since
}

// decodeKnown decodes a trail's saved states. It returns nil if the data is malformed.
func decodeKnown(rest []byte) []Known {
	var all []Known
	for len(rest) > 0 {
		var head [5]uint64
		for i := range head {
			var n int
			head[i], n = binary.Uvarint(rest)
			if n <= 0 {
				return nil
			}
			rest = rest[n:]
		}
		size := head[4]
		if size > uint64(len(rest)) || len(all) == savedStatesMax {
			return nil
		}
		all = append(all, Known{head[0], int64(head[1]), head[2], int(head[3]), slices.Clone(rest[:size])})
		rest = rest[size:]
	}
	return all
}

// trailOf returns the trail for an activation. If the snapshot has no readable trail, as one from an older
// build, the trail starts after its last applied input.
func trailOf(e partition.Activate, s *session.Session) trail {
	if e.State == nil {
		return trail{}
	}
	t, err := decodeTrail(e.Trail)
	if err != nil {
		_, seq := s.Applied()
		return trail{since: seq + 1}
	}
	return t
}
