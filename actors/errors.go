package actors

import "errors"

// ErrUnavailable is returned while a key's partition is being taken over, restarted or drained. The query can
// be retried.
var ErrUnavailable = errors.New("the key's partition is temporarily unavailable")

// ErrNotDrained is returned when a node stopped before it had finished and saved all messages that it had
// read. No data is lost: the next owner replays them.
var ErrNotDrained = errors.New("drain timed out")

// ErrRunning is returned when a stopping node's partitions did not terminate in time.
var ErrRunning = errors.New("partitions did not stop")

// ErrElsewhere is returned when another node owns the key's partition. Send the query there.
var ErrElsewhere = errors.New("another node owns the key's partition")

// ErrFenced is returned when a node has lost its cluster membership, so that others take over its partitions.
// The process may rejoin as a new node.
var ErrFenced = errors.New("the node lost its cluster membership")

// ErrPartitionFailed is returned when a partition has exceeded Config.RestartsMax.
var ErrPartitionFailed = errors.New("partition failed")

// ErrAudience is returned when the active rule set has no such audience.
var ErrAudience = errors.New("no such audience")
