package partition_test

import (
	"strings"
	"testing"

	"github.com/usher-audiences/usher/actors/partition"
)

// TestReplayStatus follows the progress of a backfill.
func TestReplayStatus(t *testing.T) {
	s := &script{snapshots: map[string][]byte{}}
	for _, step := range []struct {
		line string
		want partition.ReplayStatus
	}{
		{"machine", partition.ReplayStatus{}},
		{"start now=1000", partition.ReplayStatus{}},
		{"checkpoint", partition.ReplayStatus{}},
		{"rules revision=0", partition.ReplayStatus{}},
		{"scanned", partition.ReplayStatus{}},
		{"opened last=0", partition.ReplayStatus{}},
		{"event key=alice seq=1 at=2000", partition.ReplayStatus{}},
		{"put-rules seq=2 at=61000 revision=1", partition.ReplayStatus{}},
		{"rules revision=1 backfill=60s", partition.ReplayStatus{Revision: 1, Below: 2}},
		{"range first=1 is=event key=alice seq=1 at=2000", partition.ReplayStatus{Revision: 1, Seq: 1, Below: 2}},
		{"range first=1 done=true", partition.ReplayStatus{Revision: 1, Seq: 1, Below: 2, Done: 1}},
		{"replayed keys=alice", partition.ReplayStatus{Revision: 1, Seq: 1, Below: 2, Done: 1}},
		{"checkpoint", partition.ReplayStatus{}},
	} {
		s.step(t, strings.Fields(step.line))
		got := s.machine.Status().Replay
		if got != step.want {
			t.Errorf("%s: got %+v, want %+v", step.line, got, step.want)
		}
	}
}
