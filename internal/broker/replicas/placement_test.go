package replicas

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/nats-io/nats.go/jetstream"

	"github.com/usher-audiences/usher/internal/testutil"
)

func fiveServers() []string { return []string{"a", "b", "c", "d", "e"} }

func streamOn(name string, on ...string) *jetstream.StreamInfo {
	info := &jetstream.StreamInfo{Config: jetstream.StreamConfig{Name: name, Replicas: len(on)}, Cluster: &jetstream.ClusterInfo{Leader: on[0]}}
	for _, server := range on[1:] {
		info.Cluster.Replicas = append(info.Cluster.Replicas, &jetstream.PeerInfo{Name: server, Current: true})
	}
	return info
}

// unreplicated returns streams that only add to the number that a server has.
func unreplicated(server string, count int) (streams []*jetstream.StreamInfo) {
	for i := range count {
		streams = append(streams, streamOn(fmt.Sprint(server, i), server))
	}
	return streams
}

func predict(p *Placement, m Move) (*Placement, error) { return p.Predict(m), nil }

// TestMovesBalanceFiveServers starts from random placements. Besides the shards, a server may have one stream more
// than another, and three may have many more. As in NATS, the same server wins every tie.
func TestMovesBalanceFiveServers(t *testing.T) {
	t.Parallel()
	servers := fiveServers()
	for seed := range uint64(2000) {
		r := rand.New(rand.NewPCG(seed, 1))
		shards := Shards(8, []int{8, 16, 64, 100}[seed%4])
		var streams []*jetstream.StreamInfo
		for i, server := range servers {
			others := r.IntN(2)
			if i < 3 && seed%5 < 2 {
				others += 50
			}
			streams = append(streams, streamOn(spareStreams()[i], server, servers[(i+1)%5], servers[(i+2)%5]))
			streams = append(streams, unreplicated(server, others)...)
		}
		for _, name := range shards.Streams {
			on := r.Perm(3 + int(seed%3))
			streams = append(streams, streamOn(name, servers[on[0]], servers[on[1]], servers[on[2]]))
		}
		p, err := NewPlacement(streams, servers...).Balance(shards, predict)
		for _, server := range servers {
			if got := p.Share(shards, server); err != nil || got > 70 {
				t.Fatalf("seed %d: share of %s: got %.0f%% and %v, want at most 70%%", seed, server, got, err)
			}
		}
	}
}

func TestGrowthMovesNoMoreLogsThanNeeded(t *testing.T) {
	t.Parallel()
	for servers, want := range map[int]int{3: 0, 4: 39, 5: 69} { // down to 51 and 41 logs on each of three
		logs := Logs(64)
		var streams []*jetstream.StreamInfo
		for _, name := range logs.Streams {
			streams = append(streams, streamOn(name, "a", "b", "c"))
		}
		got := 0
		_, err := NewPlacement(streams, fiveServers()[:servers]...).Balance(logs, func(p *Placement, m Move) (*Placement, error) {
			got++
			return p.Predict(m), nil
		})
		testutil.Must(t, err)
		if got != want {
			t.Errorf("moves for %d servers: got %d, want %d", servers, got, want)
		}
	}
}

func TestBalanceGivesUpIfNATSAvoidsTheFreeServer(t *testing.T) {
	t.Parallel()
	shards := Shards(8, 8)
	streams := unreplicated("e", 50)
	for _, name := range shards.Streams {
		streams = append(streams, streamOn(name, "a", "b", "c"))
	}
	if _, err := NewPlacement(streams, fiveServers()...).Balance(shards, predict); !errors.Is(err, ErrUneven) {
		t.Errorf("got %v, want %v", err, ErrUneven)
	}
}

func TestBalanceLeavesAStreamThatIsOnEveryServer(t *testing.T) {
	t.Parallel()
	shards := Shards(8, 8)
	streams := append(unreplicated("e", 50), streamOn(spareStreams()[0], fiveServers()...))
	for _, name := range shards.Streams {
		streams = append(streams, streamOn(name, "a", "b", "c"))
	}
	_, _ = NewPlacement(streams).Balance(shards, func(p *Placement, m Move) (*Placement, error) { // it stays uneven
		if m.Stream == spareStreams()[0] {
			t.Fatalf("got the move %+v, which has no destination", m)
		}
		return p.Predict(m), nil
	})
}

func TestServersOfOtherClustersAreNoDestinations(t *testing.T) {
	t.Parallel()
	own, remote := streamOn("A", "a", "b", "c"), streamOn("B", "x", "y", "z")
	own.Cluster.Name, remote.Cluster.Name = "east", "west"
	got := NewPlacement(sameCluster([]*jetstream.StreamInfo{remote, own}, own)).Servers()
	if want := []string{"a", "b", "c"}; !slices.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
}

func TestMoverWaitsUntilEachStreamWasCurrent(t *testing.T) {
	t.Parallel()
	for fault, apply := range map[string]func(*jetstream.ClusterInfo){
		"a move that has not added its replica": func(c *jetstream.ClusterInfo) { c.Desired = &jetstream.DesiredClusterInfo{} },
		"a fourth replica":                      func(c *jetstream.ClusterInfo) { c.Replicas = append(c.Replicas, c.Replicas[0]) },
		"a lagging replica":                     func(c *jetstream.ClusterInfo) { c.Replicas[1].Current = false },
		"a silent replica":                      func(c *jetstream.ClusterInfo) { c.Replicas[1].Active = 2 * silentAfter },
	} {
		healthy := []*jetstream.StreamInfo{streamOn("A", "a", "b", "c"), streamOn("B", "a", "b", "c")}
		faulty := slices.Clone(healthy)
		faulty[1] = streamOn("B", "a", "b", "c")
		apply(faulty[1].Cluster)
		m := Mover{Streams: []string{"A", "B"}}
		seen := make(map[string]bool)
		if m.pending(faulty, seen, silentAfter) == "" {
			t.Errorf("%s: got no wait, want one", fault)
		}
		if got := m.pending(healthy, seen, silentAfter); got != "" {
			t.Errorf("after %s: got %q, want no wait", fault, got)
		}
	}
}

func TestServerThatGetsAStreamBackIsNotDown(t *testing.T) {
	t.Parallel()
	m := Mover{Streams: []string{"S"}}
	streams := []*jetstream.StreamInfo{streamOn("S", "a", "b", "c", "d")}
	streams[0].Cluster.Replicas[2].Active = time.Hour
	if err := m.findDown(streams); !errors.Is(err, ErrServerDown) {
		t.Errorf("without a move: got %v, want %v", err, ErrServerDown)
	}
	streams[0].Config.Replicas = 3
	testutil.Must(t, m.findDown(streams))
}
