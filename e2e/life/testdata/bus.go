package bus

import (
	"context"
	"encoding/json"

	"github.com/nats-io/nats.go"

	"github.com/usher-audiences/usher/internal/probe"
)

// serveProbes answers the benchmark's requests, one at a time.
func (b *Bus) serveProbes(ctx context.Context) {
	b.nc.Subscribe("life.*", func(m *nats.Msg) {
		value, err := b.runProbe(ctx, m.Subject)
		if err != nil {
			b.log.Error("a probe failed", "probe", m.Subject, "err", err)
		}
		data, _ := json.Marshal(value)
		m.Respond(data)
	})
}

func (b *Bus) runProbe(ctx context.Context, name string) (any, error) {
	switch name {
	case "life.cpu":
		return probe.CPU()
	case "life.node-heap":
		return probe.NodeHeap(), nil
	case "life.server-heap":
		return probe.ServerHeap(), nil
	case "life.deadlines":
		return probe.Deadlines(), nil
	case "life.wake":
		probe.Wake()
	case "life.purge":
		probe.Purges.Pass()
	case "life.rewrite":
		probe.Rewrites.Pass()
	case "life.follow": // a local copy otherwise catches up within a minute
		for _, shard := range b.ownCopy.Load().shards {
			if err := shard.catchUp(ctx, nil); err != nil {
				return nil, err
			}
		}
	}
	return nil, nil
}
