//go:build kafka && linux

package kafka

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"time"

	"github.com/usher-audiences/usher/internal/testutil"
)

const (
	// The intervals between polls. Transitions are counted in the load generator, but storage is asked of the servers.
	transitionsPoll, storagePoll = 100 * time.Millisecond, time.Second
	// idleSamples is the number of seconds for which idle servers are observed.
	idleSamples = 5
)

// A system is a set of running servers, with a producer and a subscriber in another process.
type system interface {
	// send sends events at a rate per second, or at full speed for 0, and waits until all are acknowledged. It returns
	// the time at which the first was due, on the clock of the messages' arrival.
	send(ctx context.Context, t *traffic, rate int) (time.Time, error)
	// take returns the transitions that have arrived since the last call.
	take(ctx context.Context) ([]message, error)
	// stored returns nil if all events are evaluated, and a restart would repeat none of that work.
	stored(ctx context.Context) error
	// servers returns the processes whose CPU time counts.
	servers() []int
	// stop ends the servers, which must have run undisturbed.
	stop()
}

// message is a transition as a subscriber received it.
type message struct {
	at   time.Time
	data []byte
}

type arrival struct {
	transition
	at time.Time
}

// await calls check until it returns nil. It gives up when the error has not changed for [testutil.Timeout], so a
// wait may take as long as it makes progress.
func await(ctx context.Context, interval time.Duration, check func() error) error {
	poll := time.NewTicker(interval)
	defer poll.Stop()
	last, changed := "", time.Now()
	for {
		err := check()
		switch {
		case err == nil:
			return nil
		case err.Error() != last:
			last, changed = err.Error(), time.Now()
		case time.Since(changed) > testutil.Timeout:
			return fmt.Errorf("no progress for %v: %w", testutil.Timeout, err)
		}
		select {
		case <-poll.C:
		case <-ctx.Done():
			return context.Cause(ctx)
		}
	}
}

// receive waits for the transitions of some traffic, but at least until a time, and checks them.
func receive(ctx context.Context, s system, t *traffic, until time.Time) ([]arrival, error) {
	var messages []message
	waitErr := await(ctx, transitionsPoll, func() error {
		more, err := s.take(ctx)
		if err != nil {
			return err
		}
		messages = append(messages, more...)
		if len(messages) < len(t.want) || time.Now().Before(until) {
			return fmt.Errorf("transitions: got %d, want %d", len(messages), len(t.want))
		}
		return nil
	})
	if waitErr != nil {
		return nil, waitErr
	}
	arrivals := make([]arrival, len(messages))
	for i, m := range messages {
		arrivals[i].at = m.at
		if err := json.Unmarshal(m.data, &arrivals[i].transition); err != nil {
			return nil, fmt.Errorf("transition %s: %w", m.data, err)
		}
	}
	return arrivals, t.check(arrivals)
}

// settle waits until a system has stored its state, without any further transition.
func settle(ctx context.Context, s system) error {
	if err := await(ctx, storagePoll, func() error { return s.stored(ctx) }); err != nil {
		return err
	}
	surplus, err := s.take(ctx)
	if len(surplus) > 0 {
		return fmt.Errorf("got %d transitions after the last expected one, want none; the first: %s", len(surplus), surplus[0].data)
	}
	return err
}

// A stage is a point that a run at full speed passes.
type stage int

const (
	sent  stage = iota // every event is acknowledged
	fired              // every deadline has passed, and every transition has arrived
)

// runFullSpeed returns what some traffic costs until it is stored. It reports each stage that it reaches.
func runFullSpeed(ctx context.Context, s system, t *traffic, reached func(stage)) (cost, error) {
	before, err := readUsage(s.servers())
	if err != nil {
		return cost{}, err
	}
	if _, err := s.send(ctx, t, 0); err != nil {
		return cost{}, err
	}
	reached(sent)
	// A deadline may have no transition, so the last transition does not show that all have passed.
	if _, err := receive(ctx, s, t, time.Now().Add(windowMax)); err != nil {
		return cost{}, err
	}
	reached(fired)
	if err := settle(ctx, s); err != nil {
		return cost{}, err
	}
	after, err := readUsage(s.servers())
	return after.since(before), err
}

// idleCores returns the cores that a system uses without traffic. The median leaves out work that is left over.
func idleCores(s system) (float64, error) {
	tick := time.NewTicker(time.Second)
	defer tick.Stop()
	var samples []float64
	before, err := readUsage(s.servers())
	if err != nil {
		return 0, err
	}
	for range idleSamples {
		<-tick.C
		after, err := readUsage(s.servers())
		if err != nil {
			return 0, err
		}
		samples = append(samples, after.since(before).cores())
		before = after
	}
	slices.Sort(samples)
	return samples[len(samples)/2], nil
}

// pacedResult is what a run at a fixed rate has shown.
type pacedResult struct {
	latencies []time.Duration // sorted, from an event's due time to the arrival of its transition
	cost      cost
}

func runPaced(ctx context.Context, s system, t *traffic, rate int) (*pacedResult, error) {
	before, err := readUsage(s.servers())
	if err != nil {
		return nil, err
	}
	start, err := s.send(ctx, t, rate)
	if err != nil {
		return nil, err
	}
	after, err := readUsage(s.servers())
	if err != nil {
		return nil, err
	}
	arrivals, err := receive(ctx, s, t, time.Time{})
	if err != nil {
		return nil, err
	}
	due := make(map[string]time.Time, len(t.events))
	for i, e := range t.events {
		due[e.ID] = start.Add(time.Duration(i) * time.Second / time.Duration(rate))
	}
	result := &pacedResult{cost: after.since(before)}
	for _, a := range arrivals {
		result.latencies = append(result.latencies, a.at.Sub(due[a.Event.MessageID]))
	}
	slices.Sort(result.latencies)
	return result, nil
}
