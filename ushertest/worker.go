package ushertest

import (
	"context"
	"time"

	"github.com/nats-io/nats.go/jetstream"

	"github.com/usher-audiences/usher"
	"github.com/usher-audiences/usher/bus/subject"
	"github.com/usher-audiences/usher/internal/base/retry"
)

// Work runs [usher.Client.Work] in the background until the test ends, and fails the test if that does. A group
// keeps its transitions from [Installation.Apply] on, so its workers may start at any time after that.
func (i *Installation) Work(name string, do func(context.Context, usher.Transition) error, options ...usher.WorkOption) {
	i.background(func(ctx context.Context) error { return i.Client.Work(ctx, name, do, options...) })
}

// Consume runs [usher.Client.Consume] in the background until the test ends, and fails the test if that does. It
// returns once the consumer exists, so that do gets every later transition.
func (i *Installation) Consume(
	name string, audience usher.AudienceKey, do func(context.Context, usher.Transition) error, options ...usher.ConsumeOption,
) {
	i.t.Helper()
	ctx, cancel := i.withTimeout()
	defer cancel()
	i.background(func(ctx context.Context) error {
		defer cancel()
		return i.Client.Consume(ctx, name, audience, do, options...)
	})
	i.awaitConsumer(ctx, name, audience)
}

// AwaitConsumer waits until the code under test has created the consumer of its call of [usher.Client.Consume]. A new
// consumer misses earlier transitions. For a JetStream consumer of your own, pass its name and [usher.AllAudiences].
func (i *Installation) AwaitConsumer(name string, audience usher.AudienceKey) {
	i.t.Helper()
	ctx, cancel := i.withTimeout()
	defer cancel()
	i.awaitConsumer(ctx, name, audience)
}

func (i *Installation) awaitConsumer(ctx context.Context, name string, audience usher.AudienceKey) {
	i.t.Helper()
	if audience != usher.AllAudiences {
		name += "_" + string(audience)
	}
	js, _ := jetstream.New(i.Node.Conn().NATS()) // only an option can fail
	for {
		_, err := js.Consumer(ctx, subject.StreamTransitions, name)
		if err == nil {
			return
		}
		if retry.Sleep(ctx, 5*time.Millisecond) != nil {
			i.t.Fatalf("the consumer %s was not created: %v", name, err)
		}
	}
}

// background runs a worker until the test ends, and waits for it before the earlier cleanups run.
func (i *Installation) background(run func(context.Context) error) {
	ctx := i.t.Context()
	done := make(chan struct{})
	i.t.Cleanup(func() { <-done })
	go func() {
		defer close(done)
		if err := run(ctx); err != nil {
			i.t.Error(err)
		}
	}()
}
