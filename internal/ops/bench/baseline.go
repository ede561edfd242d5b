package bench

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"strconv"
	"sync/atomic"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"github.com/usher-audiences/usher/bus"
	"github.com/usher-audiences/usher/bus/embedded"
	"github.com/usher-audiences/usher/bus/subject"
	"github.com/usher-audiences/usher/internal/broker/ingest"
	"github.com/usher-audiences/usher/internal/ops/workload"
	"github.com/usher-audiences/usher/rules/membership"
)

// baseline measures the cost of JetStream alone. It reads Usher's streams, evaluates nothing and keeps no
// state, and stores as many transitions for each event as Usher did.
type baseline struct {
	*child
	js              jetstream.JetStream
	seen            []atomic.Bool // by event, because the SDK may send one twice
	read, published atomic.Int64
}

// baselinePendingMax bounds the baseline's unacknowledged transitions.
const baselinePendingMax = 1 << 16

func (c *child) startBaseline(ctx context.Context) (func() status, error) {
	access, url := c.external(), c.URL
	if url == "" {
		server, err := embedded.Start(c.embedded())
		if err != nil {
			return nil, err
		}
		go func() { c.failed <- errors.New(<-server.Broken()) }()
		access, url = bus.Config{InProcess: server.InProcess(), Logger: c.log}, server.ClientURL()
	}
	conn, err := bus.Connect(ctx, access)
	if err != nil {
		return nil, err
	}
	if _, err := conn.Install(ctx, bus.Installation{Partitions: c.Partitions}); err != nil {
		return nil, err
	}
	// Without a receiver, the SDK would fall back to plain publishes.
	if _, err := ingest.Receive(conn.NATS(), ingest.ReceiverConfig{Partitions: c.Partitions, Now: conn.Now}); err != nil {
		return nil, err
	}
	b := &baseline{child: c, seen: make([]atomic.Bool, len(c.Transitions))}
	b.js, err = jetstream.New(conn.NATS(), jetstream.WithPublishAsyncMaxPending(baselinePendingMax),
		jetstream.WithPublishAsyncErrHandler(func(_ jetstream.JetStream, _ *nats.Msg, err error) {
			c.failed <- fmt.Errorf("store a transition: %w", err)
		}))
	if err != nil {
		return nil, err
	}
	for p := range c.Partitions {
		log, err := b.js.OrderedConsumer(ctx, subject.LogStream(p), jetstream.OrderedConsumerConfig{})
		if err != nil {
			return nil, err
		}
		if _, err := log.Consume(b.consume); err != nil {
			return nil, err
		}
	}
	if c.Gateway {
		if c.gateway, err = b.startHTTP(); err != nil {
			return nil, err
		}
	}
	return func() status {
		return status{URL: url, Events: int(b.read.Load()), Transitions: int(b.published.Load()), Pending: b.js.PublishAsyncPending()}
	}, nil
}

func (b *baseline) consume(m jetstream.Msg) {
	id := field(m.Data(), `"messageId":"`)
	i, ok := workload.Index(id)
	if !ok || i >= len(b.seen) || b.seen[i].Swap(true) {
		return
	}
	for range b.Transitions[i] {
		if err := b.publish(b.sender(m.Data()), id); err != nil {
			b.failed <- fmt.Errorf("publish a transition: %w", err)
		}
	}
	b.read.Add(1)
}

func (b *baseline) publish(user, messageID string) error {
	audience := "baseline-" + strconv.FormatInt(b.published.Add(1)%100, 10)
	body, err := (&membership.Published{N: 1, Transition: membership.Transition{
		Audience: membership.AudienceKey(audience), Key: membership.UserKey(user), UserID: user,
		Kind: membership.Entered, Cause: membership.CauseEvent, MessageID: messageID,
	}}).MarshalJSON()
	if err == nil {
		_, err = b.js.PublishAsync(subject.Transition(audience, subject.Token(user)), body, jetstream.WithStallWait(stallMax))
	}
	return err
}

// sender returns the key of a generated event.
func (b *baseline) sender(event []byte) string {
	if b.Gateway {
		return field(event, `"anonymousId":"`)
	}
	return field(event, `"userId":"`)
}

// field returns the string that follows prefix in a generated event, without decoding the event.
func field(event []byte, prefix string) string {
	_, rest, _ := bytes.Cut(event, []byte(prefix))
	value, _, _ := bytes.Cut(rest, []byte(`"`))
	return string(value)
}
