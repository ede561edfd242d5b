package ushertest_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/nats-io/nats.go"

	"github.com/usher-audiences/usher"
	"github.com/usher-audiences/usher/internal/testutil"
	"github.com/usher-audiences/usher/ushertest"
)

// inAndOut is an audience that an event enters, and another leaves.
const inAndOut = "audience: carts\nwhen: {event: Added, since: Bought}\n"

// told records the transitions that consumers received, in order.
type told struct {
	mu   sync.Mutex
	ns   map[usher.UserKey][]uint64
	more chan struct{}
}

func newTold() *told { return &told{ns: make(map[usher.UserKey][]uint64), more: make(chan struct{})} }

func (s *told) add(t usher.Transition) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.ns[t.Key] = append(s.ns[t.Key], t.N)
	close(s.more)
	s.more = make(chan struct{})
}

// await waits until n transitions were received.
func (s *told) await(t *testing.T, n int) {
	t.Helper()
	for {
		s.mu.Lock()
		count, more := 0, s.more
		for _, ns := range s.ns {
			count += len(ns)
		}
		s.mu.Unlock()
		if count >= n {
			return
		}
		select {
		case <-more:
		case <-time.After(testutil.Timeout):
			t.Fatalf("told %d of %d", count, n)
		}
	}
}

func publish(t *testing.T, i *ushertest.Installation, event string, key string) {
	t.Helper()
	if err := i.Client.Publish(t.Context(), usher.Event{Event: event, UserID: key}); err != nil {
		t.Fatal(err)
	}
}

// consume runs a replica until the function that it returns is called.
func consume(t *testing.T, c *usher.Client, do func(context.Context, usher.Transition) error, options ...usher.ConsumeOption) (stop func()) {
	t.Helper()
	ctx, cancel := context.WithCancel(t.Context())
	ended := make(chan error, 1)
	go func() { ended <- c.Consume(ctx, "mailer", "carts", do, options...) }()
	return sync.OnceFunc(func() {
		cancel()
		if err := <-ended; err != nil {
			t.Errorf("consume: %v", err)
		}
	})
}

// TestConsume checks that replicas together get each transition once, in order per user and despite failures,
// and resume from the previous replica's position.
func TestConsume(t *testing.T) {
	t.Parallel()
	i := ushertest.Start(t)
	i.Apply(inAndOut)
	publish(t, i, "Added", "before")
	i.Await(usher.Entered, "carts", "before")

	const people = 30
	told, failures := newTold(), make(map[string]bool)
	do := func(_ context.Context, tr usher.Transition) error {
		told.mu.Lock()
		first := !failures[tr.ID()]
		failures[tr.ID()] = true
		told.mu.Unlock()
		if first && tr.Type == usher.Entered {
			return errors.New("not yet")
		}
		told.add(tr)
		return nil
	}
	quick := usher.WithBackoff(time.Millisecond, time.Millisecond)
	var stops []func()
	for range 3 {
		stops = append(stops, consume(t, i.Client, do, quick, usher.FromMembers()))
	}
	told.await(t, 1)
	for p := range people {
		publish(t, i, "Added", fmt.Sprint("u", p))
		publish(t, i, "Bought", fmt.Sprint("u", p))
	}
	told.await(t, 1+2*people)
	for _, stop := range stops {
		stop()
	}
	publish(t, i, "Bought", "before") // while no replica runs
	i.Await(usher.Exited, "carts", "before")
	defer consume(t, i.Client, do, quick)()
	told.await(t, 2+2*people)
	for key, ns := range told.ns {
		if !slices.Equal(ns, []uint64{1, 2}) {
			t.Errorf("%s: told %v, want 1 and 2", key, ns)
		}
	}
}

// TestConsumeDeadLetters checks that a permanent failure is dead-lettered, blocks no other transition, and can be
// redriven.
func TestConsumeDeadLetters(t *testing.T) {
	t.Parallel()
	i := ushertest.Start(t)
	i.Apply(inAndOut)
	told := newTold()
	broken := errors.New("no such\naddress")
	stop := consume(t, i.Client, func(_ context.Context, tr usher.Transition) error {
		if tr.Key == "bad" && tr.N == 1 {
			return broken
		}
		told.add(tr)
		return nil
	}, usher.FromMembers(), usher.WithAttempts(3), usher.WithBackoff(time.Millisecond, time.Millisecond))
	defer stop()
	publish(t, i, "Added", "first")
	told.await(t, 1)
	for _, key := range []string{"bad", "good"} {
		publish(t, i, "Added", key)
		publish(t, i, "Bought", key)
	}
	told.await(t, 4)

	ctx := t.Context()
	var parked []usher.Parked
	fail := func(context.Context, usher.Parked) error { return broken }
	testutil.Eventually(t, func() error {
		done, err := i.Client.ConsumeParked(ctx, "mailer", "carts", fail)
		if errors.Is(err, broken) && done == 0 {
			return nil
		}
		if err != nil || done != 0 {
			t.Fatalf("while it fails: %d done, %v", done, err)
		}
		return errors.New("the server has not recorded the dead letter")
	})
	keep := func(_ context.Context, p usher.Parked) error {
		parked = append(parked, p)
		return nil
	}
	for range 2 { // the second finds nothing
		if _, err := i.Client.ConsumeParked(ctx, "mailer", "carts", keep); err != nil {
			t.Fatal(err)
		}
	}
	if len(parked) != 1 || parked[0].Key != "bad" || parked[0].N != 1 || parked[0].Reason != `no such\naddress` {
		t.Errorf("parked: %+v", parked)
	}
	stop()
	if err := i.Client.DeleteConsumer(ctx, "mailer", "carts"); err != nil {
		t.Error(err)
	}
}

