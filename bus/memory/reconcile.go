package memory

import (
	"maps"
	"slices"

	"github.com/usher-audiences/usher/actors/partition"
	"github.com/usher-audiences/usher/bus/subject"
)

// CompareRegisters reports the keys of p whose snapshots and membership records disagree, in batches sorted
// by key.
func (b *Bus) CompareRegisters(p int, c partition.CompareRegisters, each func(partition.RegistersCompared)) {
	comparison := partition.NewComparison()
	for _, t := range b.stored.transitions {
		token, err := subject.Encode(string(t.Key))
		if err == nil && subject.Partition(token, len(b.stored.logs)) == p {
			key := registerOf(&t.Transition)
			comparison.Register(key, b.last(key).Kind)
		}
	}
	for _, key := range slices.Sorted(maps.Keys(b.stored.snapshots[p])) {
		comparison.Snapshot(key, b.stored.snapshots[p][key].data)
	}
	for batch := range slices.Chunk(comparison.Found(), scanBatch) {
		each(partition.RegistersCompared{Scan: c.Scan, Found: batch})
	}
	each(partition.RegistersCompared{Scan: c.Scan, Done: true})
}
