package bench

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/nats-io/nats.go"

	"github.com/usher-audiences/usher"
	"github.com/usher-audiences/usher/bus/subject"
	"github.com/usher-audiences/usher/cluster/node"
	"github.com/usher-audiences/usher/internal/base/retry"
	"github.com/usher-audiences/usher/internal/ops/workload"
)

// The audiences that exist before the customers are loaded.
const (
	proPlan, openCart, returning, promotion = "pro-plan", "open-cart", "returning", "promotion"

	promotionRule    = `when: {event: Coupon Viewed, within: 1d}`
	openCartAudience = `- {audience: open-cart, when: {last: items, of: Cart Updated, within: 1d, gte: 1}}`
	shopAudiences    = `
- {audience: pro-plan, when: {trait: plan, eq: pro}}
` + openCartAudience + `
- {audience: returning, when: {all: [{trait: plan, exists: true}, {event: Product Viewed, within: 1d}]}}
- {audience: promotion, ` + promotionRule + `}`
)

// customersWith returns how many of the customers have a remainder when their number is divided by every.
func (in *installation) customersWith(remainder, every int) int {
	return (in.Customers - remainder + every - 1) / every
}

// operation produces one row of the report.
type operation struct {
	name, title string
	option      string // that selects it; empty if it always runs
	run         func(*Row) error
	around      func(measure func() error) error // adds steps that are not measured; may be nil
}

func (in *installation) operations() []operation {
	customers := func() (probe, bool) { return in.traffic.nextCustomer(in.Customers) }
	loading := []operation{
		{name: "idle", title: "Only the visitors on the site", run: in.idle(idleTime)},
		{name: "load", title: "Loading the customers", run: in.load},
	}
	restart := []operation{{name: "restart", title: "Restart", run: in.restart}}
	return slices.Concat(loading, in.burstOperations(), restart, in.scheduleOperations(), in.exitOperations(), []operation{
		{name: "new-100", title: "New visitors, 100/s", option: RowReturning, run: in.arrivals(fastArrivals, in.traffic.nextNewVisitor)},
		{name: "returning-10", title: "Returning customers, 10/s", option: RowReturning, run: in.arrivals(slowArrivals, customers)},
		{name: "returning-100", title: "Returning customers, 100/s", option: RowReturning, run: in.saved(in.arrivals(fastArrivals, customers))},
	}, in.pageOperations(), in.subscriberOperations(), []operation{
		{name: RowUnmatched, title: "New audience that nobody matches", option: RowUnmatched, run: in.settled(in.addUnmatched)},
		{name: RowTrait, title: "New trait audience that 1% match", option: RowTrait, run: in.settled(in.addTraitAudience)},
		{name: RowPause, title: "Pausing just after another edit", option: RowPause, run: in.settled(in.pauseAfterEdit)},
		{name: RowErase, title: "One erasure", option: RowErase, run: in.settled(in.erase)},
		{name: RowRolling, title: "Rolling restart, 100 returning/s", option: RowRolling, run: in.settled(func(row *Row) error {
			return in.sending(fastArrivals, customers, &row.First, func() error { return timed(row, in.restartEach) })
		})},
	}, in.modelOperations(), []operation{
		{name: RowVisits, title: "Visits of six events, with saves", option: RowVisits, run: in.visits, around: in.withAllAudiences},
	})
}

// after returns an [operation.around] with a step that precedes the row.
func after(prepare func() error) func(measure func() error) error {
	return func(measure func() error) error { return inOrder(prepare, measure) }
}

// inOrder runs steps until one fails.
func inOrder(steps ...func() error) error {
	for _, step := range steps {
		if err := step(); err != nil {
			return err
		}
	}
	return nil
}

// timed runs steps in order, and sets the row's duration to theirs.
func timed(row *Row, steps ...func() error) error {
	began := time.Now()
	err := inOrder(steps...)
	row.Seconds = time.Since(began).Seconds()
	return err
}

// until returns a step that awaits a condition.
func (in *installation) until(condition func() error) func() error {
	return func() error { return in.await(condition) }
}

