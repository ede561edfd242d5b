package bench

import (
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/nats-io/nats.go"

	"github.com/usher-audiences/usher/bus/subject"
	"github.com/usher-audiences/usher/internal/base/retry"
)

// For [RowBursts] and [RowColdBursts], every customer enters seven audiences while they are loaded. Each row takes
// other customers, from all over TRANSITIONS, and changes one of those memberships. The nodes are stopped before and
// after these rows.

const (
	subscribed = "subscribed"

	burstAudiences = `
- {audience: subscribed, when: {all: [{trait: plan, exists: true}, {not: {last: items, of: Plan Paused, within: 1d, gte: 1}}]}}
- {audience: has-email, when: {trait: email, exists: true}}
- {audience: has-name, when: {trait: name, exists: true}}
- {audience: has-phone, when: {trait: phone, exists: true}}
- {audience: has-city, when: {trait: city, exists: true}}
- {audience: has-orders, when: {trait: orders, exists: true}}
- {audience: has-segment, when: {trait: segment, exists: true}}`

	// largeBurstMax customers return in a large burst, or a quarter of them. A small one has a tenth of that.
	largeBurstMax = 5000
	// keptAfter is the time from a start until the rows with kept indexes.
	keptAfter = 3 * time.Minute
)

// HasBursts reports whether old customers return at once in any selected row.
func (s *CustomerSettings) HasBursts() bool {
	return slices.Contains(s.Rows, RowBursts) || slices.Contains(s.Rows, RowColdBursts)
}

// burstKind is what the customers of a burst do.
type burstKind struct {
	name, title string
	customers   int
	prepare     func(key string) error // is not measured; may be nil
	send        func(key string) error
	want        []string // each customer's transitions
}

func (in *installation) burstOperations() []operation {
	most := min(largeBurstMax, in.Customers/4)
	toggled := []string{"exited", "entered"}
	small := burstKind{name: "burst-small", title: "return", customers: most / 10, send: in.pauseAndResume, want: toggled}
	large := burstKind{name: "burst-large", title: "return", customers: most, send: in.pauseAndResume, want: toggled}
	signIns := burstKind{
		name: "burst-sign-ins", title: "sign in", customers: most / 10,
		prepare: in.pauseAsGuest, send: in.signIn, want: []string{"exited"},
	}

	var started time.Time
	start := func() error {
		err := in.startCold()
		started = time.Now()
		return err
	}
	startWithoutIndexes := func() error {
		in.keepsNoIndex = true
		defer func() { in.keepsNoIndex = false }()
		return in.startCold()
	}
	rest := func() error { // also until the indexes that the last burst has loaded would have expired
		return in.idle(max(keptAfter-time.Since(started), indexExpiry))(new(Row))
	}
	nothing := func() error { return nil }
	return []operation{
		in.burst(RowBursts, small, "restarted", start, in.stopNodes),
		in.burst(RowBursts, large, "restarted", start, nothing),
		in.burst(RowBursts, small, "later", rest, nothing),
		in.burst(RowBursts, signIns, "later", nothing, nothing),
		in.burst(RowBursts, large, "later", nothing, nothing),
		{
			name: "memberset-later", title: "MemberSet of all customers, later", option: RowBursts,
			around: func(measure func() error) error { return inOrder(in.warmUp, measure, in.stopNodes) },
			run:    in.subscribing(in.loadMemberSet("has-email")),
		},
		in.burst(RowColdBursts, large, "cold", startWithoutIndexes, in.stopNodes),
		in.burst(RowColdBursts, signIns, "cold", startWithoutIndexes, in.stopNodes),
		in.burst(RowColdBursts, small, "cold", startWithoutIndexes, in.stopNodes),
	}
}

