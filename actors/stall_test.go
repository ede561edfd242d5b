package actors

import (
	"testing"
	"time"

	"github.com/usher-audiences/usher/actors/partition"
)

func TestStall(t *testing.T) {
	t.Parallel()
	const none = partition.Outcome(99)
	var s stall
	for _, step := range []struct {
		second  int64
		outcome partition.Outcome
		want    bool
	}{
		{0, none, false},
		{1, partition.Doubt, false},
		{4, none, false}, // one failure is no stall
		{10, partition.Doubt, false},
		{11, partition.Doubt, false},
		{12, partition.Doubt, true},
		{13, partition.Stored, false},
		{14, partition.Doubt, false},
		{16, partition.Doubt, true},
		{22, none, false}, // no tick is due any more
	} {
		now := time.Unix(step.second, 0)
		if step.outcome != none {
			s.observe(partition.TickAppended{Outcome: step.outcome}, now)
		}
		if got := s.active(now); got != step.want {
			t.Errorf("second %d: stalled = %v, want %v", step.second, got, step.want)
		}
	}
}
