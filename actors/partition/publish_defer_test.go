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

// deferring is a machine that has caught up, and whose bus may defer requests.
type deferring struct {
	*testing.T
	script
}

func newDeferring(t *testing.T, settings string) *deferring {
	t.Helper()
	d := &deferring{T: t, script: script{snapshots: map[string][]byte{}}}
	for _, line := range []string{"machine defer=true " + settings, "start now=1000", "checkpoint", "rules revision=0", "opened last=0"} {
		d.do("%s", line)
	}
	return d
}

// do steps one input, and describes its effects.
func (d *deferring) do(format string, args ...any) (effects []string) {
	d.Helper()
	for _, e := range d.step(d.T, strings.Fields(fmt.Sprintf(format, args...))) {
		effects = append(effects, describe(e))
	}
	return effects
}

// exit finishes the load of an old member whose input is held, and reports whether their exit is deferrable.
func (d *deferring) exit(key string) bool {
	d.Helper()
	return d.exitAt(key, 1)
}

// exitAt is exit with the sequence in the exit's position.
func (d *deferring) exitAt(key string, seq int) bool {
	d.Helper()
	d.do("snapshot key=%s at=900 seq=0 revision=1 audience=vip register=7 n=1 kind=entered", key)
	d.do("activated key=%s", key)
	d.do("stepped key=%s exited=vip at=2000 seq=%d", key, seq)
	effects := d.do("register audience=vip key=%s seq=7 n=1 kind=entered at=900", key)
	i := slices.IndexFunc(effects, func(e string) bool { return strings.HasPrefix(e, "publish key="+key) })
	if i < 0 {
		d.Fatalf("got %q, want the exit of %s", effects, key)
	}
	return strings.HasSuffix(effects[i], " deferrable")
}

func TestOnlyBackgroundTransitionsAreDeferrable(t *testing.T) {
	t.Parallel()
	for input, want := range map[string]bool{
		"traits":                         true,
		"event":                          false,
		"event active=false":             false,
		"transfer from=0 position=1-1-0": false,
	} {
		d := newDeferring(t, "")
		d.do("%s key=ann seq=1 at=2000", input)
		if got := d.exit("ann"); got != want {
			t.Errorf("%s: got deferrable %t, want %t", input, got, want)
		}
	}
}

func TestLiveInputReleasesItsKeysTransitions(t *testing.T) {
	t.Parallel()
	for input, want := range map[string]bool{
		"event key=ann seq=2 at=2001":                          true,
		"transfer key=ann seq=2 at=2001 from=0 position=1-1-0": true,
		"query key=ann id=1":                                   true,
		"drain":                                                true,
		"traits key=ann seq=2 at=2001":                         false,
		"event key=bob seq=2 at=2001":                          false,
	} {
		d := newDeferring(t, "")
		d.do("traits key=ann seq=1 at=2000")
		d.exit("ann")
		effects := d.do("%s", input)
		released, waiting := slices.Contains(effects, "Expedite{Key:ann}"), d.machine.Status().Deferrable
		if released != want || (waiting == 0) != want {
			t.Errorf("%s: got %q and %d waiting, want a release: %t", input, effects, waiting, want)
		}
	}
}

