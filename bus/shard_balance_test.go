package bus

import (
	"maps"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/nats-io/nats.go/jetstream"
)

// TestMovesBalanceFiveServers starts from random placements. As in NATS, a replica goes to the
// server with the fewest streams. Besides the shards, three servers may have many more.
func TestMovesBalanceFiveServers(t *testing.T) {
	t.Parallel()
	servers := []string{"a", "b", "c", "d", "e"}
	for seed := range uint64(2000) {
		r := rand.New(rand.NewPCG(seed, 1))
		inst := (&Installation{Partitions: []int{8, 16, 64, 100}[seed%4], Replicas: 3}).sharded()
		holders, others := make(map[string][]string), make(map[string]int)
		for i, server := range servers {
			if others[server] = r.IntN(2); i < 3 && seed%5 < 2 {
				others[server] += 50
			}
		}
		for _, stream := range inst.Snapshots().Streams() {
			for _, i := range r.Perm(3 + int(seed%3))[:3] {
				holders[stream] = append(holders[stream], servers[i])
			}
		}
		for moves := 0; ; moves++ {
			p, err := newShardPlacement(inst, streamsOn(holders), servers...)
			check(t, err)
			move := p.nextMove(r.IntN)
			if move == nil || moves == shardMovesMax {
				if most := slices.Max(slices.Collect(maps.Values(p.held))); 100*most > 70*inst.Partitions {
					t.Fatalf("seed %d: %v after %d moves", seed, p.held, moves)
				}
				break
			}
			on := holders[move.stream]
			free := slices.DeleteFunc(slices.Clone(servers), func(server string) bool { return slices.Contains(on, server) })
			r.Shuffle(len(free), func(i, j int) { free[i], free[j] = free[j], free[i] })
			streams := maps.Clone(others)
			for _, server := range slices.Concat(slices.Collect(maps.Values(holders))...) {
				streams[server]++
			}
			on[slices.Index(on, move.from)] = slices.MinFunc(free, func(a, b string) int { return streams[a] - streams[b] })
		}
	}
}

func streamsOn(holders map[string][]string) (streams []*jetstream.StreamInfo) {
	for name, on := range holders {
		streams = append(streams, &jetstream.StreamInfo{
			Config:  jetstream.StreamConfig{Name: name},
			Cluster: &jetstream.ClusterInfo{Leader: on[0], Replicas: []*jetstream.PeerInfo{{Name: on[1]}, {Name: on[2]}}},
		})
	}
	return streams
}
