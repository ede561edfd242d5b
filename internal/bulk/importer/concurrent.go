package importer

import (
	"context"

	"github.com/usher-audiences/usher/bus"
	"github.com/usher-audiences/usher/bus/subject"
	"github.com/usher-audiences/usher/rules"
)

// concurrentMax is how many live events are compared with the source at a time.
const concurrentMax = 1_000_000

// concurrentCopies counts the source's events that arrived live after readLog, with the same
// messageId and another time. Neither the import nor a node could recognize such a copy if it
// came before its user was sent.
func (b *Batch) concurrentCopies(ctx context.Context, conn *bus.Conn) (copies int, err error) {
	live := map[uint64]int64{} // event times, by the hash of name and messageId
	compare := func() error {
		n, err := b.countCopies(live)
		copies += n
		clear(live)
		return err
	}
	add := b.liveEvents(func(ev *rules.Event, _ string, _ int64) error {
		if ev.MessageID != "" && b.usages[eventName{ev.Call, ev.Name}] != nil {
			live[hash(0, ev.Name, ev.MessageID)] = ev.Timestamp
		}
		if len(live) < concurrentMax {
			return nil
		}
		return compare()
	})
	for p, last := range b.logEnds {
		state, err := conn.StreamState(ctx, subject.LogStream(p))
		if err != nil {
			return 0, err
		}
		if err := conn.CopyAfter(ctx, subject.LogStream(p), last, state.Last, func(m bus.Stored) error { return b.logged(m, add) }); err != nil {
			return 0, err
		}
	}
	err = compare()
	return copies, err
}

// countCopies removes the live events that the source has with another time, and counts them.
func (b *Batch) countCopies(live map[uint64]int64) (copies int, err error) {
	for _, s := range []*spool{&b.users, &b.anonymous} {
		for bucket := 0; bucket < buckets && len(live) > 0; bucket++ {
			records, err := s.load(bucket)
			if err != nil {
				return 0, err
			}
			for i := range records {
				r := &records[i]
				id := hash(0, r.name, r.messageID)
				if at, found := live[id]; found && r.ingested == 0 && at != r.at && r.at < b.usages[eventName{r.call, r.name}].before {
					delete(live, id)
					copies++
				}
			}
		}
	}
	return copies, nil
}
