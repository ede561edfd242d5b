package actors

import "sync/atomic"

// presence counts recently active users, by the minute of ingestion time of their last event. The partition
// actor writes it, and any goroutine may read it.
type presence struct {
	minutes [presenceMinutes + 1]struct{ minute, keys atomic.Int64 }
}

const (
	// presenceMinute is a minute in milliseconds. A user counts as present for presenceMinutes after an
	// event.
	presenceMinute  = 60_000
	presenceMinutes = 5
)

// move moves a user from one minute's count to another's. from is 0 for a new user.
func (p *presence) move(from, to int64) {
	if before := &p.minutes[from%int64(len(p.minutes))]; from > 0 && before.minute.Load() == from {
		before.keys.Add(-1)
	}
	now := &p.minutes[to%int64(len(p.minutes))]
	if now.minute.Load() != to {
		now.keys.Store(0)
		now.minute.Store(to)
	}
	now.keys.Add(1)
}

// clear resets the counts when a partition leaves the node.
func (p *presence) clear() {
	for i := range p.minutes {
		p.minutes[i].minute.Store(0)
	}
}

// count returns the number of users present at an instant, in Unix milliseconds.
func (p *presence) count(at int64) int {
	last, all := at/presenceMinute, int64(0)
	for i := range p.minutes {
		if m := &p.minutes[i]; m.minute.Load() > last-presenceMinutes && m.minute.Load() <= last {
			all += m.keys.Load()
		}
	}
	return int(max(0, all))
}
