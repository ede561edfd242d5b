package bench

import (
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"github.com/nats-io/nats.go"

	"github.com/usher-audiences/usher"
	"github.com/usher-audiences/usher/internal/base/retry"
)

// The rows of [RowExits] let customers leave an audience that all of them entered while they were loaded. Each row
// takes others, from all over TRANSITIONS, and begins when the server has none of that stream's files indexed.

const (
	account, offer = "account", "offer"

	accountConditions = `{trait: plan, exists: true}, {not: {trait: closed, eq: true}}, {not: {trait: ends, more_than_ago: 1s}}`
	accountAudience   = `
- {audience: account, when: {all: [` + accountConditions + `]}}`
	offerAudience = `
- {audience: offer, when: {event: Offer Viewed, within: 1s}}`
	editedAccount = `{audience: account, when: {all: [` + accountConditions + `, {not: {trait: overdue, eq: true}}]}}`

	// exitsMax customers leave in a row, or a tenth of them.
	exitsMax = 10_000
	// offerRate visitors a second see the offer, which ends by a deadline. offerVisitors do so in turn.
	offerRate, offerVisitors = 50, 1000
	// indexExpiry is how long a server that is not restarted needs to drop its unused indexes.
	indexExpiry = 135 * time.Second
)

func (in *installation) measuresExits() bool { return slices.Contains(in.Rows, RowExits) }

func (in *installation) exitOperations() []operation {
	var due time.Time
	prepareTime := func() error {
		due = time.Now().Add(in.coolDownEstimate())
		ends := due.Add(-time.Second).UTC().Format(time.RFC3339Nano)
		wait := func() error { return retry.Sleep(in.ctx, time.Until(due)-offerLead) }
		return inOrder(in.updating(1, `"ends":"`+ends+`"`), in.coolDown, wait)
	}
	prepareEdit := func() error { return inOrder(in.updating(2, `"overdue":true`), in.coolDown) }
	return []operation{
		{
			name: "exits-traits", title: "Old members exit by a sync", option: RowExits, around: after(in.coolDown),
			run: in.exits(in.updating(0, `"closed":true`)),
		},
		{
			name: "exits-time", title: "Old members exit by time", option: RowExits, around: after(prepareTime),
			run: in.exits(func() error { return nil }),
		},
		{
			name: "exits-edit", title: "Old members exit by an edit", option: RowExits, around: after(prepareEdit),
			run: in.exits(in.applying(editedAccount)),
		},
	}
}

func (in *installation) exitsPerRow() int { return min(exitsMax, in.Customers/10) }

// updating returns a step that gives one row's customers a trait, as a sync does.
func (in *installation) updating(row int, trait string) func() error {
	return func() error {
		n := in.exitsPerRow()
		return in.publishTraits(n, func(i int) (usher.UserKey, []byte) {
			key := nthCustomer(1+row*n+i, in.Customers)
			return usher.UserKey(key), fmt.Appendf(nil, `{"userId":%q,"traits":{%s}}`, key, trait)
		})
	}
}

// coolDown empties the nodes' caches and the server's. An embedded server restarts with its node.
func (in *installation) coolDown() error {
	if in.Nodes > 0 {
		if err := retry.Sleep(in.ctx, indexExpiry); err != nil {
			return err
		}
	}
	return inOrder(in.stopNodes, in.startNodes, in.awaitBalance, in.settle)
}

// coolDownEstimate allows for a row's trait updates and for coolDown.
func (in *installation) coolDownEstimate() time.Duration {
	estimate := 2*quietTime + offerLead + time.Duration(in.exitsPerRow())*time.Millisecond + 2*in.restartTime
	if in.Nodes > 0 {
		estimate += indexExpiry
	}
	return estimate
}

// offerLead is how long before the exits the first offer is shown, so that visitors' deadlines are due throughout.
const offerLead = time.Second

// exits measures from cause until the row's exits have arrived, beside the visitors' events and deadlines.
func (in *installation) exits(cause func() error) func(*Row) error {
	return func(row *Row) error {
		var exits atomic.Int64
		sub, err := in.operator.Subscribe(transitionsOf(account), func(*nats.Msg) { exits.Add(1) })
		if err != nil {
			return err
		}
		defer func() { _ = sub.Unsubscribe() }() // fails only if the connection is closed
		in.members[account] -= in.exitsPerRow()
		arrived := in.until(func() error {
			if n := exits.Load(); n != int64(in.exitsPerRow()) {
				return fmt.Errorf("%d members have left, expected %d", n, in.exitsPerRow())
			}
			return nil
		})
		lead := func() error { return retry.Sleep(in.ctx, offerLead) }
		measure := func() error { return timed(row, cause, arrived) }
		err = in.withVisitors(row, func() error {
			return in.withOffers(&row.Deadlines, func() error { return inOrder(lead, measure) })
		})
		if err != nil {
			return err
		}
		return in.settle()
	}
}

// withOffers shows visitors the offer while work runs, and measures how long after its end each exit arrives.
func (in *installation) withOffers(lateness *Percentiles, work func() error) error {
	shown := 0
	show := func(now time.Time) error {
		shown++
		p := probe{key: "offer-" + visitorID(shown%offerVisitors), event: "Offer Viewed"}
		return in.traffic.publish(p, strconv.FormatInt(now.UnixNano(), 10))
	}
	return in.withDeadlines(offer, show, lateness, work)
}

// withDeadlines is withOffers for any audience that users leave by time. enter makes one user a member.
func (in *installation) withDeadlines(audience string, enter func(time.Time) error, lateness *Percentiles, work func() error) error {
	var o offers
	sub, err := in.operator.Subscribe(transitionsOf(audience), func(m *nats.Msg) {
		if err := o.receive(m.Data); err != nil {
			in.cancel(err)
		}
	})
	if err != nil {
		return err
	}
	defer func() { _ = sub.Unsubscribe() }() // fails only if the connection is closed
	if err := in.operator.Flush(); err != nil {
		return err
	}
	stop := retry.Every(time.Second/offerRate, func(now time.Time) {
		if err := enter(now); err != nil {
			in.cancel(fmt.Errorf("publish a message: %w", err))
		}
	})
	err = work()
	stop()
	if err != nil {
		return err
	}
	return in.await(func() (err error) {
		*lateness, err = o.result()
		return err
	})
}

// offers follows the transitions of such an audience.
type offers struct {
	mu      sync.Mutex
	entered int
	late    []time.Duration // of each exit
}

func (o *offers) receive(data []byte) error {
	now := time.Now()
	var t struct {
		Type string
		At   time.Time
	}
	if err := json.Unmarshal(data, &t); err != nil {
		return fmt.Errorf("%w: an unexpected transition arrived: %s", errInvalid, data)
	}
	o.mu.Lock()
	defer o.mu.Unlock()
	if t.Type == "entered" {
		o.entered++
	} else {
		o.late = append(o.late, now.Sub(t.At))
	}
	return nil
}

// result fails until every offer has ended.
func (o *offers) result() (Percentiles, error) {
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.entered == 0 || len(o.late) < o.entered {
		return Percentiles{}, errors.New("an offer has not ended")
	}
	return percentiles(o.late), nil
}
