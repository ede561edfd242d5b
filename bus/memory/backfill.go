package memory

import (
	"maps"

	"github.com/usher-audiences/usher/actors/partition"
	"github.com/usher-audiences/usher/rules/membership"
)

// backfillName identifies a record of a stored backfill.
type backfillName struct {
	p        int
	revision uint64
	name     string
}

// ReadBackfill returns a record of a stored backfill.
func (b *Bus) ReadBackfill(p int, r partition.ReadBackfill, done func(partition.BackfillResponse)) {
	done(partition.BackfillResponse{ID: r.ID, Data: b.stored.backfills[backfillName{p, r.Revision, r.Name}]})
}

// SaveBackfill stores records of a backfill.
func (b *Bus) SaveBackfill(p int, s partition.SaveBackfill, done func(partition.BackfillResponse)) {
	for _, r := range s.Records {
		if name := (backfillName{p, s.Revision, r.Name}); r.Replaces(b.stored.backfills[name]) {
			b.stored.backfills[name] = r.Data
		}
	}
	done(partition.BackfillResponse{ID: s.ID})
}

func (b *Bus) eraseBackfills(p int, e partition.Erase) {
	erased := func(key membership.UserKey, seq uint64) bool { return key == e.Key && seq <= e.Before.Seq }
	for name, data := range b.stored.backfills { // the records are independent, so the order does not matter
		if name.p == p {
			b.stored.backfills[name], _ = partition.BackfillRecord{Name: name.name, Data: data}.Without(erased)
		}
	}
}

func (b *Bus) purgeBackfills(p int, upTo uint64) {
	maps.DeleteFunc(b.stored.backfills, func(name backfillName, _ []byte) bool { return name.p == p && name.revision <= upTo })
}
