package bus

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"math/bits"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"github.com/usher-audiences/usher/actors/partition"
	"github.com/usher-audiences/usher/bus/internal/jsclient"
	"github.com/usher-audiences/usher/bus/subject"
	"github.com/usher-audiences/usher/internal/base/retry"
	"github.com/usher-audiences/usher/internal/broker/ingest"
	"github.com/usher-audiences/usher/internal/broker/logform"
	"github.com/usher-audiences/usher/internal/wire/forwarding"
	"github.com/usher-audiences/usher/rules"
	"github.com/usher-audiences/usher/rules/membership"
)

// A stray is a message on a subject such as events.ann@example.com, whose key is not one token. No log would
// store it, and it would vanish unnoticed. So the stream STRAYS captures these subjects, even while no node
// runs, and nodes move its messages to the rejected ones. That stream sends no acknowledgements: a node
// refuses a producer that waits for one.

// straysReader is the consumer of STRAYS that all nodes share.
const straysReader = "nodes"

// straysAtOnceMax is how many of its messages a node prefetches.
const straysAtOnceMax = 16

// RefuseStrays answers producers that publish below events. or traits. with an unencoded key, and names the
// correct subject, until the connection is closed. Any number of nodes may do so at once.
func (c *Conn) RefuseStrays() error {
	for _, pattern := range subject.Strays() {
		if _, err := c.nc.QueueSubscribe(pattern, subject.Queue, c.refuseStray); err != nil {
			return fmt.Errorf("listen to %s: %w", pattern, err)
		}
	}
	return nil
}

// codeNotMatching is JetStream's error code for a message that reaches another stream than the expected one.
const codeNotMatching = 10060

func (c *Conn) refuseStray(m *nats.Msg) {
	if m.Reply == "" || ingest.IsDiscovery(m) {
		return
	}
	refusal := &jsclient.APIError{Code: 400, ErrCode: codeNotMatching, Description: "no stream is expected to store it"}
	if m.Header.Get(nats.ExpectedStreamHdr) == "" { // else it is a mapping probe
		_, detail := explainStray(m.Subject)
		refusal = &jsclient.APIError{Code: 400, Description: detail}
	}
	response, err := json.Marshal(map[string]any{"error": refusal})
	if err == nil {
		err = Answer(m, &nats.Msg{Data: response})
	}
	if err != nil {
		c.log.Warn("could not notify a producer of an invalid subject", "subject", m.Subject, "err", err)
	}
}

// strayRejecter moves strays to the rejected messages.
type strayRejecter struct {
	conn        *Conn
	partitions  int
	rejected    func()
	logThrottle logThrottle
}

// RejectStrays stores the messages published below events. or traits. with an unencoded key as rejected,
// including those from while no node ran, until ctx ends. Any number of nodes may do so at once. It calls
// rejected for each message that it stores.
func (c *Conn) RejectStrays(ctx context.Context, partitions int, rejected func()) {
	s := &strayRejecter{conn: c, partitions: partitions, rejected: rejected}
	for attempts := 1; ; attempts++ {
		err := s.read(ctx)
		if ctx.Err() != nil {
			return
		}
		if bits.OnesCount(uint(attempts)) == 1 {
			c.log.Warn("retrying", "what", "read messages with invalid subjects", "attempts", attempts, "err", err)
		}
		if retry.Sleep(ctx, jsclient.Backoff(attempts)) != nil {
			return
		}
	}
}

// read processes the stream's messages until an error occurs.
func (s *strayRejecter) read(ctx context.Context) error {
	consumer, err := s.conn.js.CreateOrUpdateConsumer(ctx, subject.StreamStrays, jetstream.ConsumerConfig{
		Durable: straysReader, AckPolicy: jetstream.AckExplicitPolicy,
	})
	if err != nil {
		return err
	}
	messages, err := consumer.Messages(jetstream.PullMaxMessages(straysAtOnceMax))
	if err != nil {
		return err
	}
	defer messages.Stop()
	for {
		m, err := messages.Next(jetstream.NextContext(ctx))
		if err != nil {
			return err
		}
		if err := s.move(ctx, m); err != nil {
			_ = m.Nak() // if this fails, the message is redelivered a little later
			return err
		}
	}
}

// move stores a message as rejected, and removes it from STRAYS.
func (s *strayRejecter) move(ctx context.Context, m jetstream.Msg) error {
	meta, err := m.Metadata()
	if err != nil {
		return err
	}
	id := fmt.Sprintf("stray%d.%d", meta.Sequence.Stream, meta.Timestamp.UnixNano())
	if err := s.store(ctx, id, &nats.Msg{Subject: m.Subject(), Header: m.Headers(), Data: m.Data()}); err != nil {
		return err
	}
	if err := s.conn.client.EraseMessage(ctx, subject.StreamStrays, meta.Sequence.Stream); err != nil {
		return err
	}
	return m.Ack()
}

// store stores a message as rejected, unless the erasure list drops it.
func (s *strayRejecter) store(ctx context.Context, id string, m *nats.Msg) error {
	if m.Subject == forwarding.SubjectQueuedReport {
		if report, err := forwarding.Decode(m.Data); err == nil {
			return s.conn.storeWithRetry(ctx, report.Rejection())
		}
	}
	root, _ := subject.SplitStray(m.Subject)
	erased, err := s.conn.isErased(ctx, &partition.Message{Kind: subject.Kind(root), Encoding: logform.EncodingOf(m.Data), Payload: m.Data}, s.partitions)
	if err != nil || erased {
		return err
	}
	key, detail := explainStray(m.Subject)
	if owner, _ := rules.SenderOf(m.Data); owner != "" {
		key = owner // so that this key's erasure finds it
	}
	p := 0
	if token, err := subject.Encode(string(key)); err == nil {
		p = subject.Partition(token, s.partitions)
	}
	r := partition.Reject{Reason: membership.ReasonBadSubject, Detail: detail, Payload: m.Data}
	stored := rejectedMessage(p, &r, int(s.conn.nc.MaxPayload()))
	stored.Header.Set(nats.MsgIdHdr, id)
	reply, err := retried(ctx, s.conn, "store a message with an invalid subject", func() (jsclient.Ack, error) {
		return s.conn.client.Appends.Store(ctx, stored)
	})
	if err != nil {
		return err
	}
	if !reply.Duplicate { // a message may be delivered twice
		s.rejected()
	}
	if s.logThrottle.allow("stray", time.Now()) {
		s.conn.log.Warn("rejected a message with an invalid subject", "detail", detail)
	}
	return nil
}

// explainStray returns the key that a stray's subject probably meant, and a message with the correct subject.
func explainStray(subj string) (key membership.UserKey, detail string) {
	root, meant := subject.SplitStray(subj)
	token, err := subject.Encode(meant)
	if errors.Is(err, subject.ErrKeyTooLong) {
		return "", fmt.Sprintf("invalid subject %.300q: the key must be one token of at most %d bytes", subj, subject.KeyMax)
	}
	return membership.UserKey(meant), fmt.Sprintf("invalid subject %q: the key must be one token, so use %q for the key %q", subj, root+"."+string(token), meant)
}
