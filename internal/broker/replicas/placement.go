// Package replicas spreads the replicas of streams evenly over a cluster's servers.
//
// NATS never moves a stream to a new server by itself, and places a replica on the server with the fewest
// replicated streams and consumers. That evens out their total, but not the shards: one of five servers can get
// six of eight. A client can take a replica off a server. To choose where it goes, it needs server tags, which
// existing clusters lack and which restrict a stream's repair. So each move is chosen from the placement that the
// last one left.
package replicas

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"

	"github.com/nats-io/nats.go/jetstream"

	"github.com/usher-audiences/usher/bus/subject"
)

// fruitlessMax is how many moves in a row may fail to make a group more even than it has been.
const fruitlessMax = 24

// ErrUneven means that NATS keeps placing a group's replicas on servers that have enough.
var ErrUneven = errors.New("NATS keeps choosing the same servers")

// Group is a set of streams that is spread on its own.
type Group struct {
	Name    string
	Streams []string
	weights []int // by stream
	// tolerance is by how many percentage points a server may exceed an even share.
	tolerance int
	// onlySure allows only the moves that help wherever NATS puts the replica.
	onlySure bool
}

// Shards is the group of the snapshot shards. Each counts for as much as it has partitions.
func Shards(layout subject.SnapshotLayout, partitions int) Group {
	g := Group{Name: "snapshots", Streams: layout.Streams(), tolerance: 10}
	g.weights = make([]int, len(g.Streams))
	for p := range partitions {
		g.weights[p%len(g.weights)]++
	}
	return g
}

// Logs is the group of the partitions' logs.
func Logs(partitions int) Group {
	var streams []string
	for p := range partitions {
		streams = append(streams, subject.LogStream(p))
	}
	return Group{Name: "logs", Streams: streams, weights: slices.Repeat([]int{1}, partitions), tolerance: 5}
}

// Others is the group of the remaining streams. They are few, so it is not worth a move that may not help.
func Others(streams []string) Group {
	return Group{Name: "other streams", Streams: streams, weights: slices.Repeat([]int{1}, len(streams)), tolerance: 5, onlySure: true}
}

// spareStreams are small, and no event waits for them.
func spareStreams() []string {
	return []string{subject.StreamStrays, subject.StreamRejected, subject.StreamParked, subject.StreamSyncState, "KV_" + subject.BucketDefinitions}
}

// Move takes a stream's replica, or its leadership, off a server.
type Move struct {
	Stream string `json:"stream"`
	From   string `json:"from"`
	To     string `json:"to"` // NATS chooses a replica's, so that is empty until the move is made or predicted
}

// Placement is which servers hold which streams.
type Placement struct {
	servers []string            // sorted
	holders map[string][]string // by stream, sorted; it lacks those that are moving or have no leader
	leaders map[string]string   // of the same streams
}

// NewPlacement reads the placement from the streams' state. A server that holds none of them is known only if it
// is named.
func NewPlacement(streams []*jetstream.StreamInfo, servers ...string) *Placement {
	p := &Placement{servers: slices.Clone(servers), holders: make(map[string][]string), leaders: make(map[string]string)}
	for _, info := range streams {
		if !hasLeader(info) {
			continue
		}
		holders := []string{info.Cluster.Leader}
		for _, replica := range info.Cluster.Replicas {
			holders = append(holders, replica.Name)
		}
		slices.Sort(holders)
		p.servers = append(p.servers, holders...)
		if !isMoving(info) {
			p.holders[info.Config.Name] = holders
			p.leaders[info.Config.Name] = info.Cluster.Leader
		}
	}
	slices.Sort(p.servers)
	p.servers = slices.Compact(p.servers)
	return p
}

func hasLeader(info *jetstream.StreamInfo) bool {
	return info != nil && info.Cluster != nil && info.Cluster.Leader != ""
}

// isMoving needs more than the number of replicas, which is as usual at the start and the end of a move.
func isMoving(info *jetstream.StreamInfo) bool {
	return info.Cluster.Desired != nil || len(info.Cluster.Replicas)+1 > info.Config.Replicas
}

// Servers returns the names of the known servers, in order.
func (p *Placement) Servers() []string { return p.servers }

// StreamsOn returns the streams of which a server has a replica, in order.
func (p *Placement) StreamsOn(server string) []string {
	elsewhere := func(stream string) bool { return !slices.Contains(p.holders[stream], server) }
	return slices.DeleteFunc(slices.Sorted(maps.Keys(p.holders)), elsewhere)
}

// Settled reports whether every stream of a group has a leader and is not moving.
func (p *Placement) Settled(g Group) bool {
	return !slices.ContainsFunc(g.Streams, func(stream string) bool { return p.holders[stream] == nil })
}

// Share returns the percentage of a group that a server holds.
func (p *Placement) Share(g Group, server string) float64 {
	return 100 * float64(p.held(g)[server]) / float64(sum(g.weights))
}

// Even reports whether no move would relieve a server with too large a share of a group.
func (p *Placement) Even(g Group) bool { return len(p.bestMoves(g)) == 0 }

