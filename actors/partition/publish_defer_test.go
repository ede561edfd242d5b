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
	return strings.HasSuffix(d.publishExit(key, seq), " deferrable")
}

// publishExit is exitAt that describes the request.
func (d *deferring) publishExit(key string, seq int) string {
	d.Helper()
	d.do("snapshot key=%s at=900 seq=0 revision=1 audience=vip register=7 n=1 kind=entered", key)
	d.do("activated key=%s", key)
	d.do("stepped key=%s exited=vip at=2000 seq=%d", key, seq)
	effects := d.do("register audience=vip key=%s seq=7 n=1 kind=entered at=900", key)
	i := slices.IndexFunc(effects, func(e string) bool { return strings.HasPrefix(e, "publish key="+key) })
	if i < 0 {
		d.Fatalf("got %q, want the exit of %s", effects, key)
	}
	return effects[i]
}

// comeBack lets n old members exit by live events, from a sequence on. Their requests stay unanswered.
func (d *deferring) comeBack(from, n int) {
	d.Helper()
	for seq := from; seq < from+n; seq++ {
		key := fmt.Sprint("back-", seq)
		d.do("event key=%s seq=%d at=1500", key, seq)
		d.publishExit(key, seq)
	}
}

func countPrefixed(effects []string, prefix string) (n int) {
	for _, effect := range effects {
		if strings.HasPrefix(effect, prefix) {
			n++
		}
	}
	return n
}

func TestInputDecidesTheTurnOfItsTransitions(t *testing.T) {
	t.Parallel()
	for input, want := range map[string]string{
		"traits":                         " turn=3 deferrable",
		"event":                          " turn=2",
		"event active=false":             " turn=2",
		"transfer from=0 position=1-1-0": "",
	} {
		d := newDeferring(t, "")
		d.do("%s key=ann seq=1 at=2000", input)
		if _, got, _ := strings.Cut(d.publishExit("ann", 1), "expected=7"); got != want {
			t.Errorf("%s: got %q, want %q", input, got, want)
		}
	}
}

func TestNoRequestWaitsDuringATakeover(t *testing.T) {
	t.Parallel()
	d := &deferring{T: t, script: script{snapshots: map[string][]byte{}}}
	for _, line := range []string{"machine defer=true", "start now=1000", "checkpoint", "rules revision=0", "opened last=2"} {
		d.do("%s", line)
	}
	d.do("event key=ann seq=1 at=2000")
	if got := d.publishExit("ann", 1); strings.Contains(got, "turn=") {
		t.Errorf("got %q, want no turn", got)
	}
}

func TestWhatMovesAWaitingTransitionUp(t *testing.T) {
	t.Parallel()
	for inputs, turn := range map[string]partition.Turn{
		"transfer key=ann seq=2 at=2001 from=0 position=1-1-0":                               partition.NoTurn,
		"traits key=ann seq=2 at=2001; stepped key=ann entered=new at=2001 seq=2 merge=true": partition.NoTurn,
		"drain":              partition.NoTurn,
		"query key=ann id=1": partition.FirstTurn,
		"query key=ann id=1 background=true awaits=2001":                                      partition.FirstTurn,
		"event key=ann seq=2 at=2001; stepped key=ann next=2500; tick seq=3 at=2500 for=2500": partition.FirstTurn,
		"event key=ann seq=2 at=2001":                                                         partition.LiveTurn,
		"query key=ann id=1 background=true":                                                  partition.LastTurn,
		"traits key=ann seq=2 at=2001":                                                        partition.LastTurn,
		"event key=bob seq=2 at=2001":                                                         partition.LastTurn,
	} {
		for cause, before := range map[string]partition.Turn{"traits": partition.LastTurn, "event": partition.LiveTurn} {
			d := newDeferring(t, "")
			d.do("%s key=ann seq=1 at=2000", cause)
			d.exit("ann")
			got, want := before, min(before, turn)
			for input := range strings.SplitSeq(inputs, ";") {
				for _, effect := range d.step(t, strings.Fields(input)) {
					if e, ok := effect.(partition.Expedite); ok {
						got = e.Turn
					}
				}
			}
			deferrable := d.machine.Status().Deferrable
			if got != want || (deferrable == 1) != (want == partition.LastTurn) {
				t.Errorf("%s, then %s: got turn %d and %d deferrable, want turn %d", cause, inputs, got, deferrable, want)
			}
		}
	}
}

func TestReturningCustomersDelayNoDeadline(t *testing.T) {
	t.Parallel()
	const share, returning, visitors = 256, 600, 8
	d := newDeferring(t, "undone=8192 saves=1024")
	heads := make([]partition.SnapshotHead, 2*share)
	for i := range heads {
		key := membership.UserKey(fmt.Sprintf("old-%03d", i))
		heads[i] = partition.SnapshotHead{Key: key, Next: 2000, Evaluation: rules.EvaluationVersion}
	}
	d.machine.Step(partition.SnapshotsScanned{Scan: 1, Done: true, Heads: heads})
	for i := 1; i <= visitors; i++ {
		d.do("event key=visitor-%d seq=%[1]d at=1500", i)
		d.do("snapshot key=visitor-%d data=none", i)
		d.do("stepped key=visitor-%d next=2500", i)
	}
	d.comeBack(visitors+1, returning)
	d.do("published key=back-%d audience=vip stored seq=8", visitors+returning)
	effects := d.do("tick seq=%d at=2000 for=2000", visitors+returning+1)
	if got := countPrefixed(effects, "ReadSnapshot{Key:old-"); got != share {
		t.Errorf("got %d deadlines of stored users, want %d", got, share)
	}
	effects = d.do("tick seq=%d at=2500 for=2500", visitors+returning+2)
	if got := countPrefixed(effects, "deliver key=visitor-"); got != visitors {
		t.Errorf("got %d deadlines of visitors, want %d", got, visitors)
	}
}

func TestVeryLargeBurstPausesThePartition(t *testing.T) {
	t.Parallel()
	d := newDeferring(t, "undone=512") // each customer has a message and a transition pending
	d.comeBack(1, 255)
	if d.machine.Status().Paused {
		t.Error("got a pause below the limit, want none")
	}
	d.comeBack(256, 1)
	if !d.machine.Status().Paused {
		t.Error("got no pause at the limit, want one")
	}
}

func TestSaveHoldsNoEventWhileATransitionWaits(t *testing.T) {
	t.Parallel()
	d := newDeferring(t, "")
	expect := func(input, prefix string) {
		t.Helper()
		if got := d.do("%s", input); countPrefixed(got, prefix) != 1 {
			t.Fatalf("%s: got %q, want %q", input, got, prefix)
		}
	}
	d.do("event key=ann seq=1 at=2000")
	d.exit("ann")
	d.machine.Step(partition.CheckpointDue{})
	expect("event key=ann seq=2 at=2001", "deliver key=ann")
	d.do("stepped key=ann entered=vip at=2001 seq=2")
	d.do("published key=ann audience=vip stored seq=8")

	// A busy user must be saved too, so the save does not await the turns of later messages.
	expect("query key=ann id=1 background=true", describe(partition.Expedite{Key: "ann", Turn: partition.FirstTurn}))
	expect("event key=ann seq=3 at=2002", describe(partition.Expedite{Key: "ann"}))
	expect("published key=ann audience=vip stored seq=9", describe(partition.Capture{Key: "ann"}))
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
	d.do("query key=%s id=1", heads[0].Key) // which moves that user's exit up
	if fired := update(2002); fired == 0 {
		t.Error("got no deadline fired after one of their exits was moved up")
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
