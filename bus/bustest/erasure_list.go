package bustest

import (
	"slices"

	"github.com/usher-audiences/usher/actors/partition"
	"github.com/usher-audiences/usher/rules/membership"
)

// erasureListIsStored checks that tombstones are read back in their partition, and that exactly the dropped
// messages of a range are deleted. A bus without erasure lists passes.
func erasureListIsStored(t *tester) {
	bus, ok := t.Bus.(partition.ErasureBus)
	if !ok {
		return
	}
	read := func(p int) partition.ErasuresRead {
		return await(t, "the erasure list", func(done func(partition.ErasuresRead)) { bus.ReadErasures(p, done) })
	}
	const old, recent = `{"userId":"ada","event":"E","timestamp":"2020-01-01T00:00:00Z"}`, `{"userId":"ada","event":"E"}`
	const other = `{"userId":"bob","event":"E","timestamp":"2020-01-01T00:00:00Z"}`
	for _, payload := range []string{old, old, other, recent} {
		t.event(0, payload)
	}
	t.Produce(0, partition.TraitsMessage, membership.JSON, []byte(`{"userId":"ada","traits":{}}`))
	t.event(0, old)
	all := t.read(0, partition.Read{Reading: 1}).wait(6)

	hash := partition.NewErasureList(read(0).Secrets, nil).Hashes("ada")[0]
	stored := []partition.Tombstone{{Hash: hash, Seq: all[1].Seq, Time: 1_700_000_000_000, LogTime: 1_700_000_000_000}}
	await(t, "the tombstones", func(done func(partition.TombstonesStored)) {
		bus.StoreTombstones(0, partition.StoreTombstones{Tombstones: stored}, done)
	})
	if got, apart := read(0).Tombstones, read(1).Tombstones; !slices.Equal(got, stored) || len(apart) > 0 {
		t.Errorf("got %v and %v in another partition, want %v and none", got, apart, stored)
	}
	await(t, "the deletion", func(done func(partition.DroppedDeleted)) {
		bus.DeleteDropped(0, partition.DeleteDropped{From: all[0].Seq, Below: all[5].Seq}, done)
	})
	t.wantPayloads(t.read(0, partition.Read{Reading: 2}).wait(4), old, other, recent, old)
}
