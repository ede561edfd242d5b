package node

import (
	"context"
	"net/http"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/usher-audiences/usher/internal/api"
	"github.com/usher-audiences/usher/internal/control"
	"github.com/usher-audiences/usher/internal/destination"
)

// destinationsTimeout bounds reading the destinations' status for a scrape or a query.
const destinationsTimeout = 2 * time.Second

// Destinations returns the service that runs the stored destinations on this node.
func (n *Node) Destinations() *destination.Service { return n.destinations }

func (n *Node) peerIDs() (ids []string) {
	for _, peer := range n.Peers() {
		ids = append(ids, peer.ID)
	}
	return ids
}

// destinationStatuses returns none while NATS is unavailable, which the rest of
// the status and the metrics report.
func (n *Node) destinationStatuses(ctx context.Context) []destination.Status {
	if !n.conn.NATS().IsConnected() {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, destinationsTimeout)
	defer cancel()
	all, err := n.destinations.Statuses(ctx)
	if err != nil {
		n.log.Debug("the status of the destinations is unavailable", "err", err)
		return nil
	}
	return all
}

// destinationCollector exports every destination of the installation, so all
// nodes export the same values.
type destinationCollector struct {
	statuses       func(context.Context) []destination.Status
	state, skipped *prometheus.Desc
	numbers        []metricOf[destination.Status]
}

func newDestinationCollector(statuses func(context.Context) []destination.Status) *destinationCollector {
	type status = *destination.Status
	c := &destinationCollector{
		statuses: statuses,
		state:    describe("destination_state", "1 for the state that the destination is in, else 0.", "destination", "kind", "audience", "state"),
		skipped:  describe("destination_skipped_total", "Transitions that were not sent, by reason.", "destination", "kind", "audience", "reason"),
	}
	add := func(kind prometheus.ValueType, name, help string, value func(status) float64) {
		c.numbers = append(c.numbers, metricOf[destination.Status]{describe(name, help, "destination", "kind", "audience"), kind, value})
	}
	gauge, counter := prometheus.GaugeValue, prometheus.CounterValue
	add(gauge, "destination_pending", "Transitions that wait for delivery.", func(s status) float64 { return float64(s.Pending) })
	add(gauge, "destination_lag_seconds", "Age of the oldest pending transition.", func(s status) float64 { return s.LagSeconds })
	add(gauge, "destination_dead_letters", "Dead letters that wait for a redrive.", func(s status) float64 { return float64(s.DeadLetters) })
	add(counter, "destination_delivered_total", "Transitions that the destination accepted.", func(s status) float64 { return float64(s.Delivered) })
	add(counter, "destination_failures_total", "Failed requests, except 429 responses.", func(s status) float64 { return float64(s.Failures) })
	add(counter, "destination_throttled_total", "429 responses.", func(s status) float64 { return float64(s.Throttled) })
	add(counter, "destination_gaps_total", "Times that a user's transitions were dropped unread.", func(s status) float64 { return float64(s.Gaps) })
	return c
}

// Describe implements prometheus.Collector.
func (c *destinationCollector) Describe(to chan<- *prometheus.Desc) {
	to <- c.state
	to <- c.skipped
	for _, number := range c.numbers {
		to <- number.desc
	}
}

// Collect implements prometheus.Collector.
func (c *destinationCollector) Collect(to chan<- prometheus.Metric) {
	all := c.statuses(context.Background())
	for i := range all {
		s := &all[i]
		send := func(desc *prometheus.Desc, kind prometheus.ValueType, value float64, more ...string) {
			labels := append([]string{s.Name, string(s.Kind), string(s.Audience)}, more...)
			if m, err := prometheus.NewConstMetric(desc, kind, value, labels...); err == nil { // a consumer's name may be invalid UTF-8
				to <- m
			}
		}
		for _, number := range c.numbers {
			send(number.desc, number.kind, number.value(s))
		}
		for _, state := range destination.States() {
			send(c.state, prometheus.GaugeValue, oneIf(state == s.State), string(state))
		}
		for _, reason := range destination.Skips() {
			send(c.skipped, prometheus.CounterValue, float64(s.Skipped[reason]), string(reason))
		}
	}
}

// destinationCommands are the requests that need this node's secrets or consumers.
func destinationCommands(s *destination.Service) []api.Query {
	return []api.Query{
		api.NewQuery(api.Spec{Subject: destination.SubjectTest, Summary: "Send a test request to a destination"},
			func(ctx context.Context, c *destination.TestCommand) (*destination.TestResult, error) {
				result, err := s.Test(ctx, c.Actor(), c.Name, &c.TestOptions)
				return result, destinationError(err)
			}),
		api.NewQuery(api.Spec{Subject: destination.SubjectRedrive, Summary: "Retry a destination's dead letters"},
			func(ctx context.Context, c *destination.Command) (*destination.Redriven, error) {
				result, err := s.RedriveAs(ctx, c.Actor(), c.Name)
				return result, destinationError(err)
			}),
		api.NewQuery(api.Spec{Subject: destination.SubjectDiscard, Summary: "Delete a destination's dead letters"},
			func(ctx context.Context, c *destination.Command) (*destination.Discarded, error) {
				result, err := s.DiscardAs(ctx, c.Actor(), c.Name)
				return result, destinationError(err)
			}),
	}
}

// destinationError never gives 503, on which clients repeat a request.
func destinationError(err error) error {
	switch code := control.CodeOf(err); {
	case err == nil:
		return nil
	case code == control.CodeNotFound:
		return api.Errorf(http.StatusNotFound, string(code), "%v", err)
	case code != "":
		return api.Errorf(http.StatusUnprocessableEntity, string(code), "%v", err)
	default:
		return api.Errorf(http.StatusInternalServerError, api.CodeInternal, "%v", err)
	}
}
