package memory

import (
	"slices"

	"github.com/usher-audiences/usher/actors/partition"
	"github.com/usher-audiences/usher/rules"
)

var _ partition.StagedErasureBus = (*Bus)(nil)

// ReadErasures returns p's erasure list. Its secret is fixed.
func (b *Bus) ReadErasures(p int, done func(partition.ErasuresRead)) {
	done(partition.ErasuresRead{Secrets: [][]byte{[]byte("memory")}, Tombstones: slices.Clone(b.tombstones[p])})
}

// StoreTombstones adds to p's erasure list.
func (b *Bus) StoreTombstones(p int, s partition.StoreTombstones, done func(partition.TombstonesStored)) {
	b.tombstones[p] = append(b.tombstones[p], s.Tombstones...)
	done(partition.TombstonesStored{Seq: s.Seq})
}

// DeleteDropped deletes the messages of p's log that its erasure list drops.
func (b *Bus) DeleteDropped(p int, d partition.DeleteDropped, done func(partition.DroppedDeleted)) {
	b.ReadErasures(p, func(in partition.ErasuresRead) {
		list, l := partition.NewErasureList(in.Secrets, in.Tombstones), &b.stored.logs[p]
		l.messages = slices.DeleteFunc(slices.Clone(l.messages), func(m partition.Message) bool {
			return d.From <= m.Seq && m.Seq < d.Below && list.Drops(&m)
		})
	})
	done(partition.DroppedDeleted{Below: d.Below})
}

// Erase removes a key's data before a position from the log, the membership records and the snapshots.
func (b *Bus) Erase(p int, e partition.Erase, done func(partition.Erased)) {
	found := b.eraseLog(p, e)
	b.EraseState(p, partition.EraseState{Erase: e}, func(in partition.Erased) {
		done(partition.Erased{Key: e.Key, Found: found || in.Found})
	})
}

// EraseLog is the part of [Bus.Erase] that [Bus.EraseState] leaves.
func (b *Bus) EraseLog(p int, all partition.EraseLog, done func(partition.LogErased)) {
	var in partition.LogErased
	for _, e := range all.Erasures {
		if b.eraseLog(p, e) {
			in.Found = append(in.Found, e.Key)
		}
	}
	done(in)
}

func (b *Bus) eraseLog(p int, e partition.Erase) bool {
	found := slices.ContainsFunc(b.stored.logs[p].messages, func(m partition.Message) bool {
		key, err := rules.KeyOf(m.Payload, m.Encoding)
		named := err == nil && key == e.Key
		return m.Seq < e.Before.Seq && belongs(&m, e.Key) && (m.Kind == partition.TransferMessage || named)
	})
	b.stored.logs[p].erase(e.Key, e.Before.Seq)
	b.eraseBackfills(p, e)
	return found
}

// EraseState is the part of [Bus.Erase] that removes the membership records and the snapshot.
func (b *Bus) EraseState(p int, e partition.EraseState, done func(partition.Erased)) {
	kept := b.stored.transitions[:0:0]
	for _, t := range b.stored.transitions {
		if t.Key != e.Key || t.Position.Compare(e.Before) >= 0 {
			kept = append(kept, t)
		}
	}
	found := len(kept) < len(b.stored.transitions)
	b.stored.transitions = kept
	b.index()
	if r, stored := b.stored.snapshots[p][e.Key]; stored && e.Takes(r.data) {
		delete(b.stored.snapshots[p], e.Key)
		found = true
	}
	done(partition.Erased{Key: e.Key, Found: found})
}
