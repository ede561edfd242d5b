package actors

import (
	"encoding/binary"
	"errors"
	"slices"

	"github.com/usher-audiences/usher/actors/partition"
	"github.com/usher-audiences/usher/actors/session"
)

// trail is where a key's latest messages lie in its partition's log, for people who look
// back: the log has no index of keys. Nothing is decided by it.
type trail struct {
	since uint64 // all of the key's messages from this sequence on are in it
	last  uint64 // the latest; 0 if there is none
	count int
	steps []byte // uvarints: the first sequence, then how far each lies behind the one before
	known []Known
}

// Known is what was known of a key at a place on its trail: who asks about a later instant
// begins with it, and need not read all that the key ever did.
type Known struct {
	Seq        uint64 // all messages of the log up to this one are in it
	At         int64  // log time of the last of them that changed it
	Revision   uint64 // of the rules
	Evaluation int    // by which it was decided, and encoded
	State      []byte // as [session.Session.Encode] writes it
}

const (
	// trailMax bounds the messages of a trail, of two or three bytes each. Beyond it the
	// oldest quarter goes.
	trailMax = 1024
	trailCut = trailMax / 4
	// knownMax bounds how often a trail remembers what was known: each time that many go,
	// so that it is there for the instants of the last trailCut messages at least. What is
	// very much is not remembered.
	knownMax     = 3
	knownSizeMax = 32 << 10
)

func (t *trail) add(seq uint64) {
	if seq <= t.last || seq < t.since {
		return // it is read again
	}
	if t.count == trailMax {
		all := t.all()
		kept := trail{since: all[trailCut-1] + 1, known: t.known}
		for _, seq := range all[trailCut:] {
			kept.add(seq)
		}
		*t = kept
	}
	t.steps = binary.AppendUvarint(t.steps, seq-t.last)
	t.last, t.count = seq, t.count+1
}

// due tells whether it is to be remembered what is known before a message.
func (t *trail) due(seq uint64) bool {
	return seq > t.last && (t.count == trailMax-trailCut || t.count == trailMax)
}

// remember keeps what is known of a session that has had all messages before seq.
func (t *trail) remember(s *session.Session, seq uint64, scratch []byte) []byte {
	scratch = s.Encode(scratch[:0])
	if len(scratch) > knownSizeMax {
		return scratch
	}
	at, _ := s.Applied()
	if len(t.known) == knownMax {
		t.known = slices.Delete(t.known, 0, 1)
	}
	t.known = append(t.known, Known{Seq: seq - 1, At: at, Revision: s.Rules().Revision(), Evaluation: s.Rules().Evaluation(), State: slices.Clone(scratch)})
	return scratch
}

// all returns the sequences, the latest last.
func (t *trail) all() []uint64 {
	all, last := make([]uint64, 0, t.count), uint64(0)
	for rest := t.steps; len(rest) > 0; {
		step, n := binary.Uvarint(rest)
		last, rest = last+step, rest[n:]
		all = append(all, last)
	}
	return all
}

// encode writes a trail to be stored beside the key's session: what was known follows
// behind a step of 0, which there is not. A build that does not know of it has no trail.
func (t *trail) encode() []byte {
	size := binary.MaxVarintLen64 + len(t.steps)
	for i := range t.known {
		size += 5*binary.MaxVarintLen64 + len(t.known[i].State)
	}
	out := append(binary.AppendUvarint(make([]byte, 0, size), t.since), t.steps...)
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
	steps := data[n:]
	for rest := steps; len(rest) > 0; {
		step, n := binary.Uvarint(rest)
		if n == 1 && step == 0 && t.count > 0 {
			steps = steps[:len(steps)-len(rest)]
			if t.known = decodeKnown(rest[1:]); t.known == nil {
				return trail{}, errTrail
			}
			break
		}
		if n <= 0 || step == 0 || t.count == trailMax {
			return trail{}, errTrail
		}
		t.last, t.count, rest = t.last+step, t.count+1, rest[n:]
	}
	t.steps = slices.Clone(steps)
	return t, nil
}

// Trail reads where the latest messages of a key lie in its partition's log, from what is
// stored beside its session: the latest last, none if that cannot be read.
func Trail(stored []byte) []uint64 {
	t, err := decodeTrail(stored)
	if err != nil {
		return nil
	}
	return t.all()
}

// decodeKnown returns nil for what cannot be read.
func decodeKnown(rest []byte) []Known {
	var all []Known
	for len(rest) > 0 {
		var head [5]uint64
		for i := range head {
			var n int
			if head[i], n = binary.Uvarint(rest); n <= 0 {
				return nil
			}
			rest = rest[n:]
		}
		size := head[4]
		if size > uint64(len(rest)) || len(all) == knownMax {
			return nil
		}
		all = append(all, Known{head[0], int64(head[1]), head[2], int(head[3]), slices.Clone(rest[:size])})
		rest = rest[size:]
	}
	return all
}

// trailOf is the trail with which a session begins. One that was stored without, by a
// build that knows of none, has what follows.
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
