package bench

import (
	"fmt"

	"github.com/usher-audiences/usher/cluster/node"
	"github.com/usher-audiences/usher/internal/ops/workload"
)

const (
	// visitEvents is the length of a visit. visitsAtOnce customers send their events in turn.
	visitEvents, visitsAtOnce = 6, 1000
	// Half of the customers visit, but no more than visitsMax.
	visitsMax = 200_000
)

// withAllAudiences adds the audiences of [Run], so that a visit's events cost as much to evaluate as there.
func (in *installation) withAllAudiences(measure func() error) error {
	return inOrder(in.deploying(workload.Audiences), in.settle, measure)
}

// visits sends the visits of stored customers at full speed. It ends by stopping the nodes, which makes them save
// every customer within this row, so it must be the last.
func (in *installation) visits(row *Row) (err error) {
	in.disconnect() // the subscriber expects only the transitions of probes
	if in.operator, err = in.connect("operator", 0); err != nil {
		return err
	}
	before, err := node.Status(in.ctx, in.operator)
	if err != nil {
		return err
	}
	visits := min(in.Customers/2, visitsMax)
	row.Events = visits * visitEvents
	in.members[returning] = min(in.traffic.returned+visits, in.Customers-1)
	evaluated := func(s *node.ClusterStatus) error {
		row.Cached = s.Total.Sessions
		if n := int(s.Total.Messages - before.Total.Messages); n != row.Events || s.Total.Rejected > 0 {
			return fmt.Errorf("%d of %d events were read, and %d rejected", n, row.Events, s.Total.Rejected)
		}
		return in.hasMembers()
	}
	return timed(row, func() error { return in.sendCustomerVisits(visits) }, func() error { return in.awaitStatus(evaluated) }, in.stopNodes)
}

// sendCustomerVisits takes the customers in the reverse order of [traffic.nextCustomer], so that they are not cached.
func (in *installation) sendCustomerVisits(visits int) error {
	nc, err := in.connect("producer", 1)
	if err != nil {
		return err
	}
	producer, err := workload.Plain(nc)
	if err != nil {
		return err
	}
	load := workload.NewLoad(1, 0)
	for first := 0; first < visits; first += visitsAtOnce {
		var ids []string
		for i := first; i < min(first+visitsAtOnce, visits); i++ {
			ids = append(ids, nthCustomer(in.Customers-1-i, in.Customers))
		}
		for _, e := range load.Visits(ids, visitEvents) {
			if err := producer.Send(in.ctx, e); err != nil {
				return err
			}
		}
	}
	return producer.Flush(in.ctx)
}
