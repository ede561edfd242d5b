package bus

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"

	"github.com/nats-io/nats.go/jetstream"
)

const checkShards = "shards"

// shards reports an unsharded installation, and each server's share of the snapshots.
func (e *examination) shards(streams []*jetstream.StreamInfo) {
	if e.inst.SnapshotShards == 0 {
		e.add(Note, checkShards, "", "all snapshots are in one stream", "the first node of this build migrates them to shards, and needs storage for a copy (docs/upgrade.md)")
		return
	}
	if e.nc.ConnectedClusterName() == "" {
		return
	}
	var servers []string
	for i := range e.statistics {
		if s := &e.statistics[i]; s.Statistics.JetStream != nil {
			servers = append(servers, s.Server.Name)
		}
	}
	p, err := newShardPlacement(&e.inst, streams, servers...)
	if err != nil {
		e.add(Note, checkShards, "", err.Error(), "check again shortly")
		return
	}
	var shares []string
	for _, server := range slices.Sorted(maps.Keys(p.held)) {
		shares = append(shares, fmt.Sprintf("%s %.0f%%", server, 100*float64(p.held[server])/float64(e.inst.Partitions)))
	}
	found := "share of the snapshots per server: " + strings.Join(shares, ", ")
	move := p.nextMove(rand.IntN)
	if move == nil {
		e.add(Fine, checkShards, "", found, "")
		return
	}
	e.add(Warning, checkShards, "", found, fmt.Sprintf("move a replica, as the nodes' user, and check again (docs/cluster.md): `nats --inbox-prefix _USHER request '%s' '{\"peer\":%q}'`",
		apiPeerEvacuate+move.stream, move.from))
}
