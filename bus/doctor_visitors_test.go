package bus

import (
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats.go/jetstream"

	"github.com/usher-audiences/usher/bus/subject"
	"github.com/usher-audiences/usher/internal/replay/sizing"
	"github.com/usher-audiences/usher/internal/testutil"
	"github.com/usher-audiences/usher/rules"
	"github.com/usher-audiences/usher/rules/audience"
	"github.com/usher-audiences/usher/rules/membership"
)

// placedStreams returns two shards and the transitions, each with the given subjects, on the servers that the
// letters name.
func placedStreams(subjects uint64, on ...string) (streams []*jetstream.StreamInfo) {
	for i, name := range append(subject.SnapshotLayout(2).Streams(), subject.StreamTransitions) {
		servers := strings.Split(on[i], "")
		info := &jetstream.StreamInfo{Config: jetstream.StreamConfig{Name: name, Replicas: len(servers)}, Cluster: &jetstream.ClusterInfo{Leader: servers[0]}}
		for _, server := range servers[1:] {
			info.Cluster.Replicas = append(info.Cluster.Replicas, &jetstream.PeerInfo{Name: server})
		}
		info.State.NumSubjects = subjects
		streams = append(streams, info)
	}
	return streams
}

func TestExitsStayLongerForDestinationsAndMeasurements(t *testing.T) {
	t.Parallel()
	parsed, err := rules.Parse("a.yaml", []byte("audience: measured\nwhen: {event: A}\nholdout: {percent: 10}"))
	testutil.Must(t, err)
	set, err := rules.Compile(1, []audience.Versioned{{Definition: parsed[0], Version: 1}})
	testutil.Must(t, err)
	set = set.WithForgetAnonymous(30 * sizing.Day).WithForgetBlank(5 * sizing.Day)
	consumers := []*jetstream.ConsumerInfo{
		{Name: StoredDestinationPrefix + "mail", Config: jetstream.ConsumerConfig{FilterSubject: subject.Transitions("delivered")}},
		{Name: "reader"},
	}
	retention := visitorExitRetention(set, &Retention{Keep: KeepDefault, ForgetExits: forgetExitsDefault}, consumers)
	for key, days := range map[membership.AudienceKey]audience.Millis{"plain": 5, "delivered": 30, "measured": 30} {
		if got := retention(key); got != days*sizing.Day {
			t.Errorf("%s: got %v, want %dd", key, got, days)
		}
	}
}

func TestMemoryFindingComparesEachServersShareWithItsLimit(t *testing.T) {
	t.Parallel()
	const gb = 1 << 30
	three, five := []string{"abc", "abc", "abc"}, []string{"abc", "ade", "bcd"}
	spread := []string{"abc", "def", "abc"}
	for _, tt := range []struct {
		name      string
		on        []string
		limits    map[string]int64 // nil without the import
		stored    uint64           // in each stream
		projected float64          // snapshots
		sample    sizing.Projection
		want      Severity
		says      string
	}{
		{"room", three, map[string]int64{"a": 8 * gb, "b": 8 * gb, "c": 8 * gb}, 10, 1e7, sizing.Projection{New: 99}, Fine, "4.2 GB"},
		{"one small server", three, map[string]int64{"a": 8 * gb, "b": 5 * gb, "c": 8 * gb}, 10, 1e7, sizing.Projection{New: 99}, Warning, "b needs up to 4.2 GB"},
		{"half of the shards", spread, map[string]int64{"a": 5 * gb, "b": 5 * gb, "c": 5 * gb, "d": 5 * gb, "e": 5 * gb, "f": 5 * gb}, 10, 1e7, sizing.Projection{New: 99}, Fine, "2.1 GB"},
		{"one has both shards", five, map[string]int64{"a": 5 * gb, "b": 5 * gb, "c": 5 * gb, "d": 5 * gb, "e": 5 * gb}, 10, 1e7, sizing.Projection{New: 99}, Warning, "a needs"},
		{"small, without the import", three, nil, 10, 1e5, sizing.Projection{New: 99}, Fine, "limit is unknown"},
		{"large, without the import", three, nil, 10, 1e7, sizing.Projection{New: 99}, Warning, subject.Servers},
		{"large and steady, without a limit", three, map[string]int64{"a": 0}, 4e6, 1e7, sizing.Projection{New: 99}, Note, "state it in their GOMEMLIMIT"},
		{"few visitors", three, map[string]int64{"a": gb}, 10, 1e7, sizing.Projection{New: 3}, Fine, "fewer than 30 new"},
		{"full already", three, map[string]int64{"a": gb}, 1e6, 0, sizing.Projection{}, Warning, "3.0 million"},
		{"a change", three, map[string]int64{"a": gb}, 10, 1e7, sizing.Projection{New: 99, Sampled: 200, Unread: 50}, Fine, "50 of 200"},
	} {
		e := &examination{inst: Installation{Partitions: 2, SnapshotShards: 2}}
		tt.sample.Snapshots = tt.projected
		outlook := &visitorOutlook{Projection: &tt.sample, set: &rules.RuleSet{}, now: time.Now()}
		e.memoryFinding(outlook, &serverMemory{streams: placedStreams(tt.stored, tt.on...), limits: tt.limits})
		if got := e.findings[0]; got.Severity != tt.want || !strings.Contains(got.Found+got.Remedy, tt.says) {
			t.Errorf("%s: got %+v, want %s with %q", tt.name, got, tt.want, tt.says)
		}
	}
}

func TestRetentionRemedyKeepsEarlyExpiry(t *testing.T) {
	t.Parallel()
	var e examination
	e.visitorRetentions(0, 1000)
	if got, want := e.findings[0].Remedy, "--forget-anonymous 30d --forget-blank"; !strings.Contains(got, want) {
		t.Errorf("remedy: got %q, want %q in it", got, want)
	}
}
