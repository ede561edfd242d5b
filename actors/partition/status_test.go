package partition_test

import (
	"fmt"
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

// Commands give up on a change whose progress stands still.
func TestSweepProgressCountsActiveUsers(t *testing.T) {
	t.Parallel()
	s := &script{snapshots: map[string][]byte{}}
	run := func(lines ...string) {
		for _, line := range lines {
			s.step(t, strings.Fields(line))
		}
	}
	run("machine", "start now=1000", "checkpoint", "rules revision=0", "scanned all=true", "opened last=0")
	for seq := 1; seq <= 32; seq++ {
		run(fmt.Sprintf("event key=u%d seq=%[1]d at=1000", seq), fmt.Sprint("stepped key=u", seq))
	}
	run("put-rules seq=33 at=2000 revision=1", "rules revision=1", "scanned scan=2")
	for _, want := range []string{"0.25", "0.50", "0.75"} {
		run("rested")
		if got := fmt.Sprintf("%.2f", s.machine.Status().Swept); got != want {
			t.Errorf("got the progress %s, want %s", got, want)
		}
	}
}

func TestHasStoredWaitsForTransitionsButNotForASweep(t *testing.T) {
	t.Parallel()
	s := &script{snapshots: map[string][]byte{}}
	for _, line := range []string{
		"machine", "start now=1000", "checkpoint", "rules revision=0", "scanned all=true", "opened last=0",
		"put-rules seq=1 at=1000 revision=1", "rules revision=1 trait=gold",
	} {
		s.step(t, strings.Fields(line))
	}
	for _, step := range []struct {
		line string
		want bool
	}{
		{"event key=alice seq=2 at=1000", false},
		{"stepped key=alice entered=vip at=1000 seq=2", false},
		{"published audience=vip key=alice stored seq=7", true},
	} {
		s.step(t, strings.Fields(step.line))
		if got, sweeps := s.machine.HasStored(2), s.machine.Status().Sweeps; got != step.want || sweeps != 1 {
			t.Errorf("%s: got %t during %d sweeps, want %t during 1", step.line, got, sweeps, step.want)
		}
	}
}
