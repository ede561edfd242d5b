package memory

import (
	"slices"

	"github.com/usher-audiences/usher/actors/partition"
)

var _ partition.ErasureBus = (*Bus)(nil)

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
