package partition_test

import (
	"os"
	"strings"
	"testing"

	"github.com/usher-audiences/usher/actors/partition"
)

// TestReplayStatus follows the progress of a backfill that has room for one temporary state.
func TestReplayStatus(t *testing.T) {
	s := &script{snapshots: map[string][]byte{}}
	for _, step := range []struct {
		line string
		want partition.ReplayStatus
	}{
		{"machine replays=1", partition.ReplayStatus{}},
		{"start now=1000", partition.ReplayStatus{}},
		{"checkpoint", partition.ReplayStatus{}},
		{"rules revision=0", partition.ReplayStatus{}},
		{"scanned", partition.ReplayStatus{}},
		{"opened last=0", partition.ReplayStatus{}},
		{"event key=alice seq=1 at=2000", partition.ReplayStatus{}},
		{"put-rules seq=2 at=61000 revision=1", partition.ReplayStatus{}},
		{"rules revision=1 backfill=60s", partition.ReplayStatus{Revision: 1, Below: 2}},
		{"range first=1 is=event key=alice seq=1 at=2000", partition.ReplayStatus{Revision: 1, Seq: 1, Below: 2}},
		{"range first=1 done=true", partition.ReplayStatus{Revision: 1, Seq: 1, Below: 2}},
		{"replayed keys=alice", partition.ReplayStatus{Revision: 1, Seq: 1, Below: 2}},
		{"checkpoint", partition.ReplayStatus{}},
	} {
		s.step(t, strings.Fields(step.line))
		got := s.machine.Status().Replay
		if got != step.want {
			t.Errorf("%s: got %+v, want %+v", step.line, got, step.want)
		}
	}
}

// TestReplayStatusKeys follows a backfill that is split into key ranges.
func TestReplayStatusKeys(t *testing.T) {
	text, err := os.ReadFile("testdata/backfill_slices.txt")
	if err != nil {
		t.Fatal(err)
	}
	s := &script{snapshots: map[string][]byte{}}
	var most float64
	for line := range strings.Lines(string(text)) {
		input, is := strings.CutPrefix(line, "> ")
		if !is {
			continue
		}
		s.step(t, strings.Fields(input))
		if got := s.machine.Status().Replay; got.Revision > 0 && got.Keys < most || got.Keys > 1 {
			t.Errorf("%s: done for %v of the keys, after %v", input, got.Keys, most)
		} else {
			most = max(most, got.Keys)
		}
	}
	if got := s.machine.Status().Replay; most == 0 || got.Revision > 0 {
		t.Errorf("at most %v of the keys, at the end %+v", most, got)
	}
}
