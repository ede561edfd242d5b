package node

import (
	"strings"
	"testing"
	"time"

	"github.com/usher-audiences/usher/actors"
	"github.com/usher-audiences/usher/actors/partition"
	"github.com/usher-audiences/usher/cluster"
)

// told returns the report of a node that serves the given partitions.
func told(id string, serves ...int) *nodeReport {
	n := &nodeReport{Build: ThisBuild(), ID: id, Uptime: 7, Leased: true, Rates: Rates{Messages: 2}}
	n.Ready = true
	n.Alarms = map[partition.AlarmKind]uint64{partition.LogGap: 1}
	n.RejectedBy = map[string]uint64{"no_key": 2}
	for _, p := range serves {
		n.Partitions = append(n.Partitions, actors.PartitionStatus{Partition: p, State: "serving", Revision: 3})
		n.Total.Messages += 10
	}
	return n
}

func owned(by string, at int64) cluster.Ownership {
	return cluster.Ownership{Owner: by, ID: "id-" + by, Epoch: 2, Since: time.UnixMilli(at), Cause: cluster.Join}
}

func TestClusterStatus(t *testing.T) {
	t.Parallel()
	peers := []cluster.Peer{{Name: "a", ID: "id-a"}, {Name: "b", ID: "id-b"}}
	whole := []cluster.Ownership{owned("a", 1), owned("b", 5), owned("a", 3)}
	tests := []struct {
		name    string
		told    []*nodeReport
		records []cluster.Ownership
		ready   bool
		states  string // of the partitions
		members string // states of the members
		read    uint64
	}{
		{"all is well", []*nodeReport{told("id-a", 0, 2), told("id-b", 1)}, whole, true, "serving serving serving", "ready ready", 30},
		{"one does not answer", []*nodeReport{told("id-a", 0, 2), nil}, whole, false, "serving silent serving", "ready silent", 20},
		{"one does not know yet what it owns", []*nodeReport{told("id-a", 0, 2), told("id-b")}, whole, false, "serving starting serving", "ready ready", 20},
		{"two say that they serve the same", []*nodeReport{told("id-a", 0, 1, 2), told("id-b", 1)}, whole, true, "serving serving serving", "ready ready", 40},
		{"nobody owns one", []*nodeReport{told("id-a", 0), told("id-b", 1)}, []cluster.Ownership{owned("a", 1), owned("b", 5), {}}, false, "serving serving unowned", "ready ready", 20},
		{"the owner is gone", []*nodeReport{told("id-a", 0, 2), told("id-b")}, []cluster.Ownership{owned("a", 1), owned("c", 5), owned("a", 3)}, false, "serving silent serving", "ready ready", 20},
	}
	for _, tt := range tests {
		s := clusterStatus("a", peers, tt.told, tt.records)
		var states, members []string
		for _, p := range s.Partitions {
			states = append(states, p.State)
		}
		for i := range s.Members {
			members = append(members, s.Members[i].State())
		}
		if s.Ready != tt.ready || strings.Join(states, " ") != tt.states || strings.Join(members, " ") != tt.members || s.Total.Messages != tt.read {
			t.Errorf("%s: got ready %t, %v, %v, %d read, want %t, %s, %s, %d", tt.name, s.Ready, states, members, s.Total.Messages, tt.ready, tt.states, tt.members, tt.read)
		}
		if s.InForce(3) != (tt.states == "serving serving serving") || s.InForce(4) {
			t.Errorf("%s: the revision counts as in force everywhere: %t", tt.name, s.InForce(3))
		}
		if h := s.LastHandOver; h == nil || h.Partition != 1 || h.At != 5 {
			t.Errorf("%s: last change of hands %+v, want that of partition 1", tt.name, h)
		}
	}
	s := clusterStatus("a", peers, []*nodeReport{told("id-a", 0, 2), told("id-b", 1)}, whole)
	if s.Alarms[partition.LogGap] != 2 || s.RejectedBy["no_key"] != 4 {
		t.Errorf("added up: alarms %v, rejected %v, want 2, 4", s.Alarms, s.RejectedBy)
	}
}

func TestRates(t *testing.T) {
	t.Parallel()
	start := time.Now()
	r := &rates{}
	if got := r.perSecond(); got != (Rates{}) {
		t.Errorf("before anything: %+v", got)
	}
	for i := range 20 {
		r.record(rateSample{start.Add(time.Duration(i) * time.Second), actors.PartitionCounts{Messages: uint64(i * 100), Transitions: uint64(i)}})
	}
	if got, want := r.perSecond(), (Rates{100, 1}); got != want {
		t.Errorf("steady: got %+v, want %+v", got, want)
	}
	r.record(rateSample{start.Add(20 * time.Second), actors.PartitionCounts{Messages: 5}})
	r.record(rateSample{start.Add(21 * time.Second), actors.PartitionCounts{Messages: 12}})
	if got, want := r.perSecond(), (Rates{7, 0}); got != want {
		t.Errorf("after the counters were reset: got %+v, want %+v", got, want)
	}
}

// TestLatency: quantiles of two nodes together, to within a fifth.
func TestLatency(t *testing.T) {
	t.Parallel()
	var a, b histogram
	before := a.sample(time.Now())
	for i := range 980 {
		a.count(time.Duration(800+i) * time.Microsecond)
	}
	for range 20 {
		b.count(40 * time.Millisecond)
	}
	after := before.at.Add(time.Minute)
	got := latencyOf([]latencyReport{between(before, a.sample(after)), between(before, b.sample(after))})
	if got == nil || got.Of != 1000 || got.Over != 60 || got.P50 < 1.29 || got.P50 > 1.6 || got.P99 < 40 || got.P99 > 50 {
		t.Errorf("got %+v, want about 1.3 and 40 ms of 1000 in 60 s", got)
	}
	if got := latencyOf([]latencyReport{between(before, before)}); got != nil {
		t.Errorf("got %+v of nothing", got)
	}
	for _, d := range []time.Duration{0, time.Microsecond, 5 * time.Microsecond, 999 * time.Microsecond, time.Second, time.Minute} {
		if most := bucketLimit(bucketOf(d)); most < d || most > max(10*time.Microsecond, d+d/4+time.Microsecond) {
			t.Errorf("%v is counted as up to %v", d, most)
		}
	}
}
