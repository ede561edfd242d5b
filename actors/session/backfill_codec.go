package session

import (
	"fmt"
	"slices"

	"github.com/usher-audiences/usher/rules"
	"github.com/usher-audiences/usher/rules/membership"
)

// Pack encodes the states of some keys, and drops them. found says which keys may have a backfill if they get no
// further message.
func (r *Replay) Pack(keys []membership.UserKey) (states [][]byte, found []bool) {
	states, found = make([][]byte, len(keys)), make([]bool, len(keys))
	w := rules.NewSnapshotWriter(nil)
	var scratch []byte
	for i, key := range keys {
		k, from := r.keyOf(key), len(w.Bytes())
		w.Int(k.userIDAt)
		w.Int(k.rank)
		w.Bool(k.claimed)
		w.Bool(k.reranked)
		for _, s := range k.sessions {
			w.Bool(s != nil)
			if s != nil {
				scratch = s.Encode(scratch[:0])
				w.Binary(scratch)
				w.Int(s.next)
			}
		}
		for _, t := range k.pending {
			w.Uint(t.Change)
			w.Binary(r.plan.Set.AppendTransfer(nil, t))
		}
		states[i] = slices.Clip(w.Bytes()[from:])
		found[i] = !r.omits(k) && slices.ContainsFunc(k.sessions, func(s *Session) bool { return s != nil && s.state.Known() })
		r.Drop(key)
	}
	return states, found
}

// Unpack restores a key from the result of [Replay.Pack], which may be another replay's of the same change. After
// an error the key starts empty.
func (r *Replay) Unpack(key membership.UserKey, state []byte) error {
	k, err := r.decodeKey(key, state)
	if err == nil {
		r.keys[key] = k
	}
	return err
}

// OfPacked is [Replay.Of] for a key that [Replay.Pack] has reported as found. It retains nothing.
func (r *Replay) OfPacked(key membership.UserKey, state []byte) (*rules.Backfill, error) {
	k, err := r.decodeKey(key, state)
	if err != nil {
		return nil, err
	}
	return r.finish(k), nil
}

func (r *Replay) decodeKey(key membership.UserKey, state []byte) (*backfillKey, error) {
	in := rules.NewSnapshotReader(state)
	k := &backfillKey{key: key, userIDAt: in.Int(), rank: in.Int(), claimed: in.Bool(), reranked: in.Bool(), sessions: make([]*Session, len(r.plan.Spans))}
	for span := range k.sessions {
		if !in.Bool() {
			continue
		}
		s := r.begin(k, span)
		if _, err := s.read(rules.NewSnapshotReader(in.Binary())); err != nil {
			in.Fail("%v", err)
		}
		r.plan.Begin(&s.state)
		s.next = in.Int()
	}
	for in.More() {
		change := in.Uint()
		t, err := r.plan.Set.DecodeRecorded(in.Binary(), change, 0)
		if err != nil {
			in.Fail("%v", err)
		}
		k.pending = append(k.pending, t)
	}
	if err := in.Err(); err != nil {
		return nil, fmt.Errorf("the stored backfill of revision %d: %w", r.Revision(), err)
	}
	return k, nil
}
