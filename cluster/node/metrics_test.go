package node

import (
	"context"
	"go/ast"
	"go/parser"
	"go/token"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/testutil"

	"github.com/usher-audiences/usher/actors"
	"github.com/usher-audiences/usher/actors/partition"
	"github.com/usher-audiences/usher/bus"
	"github.com/usher-audiences/usher/cluster"
	"github.com/usher-audiences/usher/internal/broker/ingest"
	"github.com/usher-audiences/usher/internal/destination"
	"github.com/usher-audiences/usher/internal/source/syncs"
	"github.com/usher-audiences/usher/rules/membership"
)

const partitionsOfTest = 4

// statusForTest is the status of a node with two of four partitions and a value for every metric.
func statusForTest() nodeStatus {
	part := func(p int) actors.PartitionStatus {
		return actors.PartitionStatus{
			Partition: p, State: "serving", Revision: 7, CheckpointAge: 1500, Inexact: []membership.AudienceKey{"heavy"},
			PartitionCounts: actors.PartitionCounts{Lag: 5, Sessions: 100, Held: 2, Unacknowledged: 3, Messages: 1000, Transitions: 200},
		}
	}
	return nodeStatus{
		partitions: partitionsOfTest, connected: true, reconnects: 4,
		members: 2, leaving: 1, unowned: 1, leaseLeft: 800 * time.Millisecond, fences: 1,
		Status: actors.Status{
			Member: "a", Ready: true, Partitions: []actors.PartitionStatus{part(1), part(3)},
			Total:      actors.PartitionCounts{Refused: 8, Doubts: 9, RegisterReads: 17, Activations: 300, Passivations: 100, Restarts: 1},
			Alarms:     map[partition.AlarmKind]uint64{partition.LogGap: 2},
			RejectedBy: map[string]uint64{membership.ReasonNoKey: 6, "made up": 1},
		},
	}
}

// registryForTest has every metric that a node can export.
func registryForTest() *prometheus.Registry {
	o := newInstruments(nil)
	stored := time.Now().Add(-2 * time.Millisecond)
	o.acknowledged(&membership.Transition{Position: membership.Position{At: stored.UnixMilli(), Seq: 3}, Cause: membership.CauseEvent}, stored.UnixNano(), time.Now())
	o.acknowledged(&membership.Transition{Position: membership.Position{At: stored.UnixMilli()}, Cause: membership.CauseWindow}, 0, time.Now())
	o.TookOver(1, 20*time.Millisecond)
	o.HandedOver(2, 30*time.Millisecond, 5*time.Millisecond)
	o.recorded(cluster.HandOver{Cause: cluster.Evicted, Took: time.Second})
	return newMetrics(statusForTest, o)
}

func TestInexactDefinitionIsOneSeries(t *testing.T) {
	t.Parallel()
	const want = `
# HELP usher_definition_inexact 1 for an audience or attribute that had an inexact result on this node within the last day.
# TYPE usher_definition_inexact gauge
usher_definition_inexact{definition="heavy"} 1
`
	if err := testutil.GatherAndCompare(registryForTest(), strings.NewReader(want), "usher_definition_inexact"); err != nil {
		t.Error(err)
	}
}

// TestMetricsLint checks names, units, types and help texts against Prometheus' conventions.
func TestMetricsLint(t *testing.T) {
	t.Parallel()
	problems, err := testutil.GatherAndLint(registryForTest())
	if err != nil {
		t.Fatal(err)
	}
	for _, p := range problems {
		t.Errorf("%s: %s", p.Metric, p.Text)
	}
}

