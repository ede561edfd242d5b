package partition_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/usher-audiences/usher/actors/partition"
	"github.com/usher-audiences/usher/rules"
	"github.com/usher-audiences/usher/rules/membership"
)

func TestBurstOfDeadlinesDoesNotHoldUpEvents(t *testing.T) {
	t.Parallel()
	const users, loadsMax = 10_000, 256
	s := &script{snapshots: map[string][]byte{}}
	var (
		loading, passivating []membership.UserKey
		ticked               bool
	)
	step := func(format string, args ...any) {
		for _, e := range s.step(t, strings.Fields(fmt.Sprintf(format, args...))) {
			switch e := e.(type) {
			case partition.ReadSnapshot:
				loading = append(loading, e.Key)
			case partition.Passivate:
				passivating = append(passivating, e.Key)
			case partition.AppendTick:
				ticked = true
			case partition.Pause:
				t.Fatalf("got a pause with %d users loading, want reading to continue", len(loading))
			}
		}
	}
	for _, line := range []string{"machine", "start now=1000", "checkpoint", "rules revision=0", "opened last=0"} {
		step("%s", line)
	}
	heads := make([]partition.SnapshotHead, users)
	for i := range heads {
		heads[i] = partition.SnapshotHead{Key: membership.UserKey(fmt.Sprint("user-", i)), Next: 2000, Evaluation: rules.EvaluationVersion}
	}
	s.machine.Step(partition.SnapshotsScanned{Scan: 1, Done: true, Heads: heads})
	for seq, fired := 1, 0; fired < users; seq++ {
		now := 2000 + 10*seq
		step("clock now=%d", now)
		if !ticked {
			t.Fatalf("got no tick after %d deadlines, want all %d fired", fired, users)
		}
		ticked = false
		step("tick seq=%d at=%d for=2000", seq, now)
		if len(loading) == 0 || len(loading) > loadsMax {
			t.Fatalf("loads ahead of the next event: got %d, want 1 to %d", len(loading), loadsMax)
		}
		step("clock now=%d", now+5)
		if ticked {
			t.Fatalf("got a tick with %d users loading, want it postponed", len(loading))
		}
		for _, key := range loading {
			step("snapshot key=%s at=900 next=2000 revision=1", key)
			step("activated key=%s", key)
			step("stepped key=%s skipped=true", key) // so that the eviction needs no save
		}
		fired += len(loading)
		loading = nil
		for _, key := range passivating {
			step("passivated key=%s", key)
		}
		passivating = nil
	}
}
