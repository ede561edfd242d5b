package node

import (
	"github.com/prometheus/client_golang/prometheus"

	"github.com/usher-audiences/usher/internal/ingest"
)

// receiveBatches starts storing producers' batches, and registers their metric.
func receiveBatches(n *Node) (*ingest.Receiver, error) {
	r, err := ingest.Receive(n.conn.NATS(), ingest.ReceiverConfig{Partitions: n.installation.Partitions, Now: n.conn.Now})
	if err != nil {
		return nil, err
	}
	n.metrics.MustRegister(prometheus.NewCounterFunc(
		prometheus.CounterOpts{Name: "usher_batched_messages_total", Help: "Events and trait updates that this node stored from producers' batches."},
		func() float64 { return float64(r.Stored()) }))
	return r, nil
}
