package partition_test

import (
	"fmt"
	"slices"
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

// amidCrowd returns a machine with 2,000 stored users who are due at 2000, and zoe, who is due at 2030. The first of
// them are loading, and use up the share.
func amidCrowd(t *testing.T) *deferring {
	t.Helper()
	d := newDeferring(t, "undone=8192")
	heads := []partition.SnapshotHead{{Key: "zoe", Next: 2030, Evaluation: rules.EvaluationVersion}}
	for i := range 2000 {
		key := membership.UserKey(fmt.Sprintf("old-%04d", i))
		heads = append(heads, partition.SnapshotHead{Key: key, Next: 2000, Evaluation: rules.EvaluationVersion})
	}
	d.machine.Step(partition.SnapshotsScanned{Scan: 1, Done: true, Heads: heads})
	d.do("clock now=2000")
	d.do("tick seq=1 at=2000 for=2000")
	return d
}

func TestAwaitedDeadlineFiresAtTheNextMessage(t *testing.T) {
	t.Parallel()
	for query, want := range map[string]bool{"awaits=2000": true, "awaits=1999": false, "": false, "background=true": false} {
		d := amidCrowd(t)
		before := slices.Concat(
			d.do("query key=old-1999 id=1 %s", query),
			d.do("snapshot key=old-1999 at=900 next=2000 revision=1"),
			d.do("activated key=old-1999"),
			d.do("passivated key=old-1999"),
			d.do("clock now=2005"),
		)
		if slices.ContainsFunc(before, func(e string) bool { return strings.HasPrefix(e, "deliver") }) {
			t.Errorf("%q: got %q, want no step before the log has a tick", query, before)
		}
		if slices.Contains(before, "AppendTick{At:2000}") != want {
			t.Errorf("%q: got %q, want a tick at once: %t", query, before, want)
		}
		if got := d.do("tick seq=2 at=2005 for=2000"); slices.Contains(got, "ReadSnapshot{Key:old-1999}") != want {
			t.Errorf("%q: got %q, want the user loaded: %t", query, got, want)
		}
		if want && d.exit("old-1999") {
			t.Errorf("%q: got a deferrable exit, want an urgent one", query)
		}
	}
}

func TestLaterDeadlinePassesACrowd(t *testing.T) {
	t.Parallel()
	got := amidCrowd(t).do("tick seq=2 at=2030 for=2000")
	if !slices.Contains(got, "ReadSnapshot{Key:zoe}") || !slices.Contains(got, "ReadSnapshot{Key:old-0256}") {
		t.Errorf("got %q, want zoe and the next user of the crowd loaded", got)
	}
}

func TestCrowdIsLoadedInTheOrderOfItsSnapshots(t *testing.T) {
	t.Parallel()
	const users = 4000
	d := newDeferring(t, "undone=8192")
	var heads []partition.SnapshotHead
	stored := make(map[string]int) // by the effect that loads the user
	for i := range users {
		key := fmt.Sprintf("old-%04d", users-i)
		stored["ReadSnapshot{Key:"+key+"}"] = i
		heads = append(heads, partition.SnapshotHead{Key: membership.UserKey(key), Next: 2000, Evaluation: rules.EvaluationVersion})
	}
	d.machine.Step(partition.SnapshotsScanned{Scan: 1, Done: true, Heads: heads})
	var loaded []int
	for _, effect := range d.do("tick seq=1 at=2000 for=2000") {
		if i, loads := stored[effect]; loads {
			loaded = append(loaded, i)
		}
	}
	if len(loaded) == 0 || slices.Max(loaded) > users/2 {
		t.Errorf("got the snapshots %v, want some of the oldest", loaded)
	}
}
