package main

import (
	"testing"

	"github.com/usher-audiences/usher/actors"
	"github.com/usher-audiences/usher/cluster/node"
)

func TestHowFar(t *testing.T) {
	t.Parallel()
	s := &node.ClusterStatus{Partitions: []node.OwnedPartition{
		{PartitionStatus: actors.PartitionStatus{Revision: 2}},
		{PartitionStatus: actors.PartitionStatus{Revision: 1, Replay: &actors.ReplayStatus{Seq: 50, Below: 100}}},
		{PartitionStatus: actors.PartitionStatus{Revision: 1}},
		{PartitionStatus: actors.PartitionStatus{Revision: 3}},
	}}
	if done, read := backfillProgress(s, 2); done != 2 || read != 62 {
		t.Errorf("active on %d, %d %% read, want 2, 62", done, read)
	}
}
