package partition

import (
	"github.com/usher-audiences/usher/actors/internal/keyindex"
	"github.com/usher-audiences/usher/rules/membership"
)

// idleDeadlines holds the deadlines of keys without an entry.
//
// Equal deadlines are in about the order in which the keys' snapshots are stored. To replace a snapshot, NATS reads its
// whole file, and keeps that only until the next garbage collection. In the order of their names, a crowd's keys would
// need all files at once.
//
// The order costs no memory: the queue's value is the deadline, followed by rangeBits that number a range of snapshots.
type idleDeadlines struct{ queue keyindex.Queue }

const (
	rangeBits = 15
	rangeMask = 1<<rangeBits - 1
	// rangeSize snapshots in a row share a number. The numbers repeat, which only interleaves a few files.
	rangeSize = 1024
	// idleDeadlineMax is in the year 10889. A later deadline gets a needless tick then.
	idleDeadlineMax = membership.Never>>rangeBits - 1
)

// deadlineOf returns the deadline in a value of the queue.
func deadlineOf(value int64) int64 {
	if value == membership.Never {
		return value
	}
	return value >> rangeBits
}

// set gives a key a deadline. stored is any number that grows with the position of its snapshot in the shard.
func (d *idleDeadlines) set(key membership.UserKey, at int64, stored uint64) {
	d.queue.Set(string(key), min(at, idleDeadlineMax)<<rangeBits|int64(stored/rangeSize&rangeMask))
}

// get returns a key's deadline, or membership.Never.
func (d *idleDeadlines) get(key membership.UserKey) int64 {
	value, ok := d.queue.Get(string(key))
	if !ok {
		return membership.Never
	}
	return deadlineOf(value)
}

// remove returns the deadline that a key had, and whether it had one.
func (d *idleDeadlines) remove(key membership.UserKey) (int64, bool) {
	value, ok := d.queue.Delete(string(key))
	return deadlineOf(value), ok
}

func (d *idleDeadlines) len() int { return d.queue.Len() }

// first returns the earliest deadline, or membership.Never. firstKey returns its key.
func (d *idleDeadlines) first() int64                 { return deadlineOf(d.queue.MinValue()) }
func (d *idleDeadlines) firstKey() membership.UserKey { return membership.UserKey(d.queue.MinKey()) }

// next and nextKey are first and firstKey without the deadlines that are set aside.
func (d *idleDeadlines) next() int64                 { return deadlineOf(d.queue.NextValue()) }
func (d *idleDeadlines) nextKey() membership.UserKey { return membership.UserKey(d.queue.NextKey()) }

func (d *idleDeadlines) setAside(upTo int64) { d.queue.SetAside(upTo<<rangeBits | rangeMask) }

// until returns the keys whose deadline is at or before an instant, and reports whether there are no more than most.
func (d *idleDeadlines) until(until int64, most int) (keys []membership.UserKey, all bool) {
	var values []int64
	for d.first() <= until && len(keys) < most {
		key := d.firstKey()
		value, _ := d.queue.Delete(string(key))
		keys = append(keys, key)
		values = append(values, value)
	}
	all = d.first() > until
	for i, key := range keys {
		d.queue.Set(string(key), values[i])
	}
	return keys, all
}
