package node

import "github.com/prometheus/client_golang/prometheus"

// RegisterMetrics adds a collector to the metrics that the node serves at /metrics.
func (n *Node) RegisterMetrics(c prometheus.Collector) error { return n.metrics.Register(c) }
