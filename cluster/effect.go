package cluster

import "time"

// effect is an action that the coordinator requests and the loop carries out.
type effect interface{ effect() }

type (
	// take, handOver, drop and fence are calls of the Holder.
	take     struct{ partition int }
	handOver struct {
		partition int
		turn      uint64 // passed back to onReleased
	}
	drop  struct{ partition int }
	fence struct{ cause error }

	// heartbeat stores this node's record if it is still at the expected revision.
	beat struct {
		peer     Peer
		expected uint64
		sent     time.Duration
	}
	// readSelf reads this node's record from the stream's leader.
	readSelf struct{}
	// evict deletes a node's record if it is still at the given revision.
	evict struct {
		name, id string
		revision uint64
	}
	// rewatch restarts the watches, which have gone stale.
	rewatch struct{}

	// claim stores a partition's owner record if it is still at the expected revision. The loop sets Since,
	// because the coordinator has no clock.
	claim struct {
		partition int
		record    Ownership
		expected  uint64
	}
	// readRecord reads a partition's owner record from the stream's leader.
	readRecord struct{ partition int }

	// retired reports that this node runs no partitions and will take none.
	retired struct{}
)

func (take) effect()       {}
func (handOver) effect()   {}
func (drop) effect()       {}
func (fence) effect()      {}
func (beat) effect()       {}
func (readSelf) effect()   {}
func (evict) effect()      {}
func (rewatch) effect()    {}
func (claim) effect()      {}
func (readRecord) effect() {}
func (retired) effect()    {}
