package export

import (
	"cmp"
	"context"
	"errors"
	"hash/maphash"
	"slices"
	"time"

	"github.com/usher-audiences/usher/actors/partition"
	"github.com/usher-audiences/usher/actors/session"
	"github.com/usher-audiences/usher/bus/subject"
	"github.com/usher-audiences/usher/cluster/node"
	"github.com/usher-audiences/usher/rules"
	"github.com/usher-audiences/usher/rules/membership"
)

// snapshotsPerQuery is roughly how many snapshots can be scanned for the cost of asking an
// owner for one user. A smaller share of the users is exported without a scan.
const snapshotsPerQuery = 100

// writeSnapshots writes the members whose stored snapshots are current, and returns their keys.
func (e *Export) writeSnapshots(ctx context.Context, w *writer) (*keySet, error) {
	written := newKeySet()
	if len(e.request.Traits) == 0 {
		return written, nil
	}
	unsaved, err := e.unsaved(ctx)
	if err != nil {
		return nil, err
	}
	count, last, err := e.conn.CountSnapshots(ctx)
	if err != nil || uint64(e.first.Count) <= count/snapshotsPerQuery {
		return written, err
	}
	written.hashes = make([]keyHash, 0, e.first.Count)
	err = e.conn.EachSnapshot(ctx, last, func(key membership.UserKey, data []byte) error {
		r, ok := e.decode(key, data)
		token, err := subject.Encode(string(key))
		if !ok || err != nil || unsaved[subject.Partition(token, len(unsaved))].Contains(key) {
			return nil //nolint:nilerr // the owner is asked for a member that is skipped here
		}
		written.add(key)
		return w.write(&r)
	})
	if err != nil {
		return nil, err
	}
	if !written.sort() { // a lagging replica still had a replaced snapshot
		return nil, errors.New("a NATS server is catching up and returned outdated data: retry the export")
	}
	return written, nil
}

// unsaved returns, by partition, the users whose snapshots are out of date.
func (e *Export) unsaved(ctx context.Context) ([]*partition.Unsaved, error) {
	partitions, err := e.conn.Partitions(ctx)
	if err != nil {
		return nil, err
	}
	unsaved := make([]*partition.Unsaved, partitions)
	for p := range unsaved {
		if unsaved[p], err = node.Unsaved(ctx, e.conn.NATS(), p); err != nil {
			return nil, err
		}
	}
	return unsaved, nil
}

// decode returns a member's row. It reports false for other users, and for a snapshot that
// it cannot read: the owner is then asked for that member.
func (e *Export) decode(key membership.UserKey, data []byte) (row, bool) {
	s, err := partition.DecodeSnapshot(data)
	if err != nil || s.Evaluation != rules.EvaluationVersion {
		return row{}, false
	}
	i := slices.IndexFunc(s.Registers, func(r partition.Register) bool {
		return r.Audience == e.request.Audience && r.Kind == membership.Entered && !r.Shadow
	})
	if i < 0 {
		return row{}, false
	}
	traits, err := session.DecodeTraits(s.State)
	return row{key, time.UnixMilli(s.Registers[i].Position.At), traits}, err == nil
}

// keySet holds keys as 128-bit hashes. Add them all, sort, and then look them up.
type keySet struct {
	seeds  [2]maphash.Seed
	hashes []keyHash
}

type keyHash [2]uint64

func compareHashes(a, b keyHash) int { return cmp.Or(cmp.Compare(a[0], b[0]), cmp.Compare(a[1], b[1])) }

func newKeySet() *keySet {
	return &keySet{seeds: [2]maphash.Seed{maphash.MakeSeed(), maphash.MakeSeed()}}
}

func (s *keySet) hash(key membership.UserKey) keyHash {
	return keyHash{maphash.String(s.seeds[0], string(key)), maphash.String(s.seeds[1], string(key))}
}

func (s *keySet) add(key membership.UserKey) { s.hashes = append(s.hashes, s.hash(key)) }

// sort reports whether each key was added only once.
func (s *keySet) sort() bool {
	added := len(s.hashes)
	slices.SortFunc(s.hashes, compareHashes)
	s.hashes = slices.Compact(s.hashes)
	return len(s.hashes) == added
}

func (s *keySet) contains(key membership.UserKey) bool {
	_, found := slices.BinarySearchFunc(s.hashes, s.hash(key), compareHashes)
	return found
}
