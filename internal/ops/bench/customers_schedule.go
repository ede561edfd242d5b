package bench

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"time"

	"github.com/usher-audiences/usher"
	"github.com/usher-audiences/usher/bus/subject"
	"github.com/usher-audiences/usher/internal/base/retry"
	"github.com/usher-audiences/usher/internal/ops/workload"
)

// For [RowSchedule], every customer qualifies for a sale, so all are due at its start and again at its end. Its dates
// are fixed before the customers are loaded, because each edit of them would rewrite every customer.

const (
	sale, reminder = "sale", "reminder"

	saleAudiences = `
- {audience: sale, when: {trait: plan, exists: true}, schedule: {start: %q, end: %q}}
- {audience: reminder, when: {trait: asked, within_last: %v}}`
	instantLayout = "2006-01-02T15:04:05.000Z"

	// reminderWait is the time from a reminder's trait update to its deadline. A row begins that long before its instant.
	reminderWait = 3 * time.Second
	// timePerCustomer is allowed for the load and again for the sale's start, in addition to Seconds.
	timePerCustomer = 250 * time.Microsecond
	// lookupRate customers a second get a consistent look-up.
	lookupRate = 20
)

func (in *installation) measuresSchedule() bool { return slices.Contains(in.Rows, RowSchedule) }

// planSale sets the sale's dates, and returns the definitions.
func (in *installation) planSale() string {
	allowed := time.Duration(in.Seconds*float64(time.Second)) + time.Duration(in.Customers)*timePerCustomer
	in.saleStart = time.Now().Add(allowed).UTC()
	in.saleEnd = in.saleStart.Add(allowed)
	if in.Nodes > 0 {
		in.saleEnd = in.saleEnd.Add(indexExpiry)
	}
	return fmt.Sprintf(saleAudiences, in.saleStart.Format(instantLayout), in.saleEnd.Format(instantLayout), reminderWait)
}

// scheduleOperations returns two rows, each of which follows a restart.
func (in *installation) scheduleOperations() []operation {
	return []operation{
		{
			name: "schedule-start", title: "A sale starts for all", option: RowSchedule, run: in.allDue(in.saleStart, in.Customers),
			around: func(measure func() error) error { return inOrder(in.approaching(in.saleStart), measure) },
		},
		{
			name: "schedule-end", title: "The sale ends", option: RowSchedule, run: in.allDue(in.saleEnd, 0),
			around: func(measure func() error) error { return inOrder(in.coolDown, in.approaching(in.saleEnd), measure) },
		},
	}
}

// approaching returns a step that waits until the row of an instant begins.
func (in *installation) approaching(instant time.Time) func() error {
	return func() error {
		if err := checkBefore(instant); err != nil {
			return err
		}
		return retry.Sleep(in.ctx, time.Until(instant)-reminderWait)
	}
}

// checkBefore fails if one of the sale's dates has overtaken the run.
func checkBefore(instant time.Time) error {
	if late := time.Since(instant); late > 0 {
		return fmt.Errorf("the run is %v behind the sale's dates: allow more time with a longer --duration", late.Round(time.Second))
	}
	return nil
}

// allDue measures from an instant until the sale has its members, beside other users' events and deadlines.
func (in *installation) allDue(instant time.Time, members int) func(*Row) error {
	return func(row *Row) error {
		in.members[sale] = members
		defer delete(in.members, sale) // its next change needs no step of the run
		measure := func() error {
			if err := retry.Sleep(in.ctx, time.Until(instant)); err != nil {
				return err
			}
			return in.withLookups(&row.Lookups, members > 0, func() error { return timed(row, in.until(in.hasMembers)) })
		}
		withReminders := func() error { return in.withDeadlines(reminder, in.remind, &row.Reminders, measure) }
		return in.withVisitors(row, func() error { return in.withOffers(&row.Deadlines, withReminders) })
	}
}

// remind gives a new user a deadline. A trait update does not make them a visitor.
func (in *installation) remind(now time.Time) error {
	key := fmt.Sprint("reminded-", now.UnixNano())
	update := fmt.Appendf(nil, `{"userId":%q,"traits":{"asked":%q}}`, key, now.UTC().Format(instantLayout))
	return in.traffic.producer.Publish(subject.Traits(subject.Token(key)), update)
}

// withLookups looks up customers in the sale while work runs. It waits for none, so a slow node does not lower the rate.
func (in *installation) withLookups(latency *Percentiles, member bool, work func() error) error {
	client, err := usher.FromConn(in.operator, usher.WithConsistentLookups())
	if err != nil {
		return err
	}
	defer client.Close()
	var (
		lookups sync.WaitGroup
		mu      sync.Mutex // guards took
		took    []time.Duration
	)
	stop := retry.Every(time.Second/lookupRate, func(began time.Time) {
		key := usher.UserKey(workload.CustomerID(rand.IntN(in.Customers)))
		lookups.Go(func() {
			if err := in.expectInSale(client, key, member); err != nil {
				in.cancel(fmt.Errorf("look up %s: %w", key, err))
			}
			mu.Lock()
			defer mu.Unlock()
			took = append(took, time.Since(began))
		})
	})
	err = work()
	stop()
	lookups.Wait()
	*latency = percentiles(took)
	return err
}

func (in *installation) expectInSale(client *usher.Client, key usher.UserKey, want bool) error {
	got, err := client.IsMember(in.ctx, sale, key)
	if err != nil || got == want {
		return err
	}
	if err := checkBefore(in.saleEnd); want && err != nil {
		return err
	}
	return fmt.Errorf("%w: the membership is %t, expected %t", errInvalid, got, want)
}
