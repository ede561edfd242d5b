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
	"github.com/usher-audiences/usher/bus/subject"
	"github.com/usher-audiences/usher/internal/wire/ingest"
	"github.com/usher-audiences/usher/rules"
	"github.com/usher-audiences/usher/rules/membership"
)

// A message on events.ann@example.com is on no user's subject, for a key is one
// token: no log would have it, and nobody would know. So a stream takes all such,
// whether nodes run or not, and nodes store what it has as rejected. It
// acknowledges nothing: a producer who waits is refused by a node.

// straysReader is the consumer by which all nodes together read that stream.
const straysReader = "nodes"

// straysAtOnceMax is how many of its messages a node has in hand.
const straysAtOnceMax = 16

// RefuseStrays tells producers who publish below events. and traits. on the subject
// of no key what to write instead, until the connection is closed. Any number of
// nodes may do it at once.
func (c *Conn) RefuseStrays() error {
	for _, pattern := range subject.Strays() {
		if _, err := c.nc.QueueSubscribe(pattern, subject.Queue, c.refuseStray); err != nil {
			return fmt.Errorf("listen to %s: %w", pattern, err)
		}
	}
	return nil
}

func (c *Conn) refuseStray(m *nats.Msg) {
	if m.Reply == "" || ingest.IsDiscovery(m) {
		return
	}
	refusal := &apiError{Code: 400, ErrCode: codeNotMatching, Description: "no stream is expected to store it"}
	if m.Header.Get(nats.ExpectedStreamHdr) == "" { // else it is a question where the subject leads
		_, detail := strayed(m.Subject)
		refusal = &apiError{Code: 400, Description: detail}
	}
	answer, err := json.Marshal(map[string]any{"error": refusal})
	if err == nil {
		err = Answer(m, &nats.Msg{Data: answer})
	}
	if err != nil {
		c.log.Warn("could not notify a producer of an invalid subject", "subject", m.Subject, "err", err)
	}
}

// strays stores as rejected what was published beside users' subjects.
type strays struct {
	conn       *Conn
	partitions int
	rejected   func()
	complaints complaints
}

// RejectStrays stores as rejected what is published below events. and traits. on the
// subject of no key, and what was while nobody did it, until ctx ends. Any number of
// nodes may do it at once. Rejected is called for each message that was stored.
func (c *Conn) RejectStrays(ctx context.Context, partitions int, rejected func()) {
	s := &strays{conn: c, partitions: partitions, rejected: rejected}
	for attempts := 1; ; attempts++ {
		err := s.read(ctx)
		if ctx.Err() != nil {
			return
		}
		if bits.OnesCount(uint(attempts)) == 1 {
			c.log.Warn("retrying", "what", "read messages with invalid subjects", "attempts", attempts, "err", err)
		}
		select {
		case <-time.After(backoff(attempts)):
		case <-ctx.Done():
			return
		}
	}
}

// read takes message after message from the stream, until something fails.
func (s *strays) read(ctx context.Context) error {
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
		if err := s.take(ctx, m); err != nil {
			_ = m.Nak() // else it is to be had a little later
			return err
		}
	}
}

// take stores a message as rejected, and removes it.
func (s *strays) take(ctx context.Context, m jetstream.Msg) error {
	meta, err := m.Metadata()
	if err != nil {
		return err
	}
	id := fmt.Sprintf("stray%d.%d", meta.Sequence.Stream, meta.Timestamp.UnixNano())
	if err := s.keep(ctx, id, &nats.Msg{Subject: m.Subject(), Header: m.Headers(), Data: m.Data()}); err != nil {
		return err
	}
	if err := s.conn.eraseMessage(ctx, subject.StreamStrays, meta.Sequence.Stream); err != nil {
		return err
	}
	return m.Ack()
}

// keep stores a message as rejected, unless the erasure list drops it.
func (s *strays) keep(ctx context.Context, id string, m *nats.Msg) error {
	root, _ := subject.SplitStray(m.Subject)
	erased, err := s.conn.ofErased(ctx, &partition.Message{Kind: subject.Kind(root), Encoding: encodingOf(m), Payload: m.Data}, s.partitions)
	if err != nil || erased {
		return err
	}
	detail, again, err := s.reject(ctx, id, m)
	if err != nil {
		return err
	}
	if !again {
		s.rejected()
	}
	if s.complaints.due("stray", time.Now()) {
		s.conn.log.Warn("rejected a message with an invalid subject", "detail", detail)
	}
	return nil
}

// reject stores a message as rejected, with a detail. Again says that it was there:
// one may be read twice, and the id tells.
func (s *strays) reject(ctx context.Context, id string, m *nats.Msg) (detail string, again bool, err error) {
	key, detail := strayed(m.Subject)
	if owner, _ := rules.SenderOf(m.Data); owner != "" {
		key = owner // by which it is found when that key is to be forgotten
	}
	p := 0
	if token, err := subject.Encode(string(key)); err == nil {
		p = subject.Partition(token, s.partitions)
	}
	r := partition.Reject{Reason: membership.ReasonBadSubject, Detail: detail, Payload: m.Data}
	stored := rejected(p, &r, int(s.conn.nc.MaxPayload()))
	stored.Header.Set(nats.MsgIdHdr, id)
	err = s.conn.persevere(ctx, s.conn.cfg.Patience, "store a message with an invalid subject", func() error {
		reply, err := s.conn.storeWait(ctx, stored)
		if err == nil && reply.Error != nil {
			return reply.Error
		}
		again = reply.Duplicate
		return err
	})
	return detail, again, err
}

// strayed returns the key that was probably meant by a subject of more than one
// token, and says what to write instead.
func strayed(subj string) (key membership.UserKey, detail string) {
	root, meant := subject.SplitStray(subj)
	token, err := subject.Encode(meant)
	if errors.Is(err, subject.ErrKeyTooLong) {
		return "", fmt.Sprintf("invalid subject %.300q: the key must be one token of at most %d bytes", subj, subject.KeyMax)
	}
	return membership.UserKey(meant), fmt.Sprintf("invalid subject %q: the key must be one token, so use %q for the key %q", subj, root+"."+string(token), meant)
}
