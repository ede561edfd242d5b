package node

import (
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/usher-audiences/usher/actors"
	"github.com/usher-audiences/usher/cluster"
	"github.com/usher-audiences/usher/rules/membership"
)

// instruments are the metrics that are recorded as the node works, unlike those that are read from its status
// at each scrape.
type instruments struct {
	latency        prometheus.Histogram
	recentLatency  *latencyWindow // the same over the last minutes, for the status
	lateness       prometheus.Histogram
	recentLateness *latencyWindow // likewise
	takeover       prometheus.Histogram
	handOver       prometheus.Histogram
	standstill     prometheus.Histogram
	gap            *prometheus.HistogramVec // by cause
	tracer         actors.Tracer            // nil without tracing
}

// durationBuckets range from a millisecond in normal operation to minutes after a failure.
func durationBuckets() []float64 {
	return []float64{.0005, .001, .0025, .005, .01, .025, .05, .1, .25, .5, 1, 2.5, 5, 10, 30, 60, 300}
}

func durations(name, help string) prometheus.HistogramOpts {
	return prometheus.HistogramOpts{Name: name, Help: help, Buckets: durationBuckets()}
}

func newInstruments(tracer actors.Tracer) instruments {
	o := instruments{
		tracer: tracer, recentLatency: new(latencyWindow), recentLateness: new(latencyWindow),
		latency: prometheus.NewHistogram(durations("usher_transition_latency_seconds",
			"Time from storing an event or trait update to the acknowledgement of a resulting transition.")),
		lateness: prometheus.NewHistogram(durations("usher_deadline_lateness_seconds",
			"Time from a deadline, such as the end of a window, to the acknowledgement of a resulting transition.")),
		takeover: prometheus.NewHistogram(durations("usher_takeover_duration_seconds",
			"Time for a partition to catch up with its log after starting on this node.")),
		handOver: prometheus.NewHistogram(durations("usher_handover_duration_seconds",
			"Time to save and release a partition during a handover.")),
		standstill: prometheus.NewHistogram(durations("usher_handover_standstill_seconds",
			"Time for which a partition was not served during a handover.")),
		gap: prometheus.NewHistogramVec(durations("usher_ownership_gap_seconds",
			"Time for which a partition had no owner, by cause of the ownership change."), []string{"cause"}),
	}
	for _, cause := range ownershipCauses() {
		o.gap.WithLabelValues(string(cause)) // export the series from the start, at 0
	}
	return o
}

func ownershipCauses() []cluster.Cause {
	return []cluster.Cause{cluster.First, cluster.Join, cluster.Leave, cluster.Evicted, cluster.Forced}
}

// collectors returns the instruments for a registry.
func (o instruments) collectors() []prometheus.Collector {
	return []prometheus.Collector{o.latency, o.lateness, o.takeover, o.handOver, o.standstill, o.gap}
}

// TookOver records the duration of a takeover.
func (o instruments) TookOver(_ int, took time.Duration) { o.takeover.Observe(clampedSeconds(took)) }

// HandedOver records the duration of a handover.
func (o instruments) HandedOver(_ int, took, stood time.Duration) {
	o.handOver.Observe(clampedSeconds(took))
	o.standstill.Observe(clampedSeconds(stood))
}

// recorded records the ownership gap of a change of owner.
func (o instruments) recorded(h cluster.HandOver) {
	o.gap.WithLabelValues(string(h.Cause)).Observe(clampedSeconds(h.Took))
}

// acknowledged records a transition's latency, by the servers' clock at both ends. It skips transitions from
// a rule change, which wait for a sweep over all users.
func (o instruments) acknowledged(t *membership.Transition, stored int64, now time.Time) {
	switch {
	case t.Cause == membership.CauseRuleChanged:
	case stored != 0:
		took := now.Sub(time.Unix(0, stored))
		o.latency.Observe(clampedSeconds(took))
		o.recentLatency.count(took)
	case t.Position.Seq == 0:
		took := now.Sub(time.UnixMilli(t.Position.At))
		o.lateness.Observe(clampedSeconds(took))
		o.recentLateness.count(took)
	}
}

// clampedSeconds converts a duration for a metric. Clock offsets are known only to a few milliseconds, so a
// negative duration counts as 0.
func clampedSeconds(d time.Duration) float64 { return max(0, d.Seconds()) }