// held returns the weight of a group's streams on each server.
func (p *Placement) held(g Group) map[string]int {
	held := make(map[string]int)
	for i, stream := range g.Streams {
		for _, server := range p.holders[stream] {
			held[server] += g.weights[i]
		}
	}
	return held
}

// counts returns how many of the streams each server holds.
func (p *Placement) counts(streams []string) map[string]int {
	counts := make(map[string]int)
	for _, stream := range streams {
		for _, server := range p.holders[stream] {
			counts[server]++
		}
	}
	return counts
}

// destinations returns the servers to which NATS can move a stream's replica.
func (p *Placement) destinations(stream string) []string {
	return slices.DeleteFunc(slices.Clone(p.servers), func(server string) bool { return slices.Contains(p.holders[stream], server) })
}

// bestMoves returns the moves that can relieve a server with too large a share. Of those, it keeps the ones whose
// busiest possible destination holds the fewest streams, compared with their source.
func (p *Placement) bestMoves(g Group) []Move {
	held, counts := p.held(g), p.counts(g.Streams)
	total := sum(slices.Collect(maps.Values(held)))
	limit := 100*total + g.tolerance*len(p.servers)*sum(g.weights)
	byRank := make(map[int][]Move)
	for i, stream := range g.Streams {
		least, busiest := total, 0
		for _, server := range p.destinations(stream) {
			least = min(least, held[server])
			busiest = max(busiest, counts[server])
		}
		for _, from := range p.holders[stream] {
			overloaded := 100*held[from]*len(p.servers) > limit
			rank := busiest - counts[from]
			mayHelp := least+g.weights[i] < held[from]
			sure := rank < -1
			if overloaded && mayHelp && (sure || !g.onlySure) {
				byRank[rank] = append(byRank[rank], Move{Stream: stream, From: from})
			}
		}
	}
	if len(byRank) == 0 {
		return nil
	}
	return byRank[slices.Min(slices.Collect(maps.Keys(byRank)))]
}

// roomMoves returns the moves of a spare stream off a server with the least of a group.
func (p *Placement) roomMoves(g Group) (moves []Move) {
	held := p.held(g)
	least := slices.MinFunc(p.servers, func(a, b string) int { return cmp.Compare(held[a], held[b]) })
	for _, stream := range spareStreams() {
		for _, server := range p.holders[stream] {
			if held[server] == held[least] && len(p.destinations(stream)) > 0 {
				moves = append(moves, Move{Stream: stream, From: server})
			}
		}
	}
	return moves
}

// imbalance falls with every move from a server to one that then still holds less of the group.
func (p *Placement) imbalance(g Group) (squares int) {
	for _, weight := range p.held(g) {
		squares += weight * weight
	}
	return squares
}

// Destination returns the server that holds a move's stream after it, but not in p.
func (p *Placement) Destination(m Move, after *Placement) string {
	for _, server := range after.holders[m.Stream] {
		if !slices.Contains(p.holders[m.Stream], server) {
			return server
		}
	}
	return ""
}

// Predict returns the likely placement after a move. Unlike NATS, it does not count consumers.
func (p *Placement) Predict(m Move) *Placement {
	counts := p.counts(slices.Collect(maps.Keys(p.holders)))
	to := slices.MinFunc(p.destinations(m.Stream), func(a, b string) int { return cmp.Compare(counts[a], counts[b]) })
	holders := slices.Clone(p.holders[m.Stream])
	holders[slices.Index(holders, m.From)] = to
	slices.Sort(holders)
	next := &Placement{servers: p.servers, holders: maps.Clone(p.holders), leaders: maps.Clone(p.leaders)}
	next.holders[m.Stream] = holders
	if p.leaders[m.Stream] == m.From {
		next.leaders[m.Stream] = holders[0]
	}
	return next
}

// Balance calls move until a group is even, and returns the last placement, also with an error. Move gets the
// present placement and returns the next.
//
// While moves help, it takes the first of the best, so that a dry run predicts them. One that does not help shows
// that NATS passes over the server with the least of the group, because that has as many streams in total as
// another. NATS breaks such a tie by free storage, and so in the same way every time. Balance then alternates
// between making room on that server and a best move at random. It ends, because the imbalance cannot fall for ever.
func (p *Placement) Balance(g Group, move func(*Placement, Move) (*Placement, error)) (*Placement, error) {
	random := rand.New(rand.NewPCG(1, 1))
	lowest := p.imbalance(g)
	for fruitless := 0; ; {
		best := p.bestMoves(g)
		if len(best) == 0 {
			return p, nil
		}
		if fruitless == fruitlessMax {
			return p, fmt.Errorf("the %s are still spread unevenly: %w", g.Name, ErrUneven)
		}
		chosen := best[0]
		if room := p.roomMoves(g); fruitless%2 == 1 && len(room) > 0 {
			chosen = room[random.IntN(len(room))]
		} else if fruitless > 0 {
			chosen = best[random.IntN(len(best))]
		}
		next, err := move(p, chosen)
		if err != nil {
			return p, err
		}
		p = next
		fruitless++
		if now := p.imbalance(g); now < lowest {
			lowest = now
			fruitless = 0
		}
	}
}

func sum(numbers []int) (total int) {
	for _, n := range numbers {
		total += n
	}
	return total
}