// sending sends probes while work runs, and awaits their transitions.
func (in *installation) sending(rate int, next func() (probe, bool), latency *Percentiles, work func() error) error {
	var took []time.Duration
	ctx, stop := context.WithCancel(in.ctx)
	var sender sync.WaitGroup
	sender.Go(func() { in.traffic.send(ctx, rate, next, &took) })
	err := work()
	stop()
	sender.Wait()
	if err == nil {
		err = in.await(func() error { return in.traffic.complete(&took) })
	}
	if err == nil {
		*latency = percentiles(took)
	}
	return err
}

// withVisitors runs work while the visitors on the site send events.
func (in *installation) withVisitors(row *Row, work func() error) error {
	rate := visitorRate
	if in.History > 0 {
		rate = HistoryRate
	}
	if err := in.sending(rate, in.traffic.nextVisitorEvent, &row.Live, work); err != nil {
		return err
	}
	s, err := node.Status(in.ctx, in.operator)
	if err == nil {
		row.Cached = s.Total.Sessions
	}
	return err
}

// settled runs an operation beside the visitors, until its background work has ended.
func (in *installation) settled(run func(*Row) error) func(*Row) error {
	return func(row *Row) error {
		return in.withVisitors(row, func() error {
			if err := run(row); err != nil {
				return err
			}
			return in.settle()
		})
	}
}

// idleTime is the length of the row from which the cost of the visitors is known.
const idleTime = 3 * time.Second

// idle returns an operation in which only the visitors send events.
func (in *installation) idle(length time.Duration) func(*Row) error {
	wait := func() error { return retry.Sleep(in.ctx, length) }
	return func(row *Row) error {
		return timed(row, func() error { return in.withVisitors(row, wait) })
	}
}

func (in *installation) warmUp() error { return in.idle(idleTime)(new(Row)) }

// load ends by stopping the nodes, which makes them save every customer within this row.
func (in *installation) load(row *Row) error {
	in.members[proPlan] = in.customersWith(0, workload.ProEvery)
	if in.measuresExits() {
		in.members[account] = in.Customers
	}
	if in.HasBursts() { // the bursts then check each transition instead
		in.members[subscribed] = in.Customers
		defer delete(in.members, subscribed)
	}
	if err := in.withVisitors(row, func() error { return timed(row, in.publishCustomers, in.until(in.hasMembers)) }); err != nil {
		return err
	}
	return in.stopNodes()
}

func (in *installation) publishCustomers() error {
	return in.publishTraits(in.Customers, func(i int) (usher.UserKey, []byte) {
		if in.measuresSchedule() { // real ids are not stored in the order in which equal deadlines fire
			i = scattered(i, in.Customers)
		}
		return usher.UserKey(workload.CustomerID(i)), in.customerTraits(i)
	})
}

// publishTraits sends n trait updates.
func (in *installation) publishTraits(n int, update func(i int) (usher.UserKey, []byte)) error {
	nc, err := in.connect("producer", 1)
	if err != nil {
		return err
	}
	client, err := usher.FromConn(nc, usher.WithPacing()) // as a sync does
	if err != nil {
		return err
	}
	defer client.Close()
	for i := range n {
		key, body := update(i)
		if err := client.UpdateTraitsRawAsync(in.ctx, key, body); err != nil {
			return err
		}
	}
	return client.Flush(in.ctx)
}

// restart lasts until the members are counted again. The visitors begin when the nodes are ready.
func (in *installation) restart(row *Row) error {
	began := time.Now()
	if err := in.startNodes(); err != nil {
		return err
	}
	return in.settled(func(row *Row) error {
		err := in.await(in.hasMembers)
		in.restartTime = time.Since(began)
		row.Seconds = in.restartTime.Seconds()
		if err != nil {
			return err
		}
		return in.awaitBalance()
	})(row)
}

// arrivals measures the first events of users who are not on the site yet.
func (in *installation) arrivals(rate int, next func() (probe, bool)) func(*Row) error {
	return func(row *Row) error {
		return in.withVisitors(row, func() error {
			return in.sending(rate, next, &row.First, func() error {
				return retry.Sleep(in.ctx, time.Duration(in.Seconds*float64(time.Second)))
			})
		})
	}
}

