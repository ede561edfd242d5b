package chaos

import (
	"context"
	"fmt"
	"strings"
	"sync"
	"time"

	"github.com/nats-io/nats.go/jetstream"

	"github.com/usher-audiences/usher/bus/subject"
)

// consumer is a durable consumer of the transitions, as a user of Usher has
// one.
type consumer struct {
	in      *installation
	durable jetstream.Consumer
	reading jetstream.ConsumeContext

	mu   sync.Mutex
	seen map[uint64]bool // sequences of the transitions stream, except those that an erasure removes
}

// consume starts a consumer of all transitions that are stored from now on.
func (in *installation) consume() *consumer {
	in.t.Helper()
	js, err := jetstream.New(in.servers.Connect(in.t, "subscriber"))
	if err != nil {
		in.t.Fatal(err)
	}
	c := &consumer{in: in, seen: make(map[uint64]bool)}
	c.durable, err = js.CreateOrUpdateConsumer(in.t.Context(), subject.StreamTransitions, jetstream.ConsumerConfig{
		Durable: "chaos", AckPolicy: jetstream.AckExplicitPolicy, MaxAckPending: 4096, AckWait: 10 * time.Second,
		FilterSubject: subject.Transitions("*"),
	})
	if err != nil {
		in.t.Fatalf("durable consumer: %v", err)
	}
	c.reading, err = c.durable.Consume(c.take, jetstream.ConsumeErrHandler(func(jetstream.ConsumeContext, error) {
		// The consumer recovers by itself from killed servers.
	}))
	if err != nil {
		in.t.Fatalf("durable consumer: %v", err)
	}
	in.t.Cleanup(c.reading.Stop)
	return c
}

func (c *consumer) take(m jetstream.Msg) {
	meta, err := m.Metadata()
	if err != nil {
		return // it is redelivered without an acknowledgement
	}
	c.mu.Lock()
	if !strings.Contains(m.Subject(), erasedPrefix) {
		c.seen[meta.Sequence.Stream] = true
	}
	c.mu.Unlock()
	_ = m.Ack() // it is redelivered on failure
}

// finish waits until nothing is left, and returns how many different
// transitions there were.
func (c *consumer) finish() int {
	c.in.t.Helper()
	c.in.await("the durable consumer has got everything", func() error {
		ctx, cancel := context.WithTimeout(c.in.t.Context(), attemptMax)
		defer cancel()
		info, err := c.durable.Info(ctx)
		if err != nil {
			return err
		}
		if info.NumPending > 0 || info.NumAckPending > 0 {
			return fmt.Errorf("%d are left, %d unacknowledged", info.NumPending, info.NumAckPending)
		}
		return nil
	})
	c.mu.Lock()
	defer c.mu.Unlock()
	return len(c.seen)
}
