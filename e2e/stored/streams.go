package stored

import (
	"context"
	"encoding/json"
	"fmt"
	"strconv"
	"strings"

	"github.com/nats-io/nats.go/jetstream"

	"github.com/usher-audiences/usher/bus/subject"
	"github.com/usher-audiences/usher/e2e/audit"
	"github.com/usher-audiences/usher/internal/broker/logform"
	"github.com/usher-audiences/usher/internal/wire/forwarding"
	"github.com/usher-audiences/usher/rules/membership"
)

// streams reads whole streams.
type streams struct {
	ctx context.Context
	js  jetstream.JetStream
}

// transition is a stored transition.
type transition struct {
	membership.Published
	stored int64 // when, in Unix nanoseconds
}

// each reads a whole stream, in order.
func (s *streams) each(stream string, visit func(jetstream.Msg, *jetstream.MsgMetadata) error) error {
	consumer, err := s.js.OrderedConsumer(s.ctx, stream, jetstream.OrderedConsumerConfig{})
	if err != nil {
		return fmt.Errorf("%s: %w", stream, err)
	}
	left := consumer.CachedInfo().NumPending
	messages, err := consumer.Messages()
	if err != nil {
		return fmt.Errorf("%s: %w", stream, err)
	}
	defer messages.Stop()
	for left > 0 {
		m, err := messages.Next(jetstream.NextContext(s.ctx))
		if err != nil {
			return fmt.Errorf("%s: %w", stream, err)
		}
		meta, err := m.Metadata()
		if err != nil {
			return fmt.Errorf("%s: %w", stream, err)
		}
		if err := visit(m, meta); err != nil {
			return fmt.Errorf("%s, message %d: %w", stream, meta.Sequence.Stream, err)
		}
		left = meta.NumPending
	}
	return nil
}

func (s *streams) log(p int) ([]audit.Message, error) {
	var takeover logform.Cache
	if err := takeover.Fetch(s.ctx, s.js.Conn()); err != nil {
		return nil, err
	}
	legacy := takeover.End(p)
	var log []audit.Message
	err := s.each(subject.LogStream(p), func(m jetstream.Msg, meta *jetstream.MsgMetadata) error {
		_, kind, ok := subject.ParseLog(m.Subject())
		if !ok {
			return fmt.Errorf("it is on %s", m.Subject())
		}
		logged := audit.Message{Seq: meta.Sequence.Stream, Time: meta.Timestamp.UnixNano(), Kind: kind, Payload: m.Data()}
		logged.SetHeaders(m.Headers().Get, logged.Seq <= legacy.Seq && logged.Time <= legacy.Time)
		logged.WholeOnly = legacy.WholeOnly(logged.Seq, logged.Time)
		log = append(log, logged)
		return nil
	})
	return log, err
}

// transitions returns the stored transitions by partition, in stream order.
func (s *streams) transitions(partitions int) ([][]transition, error) {
	stored := make([][]transition, partitions)
	err := s.each(subject.StreamTransitions, func(m jetstream.Msg, meta *jetstream.MsgMetadata) error {
		_, token, ok := subject.ParseTransition(m.Subject())
		if !ok {
			return fmt.Errorf("it is on %s", m.Subject())
		}
		t := transition{stored: meta.Timestamp.UnixNano()}
		if err := json.Unmarshal(m.Data(), &t.Published); err != nil {
			return err
		}
		p := subject.Partition(token, partitions)
		stored[p] = append(stored[p], t)
		return nil
	})
	return stored, err
}

// rejected returns the rejected messages by partition.
func (s *streams) rejected() (map[int][]audit.Rejected, error) {
	rejected := map[int][]audit.Rejected{}
	err := s.each(subject.StreamRejected, func(m jetstream.Msg, _ *jetstream.MsgMetadata) error {
		if _, isReport := forwarding.ParseCode(m.Headers().Get(subject.HeaderReason)); isReport {
			return nil // its messages never reached a log
		}
		p, ok := subject.ParseRejected(m.Subject())
		_, number, cut := strings.Cut(m.Headers().Get(jetstream.MsgIDHeader), "-")
		seq, err := strconv.ParseUint(number, 10, 64)
		if !ok || !cut || err != nil {
			return fmt.Errorf("it is on %s with headers %v", m.Subject(), m.Headers())
		}
		rejected[p] = append(rejected[p], audit.Rejected{Seq: seq, Reason: m.Headers().Get(subject.HeaderReason)})
		return nil
	})
	return rejected, err
}