// saved extends a row of at least SaveSeconds until its users are saved, so that the next row does not pay for that.
func (in *installation) saved(run func(*Row) error) func(*Row) error {
	return func(row *Row) error {
		if err := run(row); err != nil || in.Seconds < SaveSeconds {
			return err
		}
		read := make(map[int]uint64) // at the first check: deadlines may add messages later
		return in.awaitStatus(func(s *node.ClusterStatus) error {
			for _, p := range s.Partitions {
				read[p.Partition] = cmp.Or(read[p.Partition], p.Seq)
				if p.CheckpointSeq < read[p.Partition] {
					return fmt.Errorf("partition %d is saved up to %d of %d", p.Partition, p.CheckpointSeq, read[p.Partition])
				}
			}
			return nil
		})
	}
}

// addUnmatched lasts until the audience is active on every partition.
func (in *installation) addUnmatched(row *Row) error {
	before, err := node.Status(in.ctx, in.operator)
	if err != nil {
		return err
	}
	in.members["wish-list"] = 0
	active := in.untilStatus("the new audience is not active", func(s *node.ClusterStatus) bool { return s.InForce(before.Applied() + 1) })
	return timed(row, in.applying(`{audience: wish-list, when: {event: Product Saved, within: 7d}}`), active)
}

// addTraitAudience lasts until the audience has all its members.
func (in *installation) addTraitAudience(row *Row) error {
	in.members["segment-7"] = in.customersWith(7, workload.Segments)
	return timed(row, in.applying(`{audience: segment-7, when: {trait: segment, eq: 7}}`), in.until(in.hasMembers))
}

// pauseAfterEdit lasts from the pause until every member's exit has arrived. The earlier edit needs a backfill, and
// affects stored customers.
func (in *installation) pauseAfterEdit(row *Row) error {
	var exits atomic.Int64
	sub, err := in.operator.Subscribe(transitionsOf(promotion), func(*nats.Msg) { exits.Add(1) })
	if err != nil {
		return err
	}
	defer func() { _ = sub.Unsubscribe() }() // fails only if the connection is closed
	in.members["segment-9"], in.members[promotion] = in.customersWith(9, workload.Segments), 0
	edit := in.applying(`{audience: segment-9, when: {any: [{trait: segment, eq: 9}, {event: Coupon Redeemed, within: 7d}]}}`)
	if err := errors.Join(in.operator.Flush(), edit()); err != nil {
		return err
	}
	return timed(row, in.applying(`{audience: promotion, status: paused, `+promotionRule+`}`), in.until(func() error {
		if n := exits.Load(); n != visitors {
			return fmt.Errorf("%d members left the paused audience, expected %d", n, visitors)
		}
		return nil
	}))
}

// erase lasts until the old copies of the customer's state have been removed from the streams.
func (in *installation) erase(row *Row) error {
	key := workload.CustomerID(0)
	if err := in.expectStored(key, true); err != nil {
		return err
	}
	in.members[proPlan]--
	if in.measuresExits() {
		in.members[account]--
	}
	err := timed(row, func() error { return in.operate("forget", key) }, in.compactNow, in.until(in.hasCompacted))
	if err != nil {
		return err
	}
	return in.expectStored(key, false)
}

// compactNow requests the compaction that a large installation puts off. A release without the command needs none.
func (in *installation) compactNow() error {
	const firstEvaluation = 19
	if in.build.Evaluation < firstEvaluation {
		return nil
	}
	return in.operate("erasures", "compact")
}

// expectStored checks whether a customer's state has their email address.
func (in *installation) expectStored(key string, want bool) error {
	state, err := node.Ask[json.RawMessage](in.ctx, in.operator, subject.RequestSession, map[string]string{"key": key}, stallMax)
	if err == nil && bytes.Contains(*state, []byte(key+"@example.com")) != want {
		return fmt.Errorf("%w: %s has the unexpected state %s", errInvalid, key, *state)
	}
	return err
}

// restartEach restarts one node after the other, each when the one before has its partitions and members again.
func (in *installation) restartEach() error {
	for i := range in.nodes {
		err := inOrder(func() error { return in.stopNode(i) }, func() error { return in.startNode(i) }, in.awaitBalance, in.until(in.hasMembers))
		if err != nil {
			return err
		}
	}
	return nil
}
