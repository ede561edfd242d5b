package main

import (
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/usher-audiences/usher/internal/base/keypair"
)

// certificateMetrics exports when the certificates that a process presents expire, by their flag.
type certificateMetrics struct {
	remaining, validity *prometheus.Desc
	pairs               map[string]*keypair.Files
}

// newCertificateMetrics follows the certificates for NATS and for the gateway, where there are any. It fails if one
// is unreadable.
func newCertificateMetrics(conn *connFlags, events *gatewayFlags) (*certificateMetrics, error) {
	labels := []string{"flag"}
	m := &certificateMetrics{
		remaining: prometheus.NewDesc("usher_certificate_remaining_seconds", "Time until the TLS certificate expires.", labels, nil),
		validity:  prometheus.NewDesc("usher_certificate_validity_seconds", "Time for which the TLS certificate was issued.", labels, nil),
		pairs:     make(map[string]*keypair.Files),
	}
	if err := m.follow("tls-cert", conn.tlsCert, conn.tlsKey); err != nil {
		return nil, err
	}
	return m, m.follow(events.prefix+"https-cert", events.cert, events.key)
}

func (m *certificateMetrics) follow(flag, cert, key string) error {
	if cert == "" || key == "" { // the flags' own checks refuse one without the other
		return nil
	}
	pair, err := keypair.Load(cert, key, nil) // whatever presents the pair logs its renewals
	if err != nil {
		return usagef("--%s: %w", flag, err)
	}
	m.pairs[flag] = pair
	return nil
}

// Describe implements [prometheus.Collector].
func (m *certificateMetrics) Describe(out chan<- *prometheus.Desc) {
	out <- m.remaining
	out <- m.validity
}

// Collect implements [prometheus.Collector].
func (m *certificateMetrics) Collect(out chan<- prometheus.Metric) {
	for flag, pair := range m.pairs {
		leaf := pair.Current().Leaf
		out <- prometheus.MustNewConstMetric(m.remaining, prometheus.GaugeValue, time.Until(leaf.NotAfter).Seconds(), flag)
		out <- prometheus.MustNewConstMetric(m.validity, prometheus.GaugeValue, leaf.NotAfter.Sub(leaf.NotBefore).Seconds(), flag)
	}
}
