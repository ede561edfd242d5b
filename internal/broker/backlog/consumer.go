package backlog

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"strconv"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"github.com/usher-audiences/usher/bus/subject"
	"github.com/usher-audiences/usher/internal/broker/natslink"
)

const (
	pullPrefix  = "$JS.API.CONSUMER.MSG.NEXT." + subject.StreamTransitions + "."
	pullExpires = 30 * time.Second
	heartbeat   = time.Second
	// silenceMax is how long a consumer may miss its heartbeats.
	silenceMax = 10 * heartbeat
	// checkInterval is how often a waiting consumer looks at its connection.
	checkInterval = 100 * time.Millisecond
	// abandonedAfter is how long the server keeps an unused consumer. It gets that again for each GB of the
	// stream, because it may have to wait for its scout, and is costly to replace.
	abandonedAfter = time.Minute
)

var errConsumerLost = errors.New("the consumer was lost")

// consumer is an ephemeral consumer without acknowledgements, which is useless after its first error. The library's
// ordered consumer would pull and recreate itself without waiting for a [Scout].
type consumer struct {
	js         jetstream.JetStream
	name       string
	onLeader   bool // its server led the stream at the creation
	reconnects uint64
	sub        *nats.Subscription
	inbox      chan *nats.Msg

	requested int    // messages that were pulled, and not yet returned by receive
	delivered uint64 // messages that receive has returned
	pending   uint64 // the server's count of the messages after those
}

// newConsumer creates a consumer that starts at a sequence. The filter may be empty.
func newConsumer(ctx context.Context, js jetstream.JetStream, stream *jetstream.StreamInfo, filter string, start uint64) (*consumer, error) {
	nc := js.Conn()
	c := &consumer{js: js, name: rand.Text(), reconnects: nc.Stats().Reconnects, inbox: make(chan *nats.Msg, 2*PullMax)}
	config := jetstream.ConsumerConfig{
		Name:              c.name, // so that a resend creates no second consumer
		FilterSubject:     filter,
		DeliverPolicy:     jetstream.DeliverByStartSequencePolicy,
		OptStartSeq:       start,
		AckPolicy:         jetstream.AckNonePolicy,
		InactiveThreshold: abandonedAfter * time.Duration(1+stream.State.Bytes/1e9),
		Replicas:          1,
		MemoryStorage:     true,
	}
	created, err := natslink.Resend(ctx, func(ctx context.Context) (jetstream.Consumer, error) {
		return js.CreateOrUpdateConsumer(ctx, subject.StreamTransitions, config)
	})
	if err != nil {
		return nil, err
	}
	info := created.CachedInfo()
	c.pending = info.NumPending
	c.onLeader = stream.Config.Replicas <= 1 || sameLeader(stream.Cluster, info.Cluster)
	if c.sub, err = nc.ChanSubscribe(nc.NewInbox(), c.inbox); err != nil {
		return nil, err
	}
	return c, nil
}

func sameLeader(a, b *jetstream.ClusterInfo) bool {
	return a != nil && b != nil && a.Leader == b.Leader
}

// wantsPull reports whether it is time to request more, so that the server reads while the client does.
func (c *consumer) wantsPull() bool { return c.requested <= PullMax/2 }

func (c *consumer) pull() error {
	const request = `{"batch":%d,"expires":%d,"idle_heartbeat":%d}`
	body := fmt.Appendf(nil, request, PullMax-c.requested, pullExpires, heartbeat)
	c.requested = PullMax
	return c.js.Conn().PublishRequest(pullPrefix+c.name, c.sub.Subject, body)
}

// receive returns the next message, or nil after a status. It also returns the sequence up to which everything has
// been delivered, or 0 if the status does not say.
func (c *consumer) receive(ctx context.Context) (*Message, uint64, error) {
	m, err := c.await(ctx)
	if err != nil {
		return nil, 0, err
	}
	if m.Reply == "" {
		searched, err := c.status(m.Header)
		return nil, searched, err
	}
	meta, err := m.Metadata()
	if err != nil {
		return nil, 0, err
	}
	if meta.Sequence.Consumer != c.delivered+1 {
		return nil, 0, errConsumerLost
	}
	c.requested--
	c.delivered++
	c.pending = meta.NumPending
	seq := meta.Sequence.Stream
	return &Message{Seq: seq, Subject: m.Subject, Header: m.Header, Data: m.Data}, seq, nil
}

func (c *consumer) await(ctx context.Context) (*nats.Msg, error) {
	if len(c.inbox) > 0 {
		return <-c.inbox, ctx.Err()
	}
	for range silenceMax / checkInterval {
		select {
		case m := <-c.inbox:
			return m, nil
		case <-ctx.Done():
			return nil, ctx.Err()
		case <-time.After(checkInterval):
		}
		if nc := c.js.Conn(); nc.IsClosed() || nc.Stats().Reconnects != c.reconnects {
			break
		}
	}
	return nil, errConsumerLost
}

func (c *consumer) status(h nats.Header) (searched uint64, err error) {
	switch h.Get("Status") {
	case "100": // a heartbeat
		if h.Get("Nats-Last-Consumer") != strconv.FormatUint(c.delivered, 10) {
			return 0, errConsumerLost
		}
		return strconv.ParseUint(h.Get("Nats-Last-Stream"), 10, 64)
	case "408": // a pull has expired
		unsent, err := strconv.Atoi(h.Get("Nats-Pending-Messages"))
		c.requested -= unsent
		return 0, err
	default:
		return 0, errConsumerLost
	}
}

// close does not wait for the server, which also deletes an abandoned consumer.
func (c *consumer) close() {
	const deletePrefix = "$JS.API.CONSUMER.DELETE." + subject.StreamTransitions + "."
	_ = c.sub.Unsubscribe() // both fail only if the connection is closed
	_ = c.js.Conn().PublishRequest(deletePrefix+c.name, c.js.Conn().NewRespInbox(), nil)
}