// TestMetrics compares a node's metrics with its status.
func TestMetrics(t *testing.T) {
	t.Parallel()
	want := `
# HELP usher_alarms_total Faults that a partition survived, by kind.
# TYPE usher_alarms_total counter
usher_alarms_total{kind="apply_blocked"} 0
usher_alarms_total{kind="backfill_short"} 0
usher_alarms_total{kind="log_ahead"} 0
usher_alarms_total{kind="log_gap"} 2
usher_alarms_total{kind="log_tail_lost"} 0
usher_alarms_total{kind="register_differed"} 0
usher_alarms_total{kind="secret_unreadable"} 0
usher_alarms_total{kind="snapshot_unusable"} 0
usher_alarms_total{kind="step_panicked"} 0
usher_alarms_total{kind="transfers_stuck"} 0
usher_alarms_total{kind="transitions_lost"} 0
# HELP usher_lease_remaining_seconds Remaining time of the node's lease; 0 if it is not in the cluster.
# TYPE usher_lease_remaining_seconds gauge
usher_lease_remaining_seconds 0.8
# HELP usher_members Nodes that are members of the cluster, as this node sees them.
# TYPE usher_members gauge
usher_members{state="active"} 2
usher_members{state="leaving"} 1
# HELP usher_partition_checkpoint_age_seconds Time since this node saved the partition's checkpoint.
# TYPE usher_partition_checkpoint_age_seconds gauge
usher_partition_checkpoint_age_seconds{partition="1"} 1.5
usher_partition_checkpoint_age_seconds{partition="3"} 1.5
# HELP usher_partition_owned 1 if this node runs the partition, else 0.
# TYPE usher_partition_owned gauge
usher_partition_owned{partition="0"} 0
usher_partition_owned{partition="1"} 1
usher_partition_owned{partition="2"} 0
usher_partition_owned{partition="3"} 1
# HELP usher_partition_state 1 for the state that a partition of this node is in.
# TYPE usher_partition_state gauge
usher_partition_state{partition="1",state="serving"} 1
usher_partition_state{partition="3",state="serving"} 1
# HELP usher_publish_refusals_total Transitions refused by compare-and-set.
# TYPE usher_publish_refusals_total counter
usher_publish_refusals_total 8
`
	names := []string{"usher_alarms_total", "usher_lease_remaining_seconds", "usher_members", "usher_partition_checkpoint_age_seconds", "usher_partition_owned", "usher_partition_state", "usher_publish_refusals_total"}
	if err := testutil.GatherAndCompare(registryForTest(), strings.NewReader(want), names...); err != nil {
		t.Error(err)
	}
}

// TestMetricsAreBounded: a user, audience or reason that an outsider invents adds no series.
func TestMetricsAreBounded(t *testing.T) {
	t.Parallel()
	families, err := registryForTest().Gather()
	if err != nil {
		t.Fatal(err)
	}
	bounded := map[string]func(string) bool{
		"partition": func(v string) bool { p, err := strconv.Atoi(v); return err == nil && p < partitionsOfTest },
		"state":     func(v string) bool { return slices.Contains([]string{"serving", "active", "leaving"}, v) },
		"cause":     func(v string) bool { return slices.Contains(ownershipCauses(), cluster.Cause(v)) },
		"kind":      func(v string) bool { return slices.Contains(alarmKinds(), partition.AlarmKind(v)) },
		"reason":    func(v string) bool { return slices.Contains(rejectReasons(), v) },

		"definition": func(v string) bool { return v == "heavy" }, // only an operator can add one
	}
	for _, f := range families {
		if !strings.HasPrefix(f.GetName(), "usher_") || f.GetName() == "usher_build_info" {
			continue
		}
		for _, m := range f.GetMetric() {
			for _, l := range m.GetLabel() {
				if known := bounded[l.GetName()]; known == nil || !known(l.GetValue()) {
					t.Errorf("%s has the label %s=%q, of which there may be any number", f.GetName(), l.GetName(), l.GetValue())
				}
			}
		}
	}
}

// TestLatencyIsMeasured checks which transitions each histogram records.
func TestLatencyIsMeasured(t *testing.T) {
	t.Parallel()
	now := time.Now()
	for _, tt := range []struct {
		name              string
		tr                membership.Transition
		stored            time.Time
		latency, lateness uint64
	}{
		{name: "by an event", tr: membership.Transition{Position: membership.Position{Seq: 1}, Cause: membership.CauseEvent}, stored: now, latency: 1},
		{name: "by an event of a clock ahead", tr: membership.Transition{Position: membership.Position{Seq: 1}, Cause: membership.CauseEvent}, stored: now.Add(time.Hour), latency: 1},
		{name: "by a window", tr: membership.Transition{Position: membership.Position{At: now.UnixMilli()}, Cause: membership.CauseWindow}, lateness: 1},
		{name: "by a rule change", tr: membership.Transition{Position: membership.Position{Seq: 1}, Cause: membership.CauseRuleChanged}, stored: now},
		{name: "published again", tr: membership.Transition{Position: membership.Position{Seq: 1}, Cause: membership.CauseEvent}},
	} {
		o := newInstruments(nil)
		stored := int64(0)
		if !tt.stored.IsZero() {
			stored = tt.stored.UnixNano()
		}
		o.acknowledged(&tt.tr, stored, time.Now())
		if latency, lateness := observed(t, o.latency), observed(t, o.lateness); latency != tt.latency || lateness != tt.lateness {
			t.Errorf("%s: got %d latencies and %d latenesses, want %d and %d", tt.name, latency, lateness, tt.latency, tt.lateness)
		}
		if late := latencyOf([]latencyReport{between(histogramSample{}, o.recentLateness.sample(now))}); (late != nil) != (tt.lateness > 0) {
			t.Errorf("%s: the status tells %+v, want %d latenesses", tt.name, late, tt.lateness)
		}
	}
}

