package cluster

import (
	"context"
	"time"
)

// Alone is the [Source] of a single-node cluster, whose node owns every partition from the start.
type Alone struct{}

func (Alone) lease() time.Duration { return 0 }

func (Alone) join(_ context.Context, self Peer, l *loop) (store, error) {
	l.post(func(d *decision, now time.Duration) {
		d.roster.list(now, []entry{{name: self.Name, peer: &self, revision: 1}}, 1)
		records := make([]record, len(d.parts))
		for p := range records {
			records[p] = record{p, Ownership{Owner: self.Name, ID: self.ID, Epoch: 1, Since: self.Started, Cause: First}, 1}
		}
		d.list(now, records, 1)
	})
	return memory{l}, nil
}

// memoryStore is the store of a single-node cluster. Every write succeeds, and nothing is persisted.
type memory struct{ loop *loop }

func (m memory) claim(c claim) {
	m.loop.post(func(d *decision, now time.Duration) { d.claimed(now, c, c.expected+1) })
}

// The remaining methods are needed only with a lease, or after a conflict.
func (memory) beat(beat)          {}
func (memory) readSelf()          {}
func (memory) evict(evict)        {}
func (memory) readRecord(int)     {}
func (memory) rewatch()           {}
func (memory) connected() bool    { return true }
func (memory) leave(uint64) error { return nil }
