package sim

import (
	"maps"

	"github.com/usher-audiences/usher/actors/partition"
	"github.com/usher-audiences/usher/rules/membership"
)

// localCopy is an owner's local copy of the snapshots, as stale as rule 26 allows: it has the stream's
// records as of the owner's last scan, and the owner's own saves and reads since. It misses other owners'
// saves, purges and erasures. A key that it lacks is read from the bus.
type localCopy struct {
	records map[membership.UserKey]partition.SnapshotRead // nil until the first scan, and after a loss
	saved   map[membership.UserKey]partition.SnapshotRead // records at an earlier turn
	// outdated holds the keys whose records a rollback has replaced or removed. The index in memory still has
	// their latest sequences, so reading one reveals the damage.
	outdated map[membership.UserKey]bool
}

// viaCopy gives an owner's effect to the bus, through the local copy in two runs of three.
func (o *owner) viaCopy(e partition.Effect, done func(partition.Input)) {
	w, c := o.w, &o.local
	if w.cfg.Seed%3 == 2 {
		w.execute(o.p, e, done)
		return
	}
	c.damage(w)
	if r, isRead := e.(partition.ReadSnapshot); isRead {
		if c.outdated[r.Key] {
			w.faults["rolled-back record noticed"]++
			*c = localCopy{}
		}
		if in, copied := c.records[r.Key]; copied {
			w.bus.ReadSnapshot(o.p, r, func(stored partition.SnapshotRead) {
				if stored.Revision != in.Revision {
					w.faults["stale snapshot read from the local copy"]++
				}
			})
			done(in)
			return
		}
	}
	if _, isScan := e.(partition.ScanSnapshots); isScan {
		c.records, c.outdated = make(map[membership.UserKey]partition.SnapshotRead), nil
	}
	w.execute(o.p, e, func(in partition.Input) {
		switch in := in.(type) {
		case partition.SnapshotsScanned:
			for _, h := range in.Heads {
				w.bus.ReadSnapshot(o.p, partition.ReadSnapshot{Key: h.Key}, c.put)
			}
		case partition.SnapshotRead:
			c.put(in)
		case partition.SnapshotSaved:
			if save, ok := e.(partition.SaveSnapshot); ok && in.Outcome == partition.Stored {
				c.put(partition.SnapshotRead{Key: in.Key, Data: save.Data, Revision: in.Revision})
			}
		case partition.Erased:
			delete(c.records, in.Key)
		}
		done(in)
	})
}

func (c *localCopy) put(in partition.SnapshotRead) {
	if c.records != nil && in.Data != nil {
		c.records[in.Key] = in
		delete(c.outdated, in.Key)
	}
}

// onSending makes the read after a refused or doubtful save go to the bus.
func (c *localCopy) onSending(e partition.Effect) {
	if save, ok := e.(partition.SaveSnapshot); ok {
		delete(c.records, save.Key)
	}
}

// damage sometimes loses the copy or its later records, or rolls it back. The next scan refills a copy that was
// rolled back, because the stream no longer has its token; the tests of package bus check that.
func (c *localCopy) damage(w *world) {
	switch {
	case len(c.records) == 0:
	case w.turn%211 == 0:
		w.faults["local copy lost"]++
		c.records = nil
	case w.turn%211 == 1:
		w.faults["local copy truncated"]++
		var last uint64
		for _, in := range c.records { // the order does not matter
			last = max(last, in.Revision)
		}
		maps.DeleteFunc(c.records, func(_ membership.UserKey, in partition.SnapshotRead) bool { return in.Revision+10 > last })
	case w.turn%53 == 2 && c.saved == nil:
		c.saved = maps.Clone(c.records)
	case w.turn%53 == 3 && c.saved != nil:
		w.faults["local copy rolled back"]++
		c.rollBack()
	}
}

func (c *localCopy) rollBack() {
	if c.outdated == nil {
		c.outdated = make(map[membership.UserKey]bool)
	}
	for key, in := range c.records { // the order does not matter
		if c.saved[key].Revision != in.Revision {
			c.outdated[key] = true
			if old, ok := c.saved[key]; ok {
				c.records[key] = old
			}
		}
	}
	c.saved = nil
}
