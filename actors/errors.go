package actors

import "errors"

// ErrUnavailable is returned when a key's partition is not served at the
// moment: it is being taken over, restarted or drained. The question may be
// asked again.
var ErrUnavailable = errors.New("the key's partition is temporarily unavailable")

// ErrNotDrained is returned when a node was stopped before everything it had
// read was done and saved. Nothing is lost by it: the next owner replays.
var ErrNotDrained = errors.New("drain timed out")

// ErrRunning is returned when partitions of a node that was stopped did not end.
var ErrRunning = errors.New("partitions did not stop")

// ErrElsewhere is returned when another member owns the key's partition. That
// one is to be asked.
var ErrElsewhere = errors.New("another node owns the key's partition")

// ErrFenced is returned when a node lost its membership, and others take over
// its partitions. The process may come back as a new member.
var ErrFenced = errors.New("the node lost its cluster membership")

// ErrPartitionFailed is returned when a partition failed more often than it
// may be restarted.
var ErrPartitionFailed = errors.New("partition failed")

// ErrAudience is returned when an audience does not exist in the rule set in
// force.
var ErrAudience = errors.New("no such audience")