// TestConsumeTakesOver checks that a dead replica's pending transition reaches another, before the user's
// next one.
func TestConsumeTakesOver(t *testing.T) {
	t.Parallel()
	i := ushertest.Start(t)
	i.Apply(inAndOut)
	const takeover = 3 * time.Second
	nc, err := nats.Connect(i.URL, nats.NoReconnect())
	if err != nil {
		t.Fatal(err)
	}
	first, err := usher.FromConn(nc)
	if err != nil {
		t.Fatal(err)
	}
	defer first.Close()
	ready, had, gone := make(chan struct{}), make(chan struct{}), make(chan struct{})
	ended := make(chan error, 1)
	go func() {
		ended <- first.Consume(t.Context(), "mailer", "carts", func(context.Context, usher.Transition) error {
			close(had)
			<-gone
			return errors.New("gone")
		}, usher.WithReady(func() { close(ready) }), usher.WithTakeover(takeover))
	}()
	<-ready
	publish(t, i, "Added", "u")
	<-had
	nc.Close()
	publish(t, i, "Bought", "u")
	i.Await(usher.Exited, "carts", "u")
	told := newTold()
	defer consume(t, i.Client, func(_ context.Context, tr usher.Transition) error {
		told.add(tr)
		return nil
	}, usher.WithTakeover(takeover))()
	told.await(t, 2)
	if !slices.Equal(told.ns["u"], []uint64{1, 2}) {
		t.Errorf("told %v", told.ns["u"])
	}
	close(gone)
	if err := <-ended; !errors.Is(err, usher.ErrClosed) {
		t.Errorf("the first ended with %v", err)
	}
}

// TestLookups uses the lookup methods as a backend service would.
func TestLookups(t *testing.T) {
	t.Parallel()
	i := ushertest.Start(t)
	i.Apply(inAndOut)
	ctx, c := t.Context(), i.Client
	for _, key := range []string{"a", "b", "c", "gone"} {
		publish(t, i, "Added", key)
	}
	publish(t, i, "Bought", "gone")
	i.Await(usher.Exited, "carts", "gone")
	testutil.Eventually(t, func() error { // the owner's index lags the stream a little
		n, err := c.Count(ctx, "carts")
		testutil.Must(t, err)
		if n != 3 {
			return fmt.Errorf("got %d members, want 3", n)
		}
		return nil
	})
	for key, want := range map[usher.UserKey]bool{"a": true, "gone": false, "nobody": false} {
		if got, err := c.IsMember(ctx, "carts", key); err != nil || got != want {
			t.Errorf("%s is a member: %t, %v", key, got, err)
		}
		if x, err := c.Explain(ctx, "carts", key); err != nil || x.Member != want {
			t.Errorf("explain %s: %+v, %v", key, x, err)
		}
	}
	first, err := c.MembersAfter(ctx, "carts", "", 2)
	if err != nil || first.Count != 3 || len(first.Members) != 2 || first.Next != "b" {
		t.Fatalf("the first page is %+v, %v", first, err)
	}
	if last, err := c.MembersAfter(ctx, "carts", first.Next, 2); err != nil || len(last.Members) != 1 || last.Members[0].Key != "c" || last.Next != "" {
		t.Errorf("the last page is %+v, %v", last, err)
	}
	if _, err := c.Count(ctx, "cart"); !errors.Is(err, usher.ErrNoAudience) {
		t.Errorf("no such audience: %v", err)
	}
	if _, err := c.Explain(ctx, "cart", "a"); !errors.Is(err, usher.ErrNoAudience) {
		t.Errorf("explain without the audience: %v", err)
	}
	if err := c.Consume(ctx, "mailer", "cart", nil); !errors.Is(err, usher.ErrNoAudience) {
		t.Errorf("consume without the audience: %v", err)
	}
}

// TestConsumeRetriesDisplaced checks that a transition displaced from the stream by later ones is not
// mistaken for erased.
func TestConsumeRetriesDisplaced(t *testing.T) {
	t.Parallel()
	i := ushertest.Start(t)
	i.Apply(inAndOut)
	var healthy atomic.Bool
	failed, told, ready := newTold(), newTold(), make(chan struct{})
	defer consume(t, i.Client, func(_ context.Context, tr usher.Transition) error {
		if !healthy.Load() {
			failed.add(tr)
			return errors.New("not yet")
		}
		told.add(tr)
		return nil
	}, usher.WithBackoff(10*time.Millisecond, 10*time.Millisecond), usher.WithAttempts(1_000_000),
		usher.WithReady(func() { close(ready) }))()
	<-ready
	publish(t, i, "Added", "u")
	failed.await(t, 1)
	for range 101 {
		publish(t, i, "Bought", "u")
		i.Await(usher.Exited, "carts", "u")
		publish(t, i, "Added", "u")
		i.Await(usher.Entered, "carts", "u")
	}
	healthy.Store(true)
	told.await(t, 1)
	told.mu.Lock()
	defer told.mu.Unlock()
	if first := told.ns["u"][0]; first != 1 {
		t.Errorf("got transition %d first, want 1", first)
	}
}
