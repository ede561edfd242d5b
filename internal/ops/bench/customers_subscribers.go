package bench

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"

	"github.com/usher-audiences/usher"
	"github.com/usher-audiences/usher/internal/ops/workload"
)

// For [RowSubscribers], every customer enters seven audiences while they are loaded, and a few enter an eighth. So
// each audience is spread over all of TRANSITIONS. The subscribers use this build's SDK, whichever binary is measured.

const (
	everyone, few = "everyone", "few"

	subscriberAudiences = `
- {audience: few, when: {trait: rare, eq: true}}
- {audience: everyone, when: {trait: plan, exists: true}}
- {audience: with-email, when: {trait: email, exists: true}}
- {audience: with-name, when: {trait: name, exists: true}}
- {audience: with-phone, when: {trait: phone, exists: true}}
- {audience: with-city, when: {trait: city, exists: true}}
- {audience: with-orders, when: {trait: orders, exists: true}}
- {audience: with-segment, when: {trait: segment, exists: true}}`
	fewGroup = `{destination: loader, to: workers, audience: few, from: members}`
	// fewMembers is about the size of the small audience.
	fewMembers = 120
)

func (in *installation) measuresSubscribers() bool { return slices.Contains(in.Rows, RowSubscribers) }

// fewEvery returns the distance between two customers in the small audience.
func (in *installation) fewEvery() int { return max(1, in.Customers/fewMembers) }

// customerTraits returns the trait update that loads a customer.
func (in *installation) customerTraits(i int) []byte {
	update := workload.CustomerTraits(i)
	if in.measuresSubscribers() && i%in.fewEvery() == 0 {
		return bytes.Replace(update, []byte(`"traits":{`), []byte(`"traits":{"rare":true,`), 1)
	}
	return update
}

// subscriberOperations returns rows that each begin when the server has no file of TRANSITIONS indexed.
func (in *installation) subscriberOperations() []operation {
	row := func(name, title string, load func(*usher.Client) error) operation {
		cold := func(measure func() error) error { return inOrder(in.coolDown, in.warmUp, measure) }
		return operation{name: name, title: title, option: RowSubscribers, around: cold, run: in.subscribing(load)}
	}
	return []operation{
		row("members", "Members of a small audience", in.listFew),
		row("memberset", "MemberSet of all customers", in.loadMemberSet(everyone)),
		row("consume", "Consume, from a few members", in.consumeFew),
		row("group", "Worker group, from a few members", in.workFew),
	}
}

// subscribing measures a subscriber's load beside the visitors.
func (in *installation) subscribing(load func(*usher.Client) error) func(*Row) error {
	return func(row *Row) error {
		nc, err := in.connect("subscriber", 2)
		if err != nil {
			return err
		}
		client, err := usher.FromConn(nc)
		if err != nil {
			return err
		}
		defer client.Close()
		return in.withVisitors(row, func() error { return timed(row, func() error { return load(client) }) })
	}
}

func expectLoaded(got, want int) error {
	if got != want {
		return fmt.Errorf("%w: a subscriber has %d members, expected %d", errInvalid, got, want)
	}
	return nil
}

func (in *installation) listFew(client *usher.Client) error {
	members, err := client.Members(in.ctx, few)
	if err != nil {
		return err
	}
	return expectLoaded(len(members), in.customersWith(0, in.fewEvery()))
}

// loadMemberSet returns the load of an audience that has all customers.
func (in *installation) loadMemberSet(audience usher.AudienceKey) func(*usher.Client) error {
	return func(client *usher.Client) error {
		set, err := client.MemberSet(in.ctx, audience)
		if err != nil {
			return err
		}
		defer set.Stop()
		return expectLoaded(set.Len(), in.Customers)
	}
}

type handler = func(context.Context, usher.Transition) error

func (in *installation) consumeFew(client *usher.Client) error {
	err := in.receiveFew(func(ctx context.Context, handle handler) error {
		return client.Consume(ctx, "loader", few, handle, usher.FromMembers())
	})
	return errors.Join(err, client.DeleteConsumer(in.ctx, "loader", few))
}

func (in *installation) workFew(client *usher.Client) error {
	if err := in.applying(fewGroup)(); err != nil {
		return err
	}
	return in.receiveFew(func(ctx context.Context, handle handler) error { return client.Work(ctx, "loader", handle) })
}

// receiveFew runs a subscriber until it has had every member of the small audience.
func (in *installation) receiveFew(subscribe func(context.Context, handler) error) error {
	var mu sync.Mutex
	members := make(map[usher.UserKey]bool)
	handle := func(_ context.Context, t usher.Transition) error {
		mu.Lock()
		defer mu.Unlock()
		members[t.Key] = true
		return nil
	}
	var subscriber sync.WaitGroup
	defer subscriber.Wait()
	ctx, stop := context.WithCancel(in.ctx)
	defer stop()
	subscriber.Go(func() {
		if err := subscribe(ctx, handle); err != nil {
			in.cancel(err)
		}
	})
	return in.await(func() error {
		mu.Lock()
		defer mu.Unlock()
		return expectLoaded(len(members), in.customersWith(0, in.fewEvery()))
	})
}
