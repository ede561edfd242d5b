package bus

import (
	"slices"
	"testing"

	"github.com/usher-audiences/usher/bus/subject"
)

// TestStreamsAreAll checks that backups include every new stream.
func TestStreamsAreAll(t *testing.T) {
	t.Parallel()
	names := Streams(2)
	for _, cfg := range streamConfigs((&Installation{Partitions: 2, Replicas: 1}).sharded()) {
		now := cfg.Name == bucketStream(subject.BucketMembers) || cfg.Name == bucketStream(subject.BucketPartitions)
		if there := slices.Contains(names, cfg.Name); there == now {
			t.Errorf("%s: in a backup %v, want %v", cfg.Name, there, !now)
		}
	}
}
