package memory

import (
	"maps"
	"slices"

	"github.com/usher-audiences/usher/actors/partition"
	"github.com/usher-audiences/usher/rules/audience"
	"github.com/usher-audiences/usher/rules/membership"
)

// scanBatch is the number of heads per batch.
const scanBatch = 16

// ReadSnapshot returns a key's stored snapshot.
func (b *Bus) ReadSnapshot(p int, r partition.ReadSnapshot, done func(partition.SnapshotRead)) {
	stored := b.stored.snapshots[p][r.Key]
	done(partition.SnapshotRead{Key: r.Key, Data: slices.Clone(stored.data), Revision: stored.revision})
}

// SaveSnapshot replaces the stored snapshot if its revision is the expected
// one.
func (b *Bus) SaveSnapshot(p int, s partition.SaveSnapshot, done func(partition.SnapshotSaved)) {
	response := partition.SnapshotSaved{Key: s.Key, Outcome: partition.Refused}
	if b.stored.snapshots[p][s.Key].revision == s.Revision {
		b.put(p, s.Key, s.Data)
		response.Outcome, response.Revision = partition.Stored, b.stored.revisions
	}
	done(response)
}

func (b *Bus) put(p int, key membership.UserKey, data []byte) {
	b.stored.revisions++
	b.stored.snapshots[p][key] = record{data: slices.Clone(data), revision: b.stored.revisions}
}

// Damage replaces the key's snapshot with invalid data.
func (b *Bus) Damage(p int, key membership.UserKey) { b.put(p, key, []byte("damaged")) }

// Renew rewrites all of p's snapshots, which changes only their revisions.
func (b *Bus) Renew(p int) {
	for _, key := range slices.Sorted(maps.Keys(b.stored.snapshots[p])) {
		b.put(p, key, b.stored.snapshots[p][key].data)
	}
}

// ForgetKeys deletes the snapshots of p's expired users ([partition.Forgettable]), and returns their number.
func (b *Bus) ForgetKeys(p int, silent audience.Millis) int {
	c, before := b.stored.checkpoints[p], len(b.stored.snapshots[p])
	maps.DeleteFunc(b.stored.snapshots[p], func(_ membership.UserKey, r record) bool {
		return c != nil && partition.Forgettable(r.data, c, silent)
	})
	return before - len(b.stored.snapshots[p])
}

// ScanSnapshots reports the heads of p's snapshots, in batches sorted by key.
func (b *Bus) ScanSnapshots(p int, s partition.ScanSnapshots, each func(partition.SnapshotsScanned)) {
	var heads []partition.SnapshotHead
	for _, key := range slices.Sorted(maps.Keys(b.stored.snapshots[p])) {
		h, err := partition.DecodeSnapshotHead(b.stored.snapshots[p][key].data)
		h.Key, h.Unusable = key, err != nil
		if s.Records && err == nil {
			h.Record = b.stored.snapshots[p][key].data
		}
		heads = append(heads, h)
	}
	for batch := range slices.Chunk(heads, scanBatch) {
		each(partition.SnapshotsScanned{Scan: s.Scan, Heads: batch})
	}
	each(partition.SnapshotsScanned{Scan: s.Scan, Done: true, All: true})
}
