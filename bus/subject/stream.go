package subject

import (
	"strconv"
	"strings"
)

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
	BucketPartitions   = "usher_partitions"   // each partition's owner, and the record of gaps
)

const logStreamPrefix = "LOG_"

// LogStream is the name of the stream that holds a partition's log.
func LogStream(partition int) string { return logStreamPrefix + strconv.Itoa(partition) }

// Headers of stored messages.
const (
	// HeaderPosition is a transition's position, as <at>-<seq>-<order>: at in
	// Unix milliseconds, the sequence of the log message that caused it or 0
	// for a deadline, and the order within that evaluation.
	HeaderPosition = "Usher-Position"
	// HeaderReason is the code of the reason for which a message was rejected.
	HeaderReason = "Usher-Reason"
	// HeaderDetail explains a rejection in human-readable form.
	HeaderDetail = "Usher-Detail"
	// HeaderTraceParent and HeaderTraceState are the W3C Trace Context headers of traced events and
	// transitions.
	HeaderTraceParent = "traceparent"
	HeaderTraceState  = "tracestate"
)

// StreamSyncState holds the state of stored syncs, on subjects that begin with SyncStatePrefix.
const (
	StreamSyncState = "SYNC_STATE"
	SyncStatePrefix = "usher.syncstate."
)

const (
	shardStreamPrefix = "SNAPSHOTS_"
	shardPrefix       = "usher.snapshots."
	unshardedStream   = "KV_" + BucketSnapshots
	unshardedPrefix   = "$KV." + BucketSnapshots + "."
)

// SnapshotLayout names the streams and subjects of an installation's snapshots. Its value is
// the number of shards, and partition p is in shard p modulo that number. A user's record is on
//
//	usher.snapshots.<shard>.<p>.<key>
//
// with the key as [BucketKey] encodes it. The parts of a large record add two more tokens.
type SnapshotLayout int

// Unsharded is the layout before evaluation 16: every record is in [BucketSnapshots], under
// the key <p>.<key>. It counts as the single shard 0.
const Unsharded SnapshotLayout = 0

// Shard returns the shard of a partition. Shard s holds partition s, so a shard's number can
// stand in for a partition.
func (l SnapshotLayout) Shard(partition int) int { return partition % max(int(l), 1) }

// Stream returns the stream that holds a partition's snapshots.
func (l SnapshotLayout) Stream(partition int) string {
	if l == Unsharded {
		return unshardedStream
	}
	return shardStreamPrefix + strconv.Itoa(l.Shard(partition))
}

// Streams returns the stream of each shard.
func (l SnapshotLayout) Streams() []string {
	names := make([]string, max(l, 1))
	for shard := range names {
		names[shard] = l.Stream(shard)
	}
	return names
}

// ShardPrefix begins every subject in a partition's stream, and ends with a dot.
func (l SnapshotLayout) ShardPrefix(partition int) string {
	if l == Unsharded {
		return unshardedPrefix
	}
	return shardPrefix + strconv.Itoa(l.Shard(partition)) + "."
}

// Prefix begins the subjects of a partition's snapshots, and ends with a dot.
func (l SnapshotLayout) Prefix(partition int) string {
	return l.ShardPrefix(partition) + strconv.Itoa(partition) + "."
}

// Key returns the user whose record is on a subject of the layout's streams. It reports false
// for a part or a marker.
func (l SnapshotLayout) Key(subj string) (key string, ok bool) {
	dots := 4
	if l == Unsharded {
		dots = 3
	}
	if strings.Count(subj, ".") != dots {
		return "", false
	}
	key, err := FromBucketKey(subj[strings.LastIndexByte(subj, '.')+1:])
	return key, err == nil
}
