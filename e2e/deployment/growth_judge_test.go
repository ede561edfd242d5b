//go:build sdks && growth

package deployment

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/usher-audiences/usher"
	"github.com/usher-audiences/usher/internal/base/retry"
	"github.com/usher-audiences/usher/internal/testutil"
)

// A user is a member after exactly two events, so that a lost one and a doubled one both show.
const pairsDefinition = "audience: pairs\nwhen: {event: Ping, count: {eq: 2}, within: lifetime}\n"

// judge is an application on the SDK, without retries of its own. Each user enters. User n exits when user 2n is
// sent, if n is odd: that needs state which was stored several steps earlier.
type judge struct {
	t *testing.T
	// noNode is set while the last old node hands over to the new ones.
	noNode atomic.Bool

	mu       sync.Mutex
	users    int                                  // whose events are all acknowledged
	received map[usher.UserKey][]usher.Transition // without redeliveries
	step     stepCounts
}

// stepCounts describe the time since the previous step.
type stepCounts struct {
	began                         time.Time
	lookups, excused              int
	slowestLookup, slowestPublish time.Duration
}

func newJudge(t *testing.T) *judge {
	return &judge{t: t, received: make(map[usher.UserKey][]usher.Transition), step: stepCounts{began: time.Now()}}
}

func userKey(n int) usher.UserKey { return usher.UserKey(fmt.Sprint("user", n)) }

// expected returns a user's transitions once some number of users has been sent.
func expected(n, users int) []usher.TransitionType {
	if n%2 == 1 && 2*n < users {
		return []usher.TransitionType{usher.Entered, usher.Exited}
	}
	return []usher.TransitionType{usher.Entered}
}

// start runs the traffic. stop returns when the subscriber has all of it.
func (j *judge) start(producer, subscriber *usher.Client) (stop func()) {
	consuming, stopConsuming := context.WithCancel(j.t.Context())
	sending, stopSending := context.WithCancel(j.t.Context())
	var consumer, senders sync.WaitGroup
	j.t.Cleanup(consumer.Wait)
	j.t.Cleanup(senders.Wait)
	starting, started := context.WithCancel(j.t.Context())
	consumer.Go(func() {
		defer started()
		err := subscriber.Consume(consuming, "judge", "pairs", j.receive, usher.WithReady(started))
		if consuming.Err() == nil {
			j.t.Errorf("the subscriber has ended: %v", err)
		}
	})
	<-starting.Done()
	senders.Go(func() {
		for range retry.Ticks(sending, 100*time.Millisecond) {
			j.sendUser(producer)
		}
	})
	senders.Go(func() {
		for range retry.Ticks(sending, 25*time.Millisecond) {
			j.lookUp(subscriber)
		}
	})
	return func() {
		stopSending()
		senders.Wait()
		j.awaitTransitions(j.sent())
		stopConsuming()
		consumer.Wait()
	}
}

func (j *judge) sent() int {
	j.mu.Lock()
	defer j.mu.Unlock()
	return j.users
}

func (j *judge) sendUser(client *usher.Client) {
	n := j.sent()
	j.publish(client, n)
	j.publish(client, n)
	if n%4 == 2 {
		j.publish(client, n/2)
	}
	j.mu.Lock()
	defer j.mu.Unlock()
	j.users++
}

func (j *judge) publish(client *usher.Client, n int) {
	began := time.Now()
	err := client.Publish(j.t.Context(), usher.Event{Event: "Ping", UserID: string(userKey(n))})
	if err != nil && j.t.Context().Err() == nil {
		j.t.Errorf("an event of user %d: %v", n, err)
	}
	j.mu.Lock()
	defer j.mu.Unlock()
	j.step.slowestPublish = max(j.step.slowestPublish, time.Since(began))
}

func (j *judge) receive(_ context.Context, tr usher.Transition) error {
	j.mu.Lock()
	defer j.mu.Unlock()
	same := func(earlier usher.Transition) bool { return earlier.ID() == tr.ID() }
	if !slices.ContainsFunc(j.received[tr.Key], same) {
		j.received[tr.Key] = append(j.received[tr.Key], tr)
	}
	return nil
}

func (j *judge) types(n int) (types []usher.TransitionType) {
	j.mu.Lock()
	defer j.mu.Unlock()
	for _, tr := range j.received[userKey(n)] {
		types = append(types, tr.Type)
	}
	return types
}

// lookUp asks for a user whose last transition the subscriber has received.
func (j *judge) lookUp(client *usher.Client) {
	n := rand.IntN(j.sent() + 1)
	if len(j.types(n)) < 1+n%2 {
		return
	}
	began := time.Now()
	noNode := j.noNode.Load()
	got, err := client.IsMember(j.t.Context(), "pairs", userKey(n))
	noNode = noNode || j.noNode.Load()
	j.mu.Lock()
	defer j.mu.Unlock()
	j.step.lookups++
	j.step.slowestLookup = max(j.step.slowestLookup, time.Since(began))
	switch want := n%2 == 0; {
	case j.t.Context().Err() != nil:
	case noNode && errors.Is(err, usher.ErrNotInstalled):
		j.step.excused++
	case err != nil || got != want:
		j.t.Errorf("the membership of user %d: got %v and %v, want %v", n, got, err, want)
	}
}

// awaitTransitions waits for those of the first users.
func (j *judge) awaitTransitions(users int) {
	j.t.Helper()
	testutil.Eventually(j.t, func() error {
		for n := range users {
			got, want := j.types(n), expected(n, users)
			if len(got) < len(want) || !slices.Equal(got[:len(want)], want) {
				return fmt.Errorf("the transitions of user %d of %d: got %v, want %v", n, users, got, want)
			}
		}
		return nil
	})
}

// passed ends a step once further users have gone all the way, and reports what the clients noticed.
func (j *judge) passed(step string) {
	j.t.Helper()
	j.awaitTransitions(j.sent() + 20)
	j.mu.Lock()
	defer j.mu.Unlock()
	s := j.step
	j.step = stepCounts{began: time.Now()}
	j.t.Logf("%s took %.0f s: %d look-ups, of which %d found no node; the slowest took %.1f s, the slowest publish %.1f s",
		step, time.Since(s.began).Seconds(), s.lookups, s.excused, s.slowestLookup.Seconds(), s.slowestPublish.Seconds())
}

// checkAll compares every user's transitions and membership, after the traffic has stopped.
func (j *judge) checkAll(client *usher.Client) {
	transitions := 0
	for n := range j.users {
		got, want := j.types(n), expected(n, j.users)
		member, err := client.IsMember(j.t.Context(), "pairs", userKey(n))
		testutil.Must(j.t, err)
		if !slices.Equal(got, want) || member != (len(want) == 1) {
			j.t.Errorf("user %d: got %v and the membership %v, want %v", n, got, member, want)
		}
		transitions += len(got)
	}
	j.t.Logf("%d transitions of %d users", transitions, j.users)
}
