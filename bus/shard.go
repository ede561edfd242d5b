package bus

import (
	"github.com/nats-io/nats.go/jetstream"

	"github.com/usher-audiences/usher/bus/subject"
)

// shardsMax is the number of snapshot shards, unless there are fewer partitions. Each shard is
// a Raft group with its own heartbeats, buffers and write batches, so this is the smallest
// number that divides the usual partition counts and keeps each of five servers below 70%:
// 24 replicas put 5 of 8 shards on a server, and four shards would put 3 of 4.
const shardsMax = 8

// Snapshots returns where the installation's snapshots are stored.
func (i *Installation) Snapshots() subject.SnapshotLayout {
	return subject.SnapshotLayout(i.SnapshotShards)
}

// sharded returns the installation with the layout that this build gives it.
func (i *Installation) sharded() *Installation {
	next := *i
	next.SnapshotShards = min(i.Partitions, shardsMax)
	return &next
}

// largestInstallation has every stream of any installation, except the unsharded bucket.
func largestInstallation() *Installation {
	return &Installation{Partitions: subject.PartitionsMax, SnapshotShards: shardsMax, Replicas: 1}
}

// possibleStreamConfigs is every stream that an installation of either layout may have.
func possibleStreamConfigs() []jetstream.StreamConfig {
	return append(streamConfigs(largestInstallation()), bucketConfig(subject.BucketSnapshots, 1))
}

// stateConfigs is the streams of snapshots, in the order of the shards, and of syncs' state.
// They are configured like buckets, on subjects that the first release's NATS files let nodes
// publish on. They are not compressed, because the server reads a whole file to replace one record.
func stateConfigs(i *Installation) []jetstream.StreamConfig {
	cfg, layout := bucketConfig(subject.BucketSnapshots, i.Replicas), i.Snapshots()
	if layout == subject.Unsharded {
		return []jetstream.StreamConfig{cfg}
	}
	var out []jetstream.StreamConfig
	for shard, name := range layout.Streams() {
		cfg.Name, cfg.Subjects = name, []string{layout.ShardPrefix(shard) + ">"}
		out = append(out, cfg)
	}
	cfg.Name, cfg.Subjects = subject.StreamSyncState, []string{subject.SyncStatePrefix + ">"}
	return append(out, cfg)
}

// stateStreams names the streams of [stateConfigs].
func stateStreams(i *Installation) (names []string) {
	for _, cfg := range stateConfigs(i) {
		names = append(names, cfg.Name)
	}
	return names
}