func TestVisitorsDeadlinePassesThoseOfOldMembers(t *testing.T) {
	t.Parallel()
	const share = 256
	passivation := []string{
		"resize sessions=1", "event key=bob seq=2 at=1500", "snapshot key=bob data=none", "stepped key=bob",
		"captured key=ann at=1500 seq=1 next=2500", "checkpoint", "saved key=ann stored revision=2", "passivated key=ann",
	}
	reload := []string{"snapshot key=ann data=saved revision=2", "activated key=ann", "passivated key=ann"}
	for name, leave := range map[string][]string{
		"active":                nil,
		"passivated":            passivation,
		"looked up":             slices.Concat(passivation, []string{"query key=ann id=1"}, reload),
		"read by a destination": slices.Concat(passivation, []string{"query key=ann id=1 background=true"}, reload),
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			d := newDeferring(t, "undone=8192")
			heads := make([]partition.SnapshotHead, 2*share)
			for i := range heads {
				heads[i] = partition.SnapshotHead{Key: membership.UserKey(fmt.Sprintf("old-%03d", i)), Next: 2000, Evaluation: rules.EvaluationVersion}
			}
			d.machine.Step(partition.SnapshotsScanned{Scan: 1, Done: true, Heads: heads})
			visit := []string{"event key=ann seq=1 at=1500", "snapshot key=ann data=none", "stepped key=ann next=2500"}
			for _, line := range slices.Concat(visit, leave, []string{"resize sessions=100000", "clock now=2000", "tick seq=3 at=2000 for=2000"}) {
				d.do("%s", line)
			}
			for _, old := range heads[:share] {
				if !d.exit(string(old.Key)) {
					t.Fatalf("the exit of %s is not deferrable", old.Key)
				}
			}
			d.do("clock now=2495")
			if got := d.do("tick seq=4 at=2495 for=2000"); slices.ContainsFunc(got, func(e string) bool { return strings.Contains(e, "old-") }) {
				t.Errorf("got %q while %d exits wait, want no further old member loaded", got, share)
			}
			if got := d.do("clock now=2500"); !slices.Contains(got, "AppendTick{At:2500}") {
				t.Errorf("got %q at the visitor's deadline, want its tick", got)
			}
			got := d.do("tick seq=5 at=2500 for=2500")
			if !slices.Contains(got, "deliver key=ann tick at=2500 seq=4") && !slices.Contains(got, "ReadSnapshot{Key:ann}") {
				t.Errorf("got %q, want the visitor's deadline fired", got)
			}
			if passivated := slices.Contains(got, "ReadSnapshot{Key:ann}"); passivated != (leave != nil) {
				t.Errorf("got %q, want a load only of a passivated visitor", got)
			}
		})
	}
}

func TestDeadlinesKeepTheirShareDuringABurstOfTraitUpdates(t *testing.T) {
	t.Parallel()
	const share, updates = 256, 600
	d := newDeferring(t, "undone=8192")
	heads := make([]partition.SnapshotHead, 2*share)
	for i := range heads {
		key := membership.UserKey(fmt.Sprintf("old-%03d", i))
		heads[i] = partition.SnapshotHead{Key: key, Next: 2000, Evaluation: rules.EvaluationVersion}
	}
	d.machine.Step(partition.SnapshotsScanned{Scan: 1, Done: true, Heads: heads})
	seq := 0
	update := func(at int) (fired int) {
		seq++
		key := fmt.Sprint("synced-", seq)
		for _, effect := range d.do("traits key=%s seq=%d at=%d", key, seq, at) {
			if strings.HasPrefix(effect, "ReadSnapshot{Key:old-") {
				fired++
			}
		}
		if !d.exitAt(key, seq) {
			t.Fatalf("the exit of %s is not deferrable", key)
		}
		return fired
	}
	for range updates {
		update(1500)
	}
	if fired := update(2000); fired != share {
		t.Fatalf("got %d deadlines fired while %d exits of trait updates wait, want %d", fired, updates, share)
	}
	for _, old := range heads[:share] {
		d.exit(string(old.Key))
	}
	if fired := update(2001); fired != 0 {
		t.Errorf("got %d deadlines fired while their exits fill the share, want 0", fired)
	}
	d.do("query key=%s id=1", heads[0].Key) // which releases that user's exit
	if fired := update(2002); fired == 0 {
		t.Error("got no deadline fired after one of their exits was released")
	}
}

func TestPassivatedVisitorsTransitionsAreNotDeferred(t *testing.T) {
	t.Parallel()
	visit := []string{
		"event key=ann seq=1 at=1500", "snapshot key=ann data=none", "stepped key=ann next=1800",
		"event key=bob seq=2 at=1500", "snapshot key=bob data=none", "stepped key=bob",
		"captured key=ann at=1500 seq=1 next=1800", "checkpoint", "saved key=ann stored revision=2", "passivated key=ann",
	}
	for name, later := range map[string][]string{
		"a trait update": {"traits key=ann seq=3 at=1700"},
		"a second deadline": {
			"tick seq=3 at=1800 for=1800",
			"snapshot key=ann at=1500 seq=1 revision=2 audience=vip register=7 n=1 kind=entered", "activated key=ann",
			"stepped key=ann next=2000", "tick seq=4 at=2000 for=2000",
		},
	} {
		d := newDeferring(t, "sessions=1")
		for _, line := range slices.Concat(visit, later) {
			d.do("%s", line)
		}
		if d.exit("ann") {
			t.Errorf("%s: got a deferrable exit, want an urgent one", name)
		}
	}
}
