package partition_test

import (
	"reflect"
	"slices"
	"testing"

	"github.com/usher-audiences/usher/actors/partition"
	"github.com/usher-audiences/usher/rules"
	"github.com/usher-audiences/usher/rules/membership"
)

// takenOver returns an owner that has caught up at ingestion time 900. Its checkpoint's last transition is 7.
func takenOver(t *testing.T, uncompared bool) *deferring {
	t.Helper()
	d := &deferring{T: t, script: script{snapshots: map[string][]byte{}}}
	d.do("machine")
	d.do("start now=1000")
	d.machine.Step(partition.CheckpointRead{Checkpoint: &partition.Checkpoint{
		Seq: 9, Time: 900e6, LogTime: 900, Evaluation: rules.EvaluationVersion, Uncompared: uncompared,
		Transition: partition.StoredTransition{Sequence: 7},
	}})
	for _, line := range []string{"transition-checked intact=true", "rules revision=0", "opened last=9"} {
		d.do("%s", line)
	}
	return d
}

func memberSnapshot(sequence uint64, details string) *partition.Snapshot {
	return &partition.Snapshot{
		AppliedAt: 800, AppliedSeq: 5, Next: membership.Never, Silent: 800, Evaluation: rules.EvaluationVersion, State: []byte("state"),
		Registers: []partition.Register{{Audience: "vip", Sequence: sequence, N: 1, Kind: membership.Entered, Details: details}},
	}
}

func (d *deferring) load(s *partition.Snapshot) []string {
	d.Helper()
	d.machine.Step(partition.SnapshotRead{Key: "ann", Data: partition.EncodeSnapshot(s), Revision: 1})
	return d.do("activated key=ann")
}

func TestRecordsAreGivenOnlyWhenCertain(t *testing.T) {
	t.Parallel()
	const event, exit = "event key=ann seq=10 at=1000", "stepped key=ann exited=vip at=1000 seq=10"
	for name, c := range map[string]struct {
		sequence uint64
		deadline int64
		before   string
		after    []string
		want     partition.Certainty
		details  string
	}{
		"stored":                      {sequence: 7, details: "d"},
		"after the checkpoint":        {sequence: 8},
		"unread":                      {want: partition.InDoubt},
		"reconciling":                 {sequence: 7, before: "reconcile id=1", want: partition.InDoubt},
		"earlier owner's deadline":    {sequence: 7, deadline: 900, want: partition.InFlight},
		"this owner's deadline":       {sequence: 7, deadline: 901, details: "d"},
		"unacknowledged":              {sequence: 7, before: event, after: []string{exit}, want: partition.InFlight},
		"acknowledgement is in doubt": {sequence: 7, before: event, after: []string{exit, "published key=ann audience=vip doubt"}, want: partition.InFlight},
		"acknowledged":                {sequence: 7, before: event, after: []string{exit, "published key=ann audience=vip stored seq=8"}},
	} {
		d, s := takenOver(t, false), memberSnapshot(c.sequence, "d")
		if c.deadline > 0 {
			s.Next = c.deadline
		}
		if c.before != "" {
			d.do("%s", c.before)
		}
		d.do("query key=ann id=2")
		d.load(s)
		for _, line := range c.after {
			d.do("%s", line)
		}
		got, certainty := d.machine.Records("ann")
		if certainty != c.want || (certainty == partition.Certain && (len(got) != 1 || got[0].Details != c.details)) {
			t.Errorf("%s: got %+v with certainty %d, want %d and the details %q", name, got, certainty, c.want, c.details)
		}
	}
}

// comparedWith compares a snapshot with a stream whose entry has the sequence 7.
func comparedWith(s *partition.Snapshot) *partition.Comparison {
	c := partition.NewComparison()
	c.Message(partition.RegisterKey{Audience: "vip", Key: "ann"}, memberSnapshot(7, "d").Registers[0])
	c.Snapshot("ann", partition.EncodeSnapshot(s))
	return c
}

func TestComparisonFindsOtherEntriesAndMissingDetails(t *testing.T) {
	t.Parallel()
	for s, want := range map[*partition.Snapshot][2]int{memberSnapshot(7, "d"): {0, 0}, memberSnapshot(7, ""): {0, 1}, memberSnapshot(9, "d"): {1, 0}} {
		c := comparedWith(s)
		if got := [2]int{len(c.Found()), len(c.Missing())}; got != want {
			t.Errorf("%+v: got %v disagreements and missing details, want %v", s.Registers, got, want)
		}
	}
}

func TestUpgradeAddsDetailsAndChangesNothingElse(t *testing.T) {
	t.Parallel()
	d, old := takenOver(t, true), memberSnapshot(7, "")
	if got := d.machine.Step(partition.Clock{Now: 1001}); !slices.Contains(got, partition.Effect(partition.CompareRegisters{Scan: 2, Details: true})) {
		t.Fatalf("got %+v, want a comparison with details", got)
	}
	d.machine.Step(partition.RegistersCompared{Scan: 2, Done: true, Missing: comparedWith(old).Missing()})
	if got := d.do("checkpoint-due"); len(got) > 0 {
		t.Errorf("got %q, want the checkpoint to stay as it is until the details are added", got)
	}
	d.load(old)
	got, err := partition.DecodeSnapshot(d.snapshots["ann"])
	if want := memberSnapshot(7, "d"); err != nil || !reflect.DeepEqual(got, want) {
		t.Errorf("saved %+v (%v), want %+v", got, err, want)
	}
	if got := d.do("saved key=ann stored revision=2"); !slices.Contains(got, "Passivate{Key:ann}") {
		t.Errorf("got %q, want the user to leave memory", got)
	}
}
