package node

import (
	"context"
	"errors"
	"sync"

	"github.com/nats-io/nats.go"
	"github.com/prometheus/client_golang/prometheus"

	"github.com/usher-audiences/usher/internal/wire/ingest"
	"github.com/usher-audiences/usher/internal/wire/natsconf"
)

// receiveBatches starts storing producers' batches, and registers their metric.
func receiveBatches(n *Node) (*ingest.Receiver, error) {
	files := &natsFiles{nc: n.conn.NATS()}
	r, err := ingest.Receive(files.nc, ingest.ReceiverConfig{Partitions: n.installation.Partitions, Now: n.conn.Now, Permitted: files.current})
	if err != nil {
		return nil, err
	}
	n.metrics.MustRegister(batchedCounter(r))
	return r, nil
}

func batchedCounter(r *ingest.Receiver) prometheus.Collector {
	return prometheus.NewCounterFunc(
		prometheus.CounterOpts{Name: "usher_batched_messages_total", Help: "Events and trait updates that this node stored from producers' batches."},
		func() float64 { return float64(r.Stored()) })
}

// natsFiles checks the server's configuration files. An older server logs each check, so
// that result is kept until the next reconnect.
type natsFiles struct {
	nc *nats.Conn

	mu         sync.Mutex
	outdated   bool
	reconnects uint64
}

func (f *natsFiles) current() bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	reconnects := f.nc.Stats().Reconnects
	if f.outdated && reconnects == f.reconnects {
		return false
	}
	err := natsconf.Check(context.Background(), f.nc)
	f.outdated, f.reconnects = errors.Is(err, natsconf.ErrOutdated), reconnects
	return err == nil
}
