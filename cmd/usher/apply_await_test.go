package main

import (
	"strings"
	"testing"

	"github.com/usher-audiences/usher/actors"
	"github.com/usher-audiences/usher/bus"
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

func TestFormatWait(t *testing.T) {
	t.Parallel()
	reading := &actors.ReplayStatus{Revision: 2, Seq: 50, Below: 100}
	for _, c := range []struct {
		status actors.PartitionStatus
		change bus.Change
		want   string
	}{
		{actors.PartitionStatus{Revision: 1, Replay: reading}, bus.Change{Revision: 2}, "backfilling, 50 %"},
		{actors.PartitionStatus{Revision: 1, Replay: reading}, bus.Change{Revision: 3}, "waiting for the backfill of revision 2, 50 %"},
		{actors.PartitionStatus{Revision: 2, Applying: 2, State: "serving"}, bus.Change{Revision: 3}, "waiting for the transitions of revision 2"},
		{actors.PartitionStatus{State: "unowned"}, bus.Change{Revision: 3}, "waiting for partition 0, which is unowned"},
		{actors.PartitionStatus{Revision: 3, Applying: 2}, bus.Change{Revision: 3}, "revision 3 is active; storing its transitions and those of earlier"},
		{actors.PartitionStatus{Revision: 1, Stopped: 4, Stopping: true}, bus.Change{Revision: 4, Ahead: true}, "the audiences are stopped"},
		{actors.PartitionStatus{Revision: 1, Stopped: 4, Replay: &actors.ReplayStatus{Revision: 4}}, bus.Change{Revision: 2}, "backfilling"},
	} {
		s := &node.ClusterStatus{Partitions: []node.OwnedPartition{{PartitionStatus: c.status}}}
		if _, applied := s.Reached(&c.change); applied || !strings.HasPrefix(formatWait(s, &c.change), c.want) {
			t.Errorf("revision %d: applied %t, %q; want %q", c.change.Revision, applied, formatWait(s, &c.change), c.want)
		}
	}
}