// observed returns a histogram's number of values, and checks that none is negative.
func observed(t *testing.T, h prometheus.Histogram) uint64 {
	t.Helper()
	r := prometheus.NewRegistry()
	r.MustRegister(h)
	families, err := r.Gather()
	if err != nil {
		t.Fatal(err)
	}
	m := families[0].GetMetric()[0].GetHistogram()
	if m.GetSampleSum() < 0 {
		t.Errorf("the sum of %s is %v, want no wait below zero", families[0].GetName(), m.GetSampleSum())
	}
	return m.GetSampleCount()
}

// TestObservingIsFree checks the cost of recording a transition.
func TestObservingIsFree(t *testing.T) {
	o := newInstruments(nil)
	tr := &membership.Transition{Position: membership.Position{Seq: 1}, Cause: membership.CauseEvent}
	stored := time.Now().UnixNano()
	if n := testing.AllocsPerRun(100, func() { o.acknowledged(tr, stored, time.Now()) }); n != 0 {
		t.Errorf("measuring a transition allocates %v times, want 0", n)
	}
}

// TestKindsAreComplete compares the exported label values with the constants in the source.
func TestKindsAreComplete(t *testing.T) {
	t.Parallel()
	var kinds []string
	for _, k := range alarmKinds() {
		kinds = append(kinds, string(k))
	}
	if want := append(constants(t, "../../actors/partition/effect.go", "AlarmKind", ""), string(alarmApplyBlocked), string(alarmSecretUnreadable)); !same(kinds, want) {
		t.Errorf("alarms: got %v, want %v", kinds, want)
	}
	var causes []string
	for _, c := range ownershipCauses() {
		causes = append(causes, string(c))
	}
	if want := constants(t, "../../cluster/source.go", "Cause", ""); !same(causes, want) {
		t.Errorf("causes: got %v, want %v", causes, want)
	}
	want := append(constants(t, "../../rules/membership/rejection.go", "", "Reason"), string(partition.SnapshotUnusable))
	if !same(rejectReasons(), want) {
		t.Errorf("reasons: got %v, want %v", rejectReasons(), want)
	}
}

func same(a, b []string) bool {
	return slices.Equal(slices.Sorted(slices.Values(a)), slices.Sorted(slices.Values(b)))
}

// constants returns the values of a file's string constants of a type, or
// without one and with a prefix.
func constants(t *testing.T, name, ofType, prefix string) []string {
	t.Helper()
	text, err := os.ReadFile(filepath.FromSlash(name))
	if err != nil {
		t.Fatal(err)
	}
	file, err := parser.ParseFile(token.NewFileSet(), name, text, parser.SkipObjectResolution)
	if err != nil {
		t.Fatal(err)
	}
	var values []string
	ast.Inspect(file, func(n ast.Node) bool {
		spec, ok := n.(*ast.ValueSpec)
		if !ok || len(spec.Values) != 1 || !strings.HasPrefix(spec.Names[0].Name, prefix) {
			return true
		}
		typed, _ := spec.Type.(*ast.Ident)
		if (ofType == "") != (typed == nil) || typed != nil && typed.Name != ofType {
			return true
		}
		if l, ok := spec.Values[0].(*ast.BasicLit); ok && l.Kind == token.STRING {
			v, _ := strconv.Unquote(l.Value) // it was parsed
			values = append(values, v)
		}
		return true
	})
	if len(values) == 0 {
		t.Fatalf("%s has no such constants", name)
	}
	return values
}

// registryWithDestination has every metric of a node that runs a destination.
func registryWithDestination() *prometheus.Registry {
	r := registryForTest()
	r.MustRegister(newDestinationCollector(func(context.Context) []destination.Status {
		return []destination.Status{{Name: "crm", Kind: destination.KindStored, State: destination.StateRunning}}
	}), newSyncCollector(func(context.Context) []syncs.Status {
		return []syncs.Status{{Name: "crm", LastSuccess: time.Unix(1, 0), StaleAt: time.Unix(2, 0), LastRun: &syncs.Run{Code: syncs.CodeFailed}}}
	}), batchedCounter(new(ingest.Receiver)))
	r.MustRegister(newConsumerCollector(func(context.Context) []destination.Consumer {
		return []destination.Consumer{{Name: "mailer"}}
	}))
	health := newHealthCollector()
	health.record([]bus.Finding{{Check: "streams", Severity: bus.Fine}})
	r.MustRegister(health)
	return r
}

func TestDestinationMetricsLint(t *testing.T) {
	t.Parallel()
	if problems, err := testutil.GatherAndLint(registryWithDestination()); err != nil || len(problems) > 0 {
		t.Errorf("%v, %v", problems, err)
	}
}
