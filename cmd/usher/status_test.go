package main

import (
	"bytes"
	"encoding/json"
	"regexp"
	"strings"
	"testing"

	"github.com/usher-audiences/usher/actors"
	"github.com/usher-audiences/usher/actors/partition"
	"github.com/usher-audiences/usher/cluster"
	"github.com/usher-audiences/usher/cluster/node"
)

func printed(s *node.ClusterStatus) string {
	var out bytes.Buffer
	printCluster(&terminal{out: &out}, s)
	return out.String()
}

func wellMember(name string) node.MemberStatus {
	return node.MemberStatus{Name: name, Answers: true, Ready: true, Leased: true, Uptime: 7, Partitions: 1, Rates: node.Rates{Messages: 2}}
}

func ownedBy(owner string) node.OwnedPartition {
	return node.OwnedPartition{PartitionStatus: actors.PartitionStatus{Owner: owner, State: "serving", Revision: 3}}
}

func TestPrintCluster(t *testing.T) {
	t.Parallel()
	leaving := wellMember("b")
	leaving.Leaving = true
	text := printed(&node.ClusterStatus{
		Members:      []node.MemberStatus{wellMember("a"), leaving, {Name: "c", Version: "v9", Partitions: 2}},
		Partitions:   []node.OwnedPartition{ownedBy("a"), ownedBy("b"), ownedBy("c"), ownedBy("c")},
		Total:        actors.PartitionCounts{Messages: 20, Duplicates: 7},
		Alarms:       map[partition.AlarmKind]uint64{partition.LogGap: 2},
		RejectedBy:   map[string]uint64{"no_key": 1, "bad_subject": 3},
		Latency:      &node.Latency{P50: 0.9, P99: 12, Of: 20, Over: 300},
		Lateness:     &node.Latency{P50: 2, P99: 16, Of: 5, Over: 300},
		LastHandOver: &node.ChangeOfHands{Partition: 1, To: "b", At: 5, Cause: cluster.Join},
	})
	if strings.Contains(text, "its log") {
		t.Errorf("a replay is shown that is none:\n%s", text)
	}
	silent := regexp.MustCompile(`(?m)^c +silent +- +2 +- +- +- +-  v9$`)
	if !silent.MatchString(text) {
		t.Errorf("no %s in\n%s", silent, text)
	}
	for _, want := range []string{"3 nodes: not ready, 4 partitions", "20 messages read", "7 duplicates dropped", "the last 5m0s: p50 0.9 ms, p99 12 ms", "deadline-to-transition latency: p50 2 ms, p99 16 ms", "partition 1 to b", "(join)", "ALARM log_gap: 2", "rejected: 3 bad_subject, 1 no_key", "leaving"} {
		if !strings.Contains(text, want) {
			t.Errorf("no %q in\n%s", want, text)
		}
	}
}

func TestPrintStuck(t *testing.T) {
	t.Parallel()
	s := &node.ClusterStatus{Members: []node.MemberStatus{wellMember("a")}, Partitions: []node.OwnedPartition{ownedBy("a"), ownedBy("a"), ownedBy("a")}}
	for p := range s.Partitions {
		s.Partitions[p].Partition = p
	}
	s.Partitions[0].Stuck, s.Partitions[2].Stuck = []int{1}, []int{1}
	const want = "the log of partition 1 rejects writes: identity merges from partition 0, 2 are waiting"
	if text := printed(s); !strings.Contains(text, want) {
		t.Errorf("no %q in\n%s", want, text)
	}
}

// TestPrintUpgrade: no number of remaining users is shown until they have been listed.
func TestPrintUpgrade(t *testing.T) {
	t.Parallel()
	for want, u := range map[string]actors.UpgradeStatus{"listing them": {}, "2 of 9 users left": {Keys: 9, Left: 2}} {
		p := ownedBy("a")
		p.Upgrade = &u
		s := &node.ClusterStatus{Members: []node.MemberStatus{wellMember("a")}, Partitions: []node.OwnedPartition{p}}
		if text := printed(s); !strings.Contains(text, "re-evaluating users after the upgrade: "+want) {
			t.Errorf("no %q in\n%s", want, text)
		}
	}
}

func TestPrintReplay(t *testing.T) {
	t.Parallel()
	p := ownedBy("a")
	p.Replay = &actors.ReplayStatus{Revision: 4, Seq: 300, Below: 900, Keys: 0.25}
	s := &node.ClusterStatus{Members: []node.MemberStatus{wellMember("a")}, Partitions: []node.OwnedPartition{p}}
	s.Change = &node.ChangeProgress{ChangeStatus: actors.ChangeStatus{Revision: 4, Stage: actors.StageBackfill, Done: 0.25}, Remaining: 60_000}
	const want = "revision 4: backfilling, 25 %, about 1m0s left"
	if text := printed(s); !strings.Contains(text, want) {
		t.Errorf("no %q in\n%s", want, text)
	}
	told, err := json.Marshal(s)
	if err != nil || !strings.Contains(string(told), `"replay":{"revision":4,"seq":300,"below":900,"ahead":false,"keys":0.25}`) {
		t.Errorf("as JSON: %v\n%s", err, told)
	}
}

func TestStatusNamesTheLiveAndTheCompleteRevision(t *testing.T) {
	t.Parallel()
	for complete, want := range map[uint64]string{3: "revision 4 is live for visitors; revision 3 is complete", 4: "revision 4 is live for visitors and complete"} {
		if text := printed(&node.ClusterStatus{LiveRevision: 4, CompleteRevision: complete}); !strings.Contains(text, want) {
			t.Errorf("no %q in\n%s", want, text)
		}
	}
}

// TestColumns: a name may be longer than most.
func TestColumns(t *testing.T) {
	t.Parallel()
	const long = "ip-10-0-0-17.eu-central-1.compute.internal-abc123"
	text := printed(&node.ClusterStatus{
		Members:    []node.MemberStatus{wellMember("a"), wellMember(long)},
		Partitions: []node.OwnedPartition{ownedBy("a"), ownedBy(long)},
	})
	columns := make(map[int]int) // where the words of state begin, how often
	for line := range strings.Lines(text) {
		for _, state := range []string{"STATE", "ready ", "serving "} {
			if at := strings.Index(line, " "+state); at > 0 && !strings.Contains(line, ":") {
				columns[at]++
			}
		}
	}
	if len(columns) != 2 { // of nodes, and of partitions
		t.Errorf("the columns of state begin at %v in\n%s", columns, text)
	}
}