// startCold starts the nodes when the servers have no file indexed. It does not wait for their background work.
//
// It replaces the visitors, because a long load has given each of them hundreds of transitions. The rows would
// otherwise measure how NATS shortens such records, rather than the returning customers.
func (in *installation) startCold() error {
	in.traffic.replaceVisitors()
	if in.Nodes > 0 {
		if err := retry.Sleep(in.ctx, indexExpiry); err != nil {
			return err
		}
	}
	return inOrder(in.startNodes, in.awaitBalance)
}

// burst returns a row between two steps that are not measured.
func (in *installation) burst(option string, kind burstKind, when string, before, afterwards func() error) operation {
	keys := make([]string, kind.customers)
	choose := func() error {
		for i := range keys {
			in.burstCustomers++
			keys[i] = nthCustomer(in.burstCustomers, in.Customers)
		}
		if kind.prepare == nil {
			return nil
		}
		return forEachKey(keys, kind.prepare)
	}
	return operation{
		name: kind.name + "-" + when, title: fmt.Sprintf("%d %s at once, %s", len(keys), kind.title, when), option: option,
		around: func(measure func() error) error { return inOrder(before, choose, in.warmUp, measure, afterwards) },
		run:    func(row *Row) error { return in.measureBurst(row, kind, keys) },
	}
}

func forEachKey(keys []string, do func(key string) error) error {
	for _, key := range keys {
		if err := do(key); err != nil {
			return err
		}
	}
	return nil
}

// measureBurst lasts until every customer has had their transitions.
func (in *installation) measureBurst(row *Row, kind burstKind, keys []string) error {
	row.Burst = len(keys)
	awaited := awaitedTransitions{byKey: make(map[string][]string)}
	for _, key := range keys {
		awaited.byKey[key] = kind.want
	}
	sub, err := in.operator.Subscribe(transitionsOf(subscribed), func(m *nats.Msg) {
		if err := awaited.receive(m.Data); err != nil {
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
	send := func() error { return forEachKey(keys, kind.send) }
	return in.withVisitors(row, func() error { return timed(row, send, in.until(awaited.complete)) })
}

// pauseAndResume makes a customer exit and enter again.
func (in *installation) pauseAndResume(key string) error {
	return errors.Join(
		in.traffic.publish(probe{key: key, event: "Plan Paused", items: 1}, "pause"),
		in.traffic.publish(probe{key: key, event: "Plan Paused"}, "resume"),
	)
}

// pauseAsGuest gives a customer's device the history by which they exit at their sign-in.
func (in *installation) pauseAsGuest(key string) error {
	device := deviceOf(key)
	event := fmt.Appendf(nil, `{"type":"track","event":"Plan Paused","anonymousId":%q,"properties":{"items":1}}`, device)
	return in.traffic.producer.Publish(subject.Events(subject.Token(device)), event)
}

func (in *installation) signIn(key string) error {
	event := fmt.Appendf(nil, `{"type":"identify","userId":%q,"anonymousId":%q}`, key, deviceOf(key))
	return in.traffic.producer.Publish(subject.Events(subject.Token(key)), event)
}

func deviceOf(key string) string { return "device-" + key }

// awaitedTransitions holds the types of the transitions that each customer has yet to get, in order.
type awaitedTransitions struct {
	mu    sync.Mutex
	byKey map[string][]string
}

func (a *awaitedTransitions) receive(data []byte) error {
	var got struct{ Key, Type string }
	err := json.Unmarshal(data, &got)
	a.mu.Lock()
	defer a.mu.Unlock()
	want := a.byKey[got.Key]
	if err != nil || len(want) == 0 || got.Type != want[0] {
		return fmt.Errorf("%w: an unexpected transition arrived: %s", errInvalid, data)
	}
	a.byKey[got.Key] = want[1:]
	if len(want) == 1 {
		delete(a.byKey, got.Key)
	}
	return nil
}

func (a *awaitedTransitions) complete() error {
	a.mu.Lock()
	defer a.mu.Unlock()
	if len(a.byKey) > 0 {
		return fmt.Errorf("%d returning customers lack a transition", len(a.byKey))
	}
	return nil
}
