package subject

import "strconv"

// Streams. Each partition's log is one more: see LogStream.
const (
	StreamTransitions = "TRANSITIONS"
	StreamRejected    = "REJECTED"
	StreamParked      = "PARKED" // dead-lettered transitions
	StreamStrays      = "STRAYS" // messages published with an unencoded key, until a node rejects them
)

// Key-value buckets.
const (
	BucketInstallation = "usher_installation" // the installation's settings
	BucketDefinitions  = "usher_definitions"  // audience definitions and their manifest
	BucketSnapshots    = "usher_snapshots"    // user state, in an unsharded installation
	BucketCheckpoints  = "usher_checkpoints"  // each partition's progress
	BucketKeys         = "usher_keys"         // write keys, by their hash
	BucketMembers      = "usher_members"      // the nodes of the cluster
	BucketPartitions   = "usher_partitions"   // each partition's owner
)

const logStreamPrefix = "LOG_"

// LogStream is the name of the stream that holds a partition's log.
func LogStream(partition int) string { return logStreamPrefix + strconv.Itoa(partition) }
