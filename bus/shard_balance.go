package bus

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"

	"github.com/nats-io/nats.go/jetstream"

	"github.com/usher-audiences/usher/internal/retry"
)

// NATS puts a new stream on the servers with the fewest replicated streams and consumers. That
// evens out their total, but not the shards: one of five servers can get six of eight, and a
// server that was added later gets all.

const (
	apiPeerEvacuate = "$JS.API.STREAM.PEER.EVACUATE."
	// shareTolerance is by how many percentage points a server may exceed an even share.
	shareTolerance = 10
	shardMovesMax  = 3 * shardsMax
	codeNotAPeer   = 10040
)

var errShardsMoving = errors.New("a snapshot shard is moving or has no leader")

// shardPlacement is which servers hold which shards.
type shardPlacement struct {
	inst    *Installation
	holders [][]string     // by shard
	held    map[string]int // partitions, by server; it has every known server
}

// newShardPlacement reads the placement from the installation's streams. A server that holds
// none of them is known only if it is named.
func newShardPlacement(inst *Installation, streams []*jetstream.StreamInfo, servers ...string) (*shardPlacement, error) {
	names := inst.Snapshots().Streams()
	p := &shardPlacement{inst: inst, holders: make([][]string, len(names)), held: make(map[string]int)}
	for _, info := range streams {
		if info.Cluster == nil || info.Cluster.Leader == "" {
			continue
		}
		holders := []string{info.Cluster.Leader}
		for _, replica := range info.Cluster.Replicas {
			holders = append(holders, replica.Name)
		}
		servers = append(servers, holders...)
		if shard := slices.Index(names, info.Config.Name); shard >= 0 {
			p.holders[shard] = holders
		}
	}
	for _, server := range servers {
		p.held[server] = 0
	}
	for shard, holders := range p.holders {
		if len(holders) != inst.Replicas {
			return nil, errShardsMoving
		}
		for _, server := range holders {
			p.held[server] += p.partitions(shard)
		}
	}
	return p, nil
}

func (p *shardPlacement) partitions(shard int) int {
	return (p.inst.Partitions - shard + len(p.holders) - 1) / len(p.holders)
}

// shardMove takes a shard's replica off a server. NATS chooses where it goes.
type shardMove struct{ stream, from string }

// nextMove returns a move that relieves a server with too large a share, or nil if there is none.
// It prefers the shards whose busiest possible destination holds the fewest. Pick chooses among
// those at random, because NATS may undo the same move every time.
func (p *shardPlacement) nextMove(pick func(n int) int) *shardMove {
	shards := make(map[string]int)
	for _, server := range slices.Concat(p.holders...) {
		shards[server]++
	}
	byRank := make(map[int][]shardMove)
	for shard, holders := range p.holders {
		least, busiest := p.inst.Partitions, 0 // of the possible destinations
		for server, held := range p.held {
			if !slices.Contains(holders, server) {
				least, busiest = min(least, held), max(busiest, shards[server])
			}
		}
		for _, from := range holders {
			if p.overloaded(from) && least+p.partitions(shard) < p.held[from] {
				rank := busiest - shards[from]
				byRank[rank] = append(byRank[rank], shardMove{p.inst.Snapshots().Stream(shard), from})
			}
		}
	}
	if len(byRank) == 0 {
		return nil
	}
	best := byRank[slices.Min(slices.Collect(maps.Keys(byRank)))]
	return &best[pick(len(best))]
}

func (p *shardPlacement) overloaded(server string) bool {
	servers := len(p.held)
	return 100*p.held[server]*servers > p.inst.Partitions*(100*p.inst.Replicas+shareTolerance*servers)
}

// balanceNewShards is [Restoration.BalanceShards] while the shards are empty and cheap to move.
func (c *Conn) balanceNewShards(ctx context.Context, inst *Installation) {
	if !c.clustered.Load() || inst.SnapshotShards < 2 {
		return
	}
	if state, err := c.StreamState(ctx, inst.Snapshots().Stream(0)); err == nil && state.Last == 0 {
		c.Restoration().BalanceShards(ctx, inst)
	}
}

// BalanceShards moves replicas of snapshot shards off servers that hold too many. A failure is
// only logged: the installation works either way, and [Examine] reports an imbalance.
//
// It leaves unreplicated shards alone. To move a restored one, NATS may begin its restore again, and stall.
func (r *Restoration) BalanceShards(ctx context.Context, inst *Installation) {
	if inst.Replicas == 1 || inst.SnapshotShards < 2 {
		return
	}
	if err := r.conn.balanceShards(ctx, inst); err != nil && ctx.Err() == nil {
		r.conn.log.Warn("the snapshot shards may be spread unevenly; `usher doctor` says how to move them", "err", err)
	}
}

func (c *Conn) balanceShards(ctx context.Context, inst *Installation) error {
	var move *shardMove
	for range shardMovesMax {
		p, err := c.awaitPlacement(ctx, inst, move)
		if err != nil {
			return err
		}
		if move = p.nextMove(rand.IntN); move == nil {
			return nil
		}
		c.log.Info("moving a snapshot shard to spread the replicas evenly", "stream", move.stream, "from", move.from)
		err = c.call(ctx, &c.limiters.api, apiPeerEvacuate+move.stream, map[string]string{"peer": move.from}, nil)
		if err != nil && !Passes(err) && !isCode(err, codeNotAPeer) { // else another node was faster
			return err
		}
	}
	return fmt.Errorf("no balance after %d moves", shardMovesMax)
}

// awaitPlacement returns the placement once no shard is moving and a move, if any, is done.
func (c *Conn) awaitPlacement(ctx context.Context, inst *Installation, move *shardMove) (*shardPlacement, error) {
	ctx, cancel := context.WithTimeout(ctx, c.cfg.Patience)
	defer cancel()
	for attempts := 0; ; attempts++ {
		var streams []*jetstream.StreamInfo
		list := c.js.ListStreams(ctx)
		for info := range list.Info() {
			streams = append(streams, info)
		}
		p, err := newShardPlacement(inst, streams)
		if err == nil && move != nil && slices.Contains(p.holders[slices.Index(inst.Snapshots().Streams(), move.stream)], move.from) {
			err = errShardsMoving
		}
		if err = errors.Join(list.Err(), err); err == nil || retry.Sleep(ctx, backoff(attempts/4)) != nil {
			return p, err
		}
	}
}
