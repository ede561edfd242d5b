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

// ownID returns the node's entry of peerIDs, or the empty string while it is rejoining.
func (n *Node) ownID() string {
	if m := n.term.Load(); m != nil {
		return m.member.ID()
	}
	return ""
}

// finishWork waits for the busy workers while the node still serves, and leaves half of the time for the drain.
func (n *Node) finishWork(ctx context.Context) {
	if deadline, ok := ctx.Deadline(); ok {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, time.Until(deadline)/2)
		defer cancel()
	}
	n.destinations.FinishWork(ctx)
}

// destinationStatuses returns none while NATS is unavailable, which the rest of
// the status and the metrics report.
func (n *Node) destinationStatuses(ctx context.Context) []destination.Status {
	all, _ := n.deliveryOverview(ctx)
	return all
}

// deliveryOverview is destinationStatuses with the number of the clients' durable consumers.
func (n *Node) deliveryOverview(ctx context.Context) ([]destination.Status, int) {
	if !n.conn.NATS().IsConnected() {
		return nil, 0
	}
	ctx, cancel := context.WithTimeout(ctx, destinationsTimeout)
	defer cancel()
	all, consumers, err := n.destinations.Overview(ctx)
	if err != nil {
		n.log.Debug("the status of the destinations is unavailable", "err", err)
		return nil, 0
	}
	return all, consumers
}

// consumerStatuses returns none while NATS is unavailable, like destinationStatuses.
func (n *Node) consumerStatuses(ctx context.Context) []destination.Consumer {
	if !n.conn.NATS().IsConnected() {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, destinationsTimeout)
	defer cancel()
	all, err := destination.Consumers(ctx, n.conn.NATS())
	if err != nil {
		n.log.Debug("the status of the durable consumers is unavailable", "err", err)
	}
	return all
}

// newConsumerCollector exports the clients' durable consumers. All nodes export the same values.
func newConsumerCollector(statuses func(context.Context) []destination.Consumer) *collector {
	c := new(collector)
	pending := c.declare(gauge, "consumer_pending", "Transitions that a durable consumer has not acknowledged.", "consumer")
	lag := c.declare(gauge, "consumer_lag_seconds", "Age of a durable consumer's oldest pending transition.", "consumer")
	deadLetters := c.declare(gauge, "consumer_dead_letters", "A durable consumer's dead letters.", "consumer")
	c.collect = func(out scrape) {
		for _, s := range statuses(context.Background()) {
			pending(out, float64(s.Pending), s.Name)
			lag(out, s.LagSeconds, s.Name)
			deadLetters(out, float64(s.DeadLetters), s.Name)
		}
	}
	return c
}

// newDestinationCollector exports every destination of the installation, so all
// nodes export the same values.
func newDestinationCollector(statuses func(context.Context) []destination.Status) *collector {
	type status = *destination.Status
	c := new(collector)
	state := c.declare(gauge, "destination_state", "1 for the state that the destination is in, else 0.", "destination", "kind", "audience", "state")
	skipped := c.declare(counter, "destination_skipped_total", "Transitions that were not sent, by reason.", "destination", "kind", "audience", "reason")
	var numbers []metricOf[destination.Status]
	add := func(kind prometheus.ValueType, name, help string, value func(status) float64) {
		numbers = append(numbers, metricOf[destination.Status]{c.declare(kind, name, help, "destination", "kind", "audience"), value})
	}
	add(gauge, "destination_pending", "Transitions that wait for delivery.", func(s status) float64 { return float64(s.Pending) })
	add(gauge, "destination_lag_seconds", "Age of the oldest pending transition.", func(s status) float64 { return s.LagSeconds })
	add(gauge, "destination_dead_letters", "Dead letters that wait for a redrive.", func(s status) float64 { return float64(s.DeadLetters) })
	add(counter, "destination_delivered_total", "Transitions that the destination accepted.", func(s status) float64 { return float64(s.Delivered) })
	add(counter, "destination_deferred_total", "Messages that were put off until their channel's hours.", func(s status) float64 { return float64(s.Deferred) })
	add(counter, "destination_failures_total", "Failed requests, except 429 responses.", func(s status) float64 { return float64(s.Failures) })
	add(counter, "destination_throttled_total", "429 responses.", func(s status) float64 { return float64(s.Throttled) })
	add(counter, "destination_gaps_total", "Times that a user's transitions were dropped unread.", func(s status) float64 { return float64(s.Gaps) })
	c.collect = func(out scrape) {
		all := statuses(context.Background())
		for i := range all {
			s := &all[i]
			labels := []string{s.Name, string(s.Kind), string(s.Audience)}
			for _, number := range numbers {
				number.send(out, number.value(s), labels...)
			}
			for _, one := range destination.States() {
				state(out, oneIf(one == s.State), append(labels, string(one))...)
			}
			for _, reason := range destination.Skips() {
				skipped(out, float64(s.Skipped[reason]), append(labels, string(reason))...)
			}
		}
	}
	return c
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
			func(ctx context.Context, c *destination.RedriveCommand) (*destination.RedriveRound, error) {
				result, err := s.RedriveAs(ctx, c.Actor(), c.Name, c.Tried...)
				return result.Round(), destinationError(err)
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
