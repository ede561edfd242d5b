package ingress

import (
	"net/http"
	"strconv"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/collectors"
	"github.com/prometheus/client_golang/prometheus/promhttp"

	"github.com/usher-audiences/usher/bus/gateway"
)

// Metrics counts a gateway's requests and events. No label value comes from
// a request, so clients cannot add series.
type Metrics struct {
	*prometheus.Registry
	requests *prometheus.CounterVec
	events   *prometheus.CounterVec
	traits   *prometheus.CounterVec
	duration prometheus.Histogram
}

func newMetrics() *Metrics {
	m := &Metrics{
		Registry: prometheus.NewRegistry(),
		requests: prometheus.NewCounterVec(prometheus.CounterOpts{
			Name: "usher_gateway_requests_total",
			Help: "HTTP requests by write key name, status and error code.",
		}, []string{"key", "status", "reason"}),
		events: prometheus.NewCounterVec(prometheus.CounterOpts{
			Name: "usher_gateway_events_total",
			Help: "Events of successful requests by write key name, result (accepted, rejected or dropped) and reason.",
		}, []string{"key", "result", "reason"}),
		traits: prometheus.NewCounterVec(prometheus.CounterOpts{
			Name: "usher_gateway_dropped_traits_total",
			Help: "Server-only traits that were removed from accepted events, by write key name.",
		}, []string{"key"}),
		duration: prometheus.NewHistogram(prometheus.HistogramOpts{
			Name:    "usher_gateway_ingest_duration_seconds",
			Help:    "Time from the start of a request until its events were stored.",
			Buckets: prometheus.ExponentialBuckets(0.0005, 3, 10),
		}),
	}
	m.MustRegister(m.requests, m.events, m.traits, m.duration)
	return m
}

// Observe implements [gateway.Observer].
func (m *Metrics) Observe(r *gateway.Report) {
	m.requests.WithLabelValues(r.Key, strconv.Itoa(r.Status), r.Reason).Inc()
	for outcome, n := range r.Events {
		m.events.WithLabelValues(r.Key, string(outcome.Result), outcome.Reason).Add(float64(n))
	}
	if r.DroppedTraits > 0 {
		m.traits.WithLabelValues(r.Key).Add(float64(r.DroppedTraits))
	}
	if r.Events != nil {
		m.duration.Observe(r.Duration.Seconds())
	}
}

// Handler serves /metrics for a gateway without a node, and adds the process's metrics.
// Call it at most once.
func (m *Metrics) Handler() http.Handler {
	m.MustRegister(collectors.NewGoCollector(), collectors.NewProcessCollector(collectors.ProcessCollectorOpts{}))
	mux := http.NewServeMux()
	mux.Handle("GET /metrics", promhttp.HandlerFor(m, promhttp.HandlerOpts{}))
	return mux
}
