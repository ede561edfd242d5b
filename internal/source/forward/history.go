package forward

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"github.com/usher-audiences/usher/internal/broker/leader"
)

// historyTimeout bounds the wait for one message. It outlasts the election of a leader.
const historyTimeout = time.Minute

// historyIdleMax is how long the server keeps the temporary consumer of an import that has been killed.
const historyIdleMax = 5 * time.Minute

// History reads the messages that a stream already has, for an import. They get the events that a forwarder with the
// same [Config] would make of them, so the import recognizes those that were forwarded.
type History struct {
	// LiveSince is the time from which the stream's messages have been, or will be, forwarded. It is zero if all are.
	LiveSince time.Time
	// Next is the sequence at which a forwarder must start. It is 0 if its consumer exists.
	Next uint64
	// Waiting counts the messages that Read has left out, because the consumer has yet to forward them.
	Waiting int

	consumer *jetstream.ConsumerInfo // nil if there is none
	stream   jetstream.Stream
	last     uint64
	subjects []string
	mapping  *mapping
}

// OpenHistory finds the stream's end, and where its forwarders began. It changes nothing. from is in the stream's
// account, and to in Usher's. The error may wrap a [RefusedError].
func OpenHistory(ctx context.Context, from, to *nats.Conn, cfg Config) (*History, error) {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	js, _ := jetstream.New(from) // only an option can fail
	stream, err := js.Stream(ctx, cfg.Stream)
	if err != nil {
		return nil, fmt.Errorf("stream %s: %w", cfg.Stream, err)
	}
	info := stream.CachedInfo()
	if err := checkStream(&info.Config); err != nil {
		return nil, fmt.Errorf("stream %s: %w", cfg.Stream, err)
	}
	h := &History{stream: stream, last: info.State.LastSeq, subjects: cfg.Subjects, mapping: newMapping(&cfg)}
	consumer, err := stream.Consumer(ctx, cmp.Or(cfg.Consumer, DefaultConsumer))
	switch {
	case errors.Is(err, jetstream.ErrConsumerNotFound):
		h.LiveSince = info.TimeStamp
		h.Next = h.last + 1
		err = nil
	case err == nil:
		h.consumer = consumer.CachedInfo()
		if err := checkOwner(ctx, to, h.consumer); err != nil {
			return nil, fmt.Errorf("stream %s: %w", cfg.Stream, err)
		}
		h.LiveSince, err = forwardedSince(ctx, from, info, h.consumer)
	}
	if err != nil {
		return nil, fmt.Errorf("stream %s: find where its forwarder began: %w", cfg.Stream, err)
	}
	return h, nil
}

// checkOwner refuses another installation's consumer, whose position says nothing about this one's events.
func checkOwner(ctx context.Context, to *nats.Conn, consumer *jetstream.ConsumerInfo) error {
	r := recordOf(&consumer.Config)
	if r.Owner.ID == "" {
		return nil
	}
	own, err := (&usher{nc: to}).askIdentity(ctx)
	if err != nil {
		return fmt.Errorf("ask a node which installation this is: %w", err)
	}
	if r.belongsElsewhere(own) {
		return refusef("its consumer %s forwards to the installation %s, but --nats leads to %s. "+
			"Pass --consumer with the name that this installation's forwarder has, or will have", consumer.Name, r.Owner, own)
	}
	return nil
}

// forwardedSince returns a time that no message before a consumer's first was stored after, or zero if none is left.
func forwardedSince(ctx context.Context, nc *nats.Conn, stream *jetstream.StreamInfo, consumer *jetstream.ConsumerInfo) (time.Time, error) {
	start := recordOf(&consumer.Config).FirstStart
	if start == 0 {
		return consumer.Created, nil
	}
	if start <= stream.State.FirstSeq {
		return time.Time{}, nil
	}
	first, err := leader.Get(ctx, nc, stream.Config.Name, leader.Query{Seq: start, Next: ">"})
	if first != nil && first.Time.Before(consumer.Created) {
		return first.Time, nil
	}
	return consumer.Created, err
}

// Read calls visit for each message up to the stream's end at OpenHistory, with a line of an event log or the reason why
// the message is no event. The line has the time of storage, to which a later timestamp is lowered, as it is live.
func (h *History) Read(ctx context.Context, visit func(place string, line []byte, bad error) error) error {
	name := h.mapping.stream
	messages, pending, err := h.subscribe(ctx)
	if err != nil {
		return fmt.Errorf("read the stream %s: %w", name, err)
	}
	defer messages.Stop()
	for seq := uint64(0); pending > 0 && seq < h.last; {
		d, left, err := next(ctx, messages)
		if err != nil {
			return fmt.Errorf("read the stream %s after message %d: %w", name, seq, err)
		}
		seq, pending = d.Seq, left
		event, bad := h.mapping.event(d, "")
		if seq > h.last || errors.Is(bad, errMarker) {
			continue
		}
		if h.isWaiting(d) {
			h.Waiting++
			continue
		}
		line := fmt.Appendf(nil, `{"t":%q,"kind":"event","body":%s}`, d.Stored.UTC().Format(time.RFC3339Nano), event.Payload)
		if err := visit(fmt.Sprintf("%s, message %d", name, seq), line, bad); err != nil {
			return err
		}
	}
	return nil
}

// isWaiting reports whether the consumer has yet to forward a message, which then counts live.
func (h *History) isWaiting(d delivery) bool {
	if h.consumer == nil {
		return false
	}
	isAhead := d.Seq > h.consumer.AckFloor.Stream && d.Seq >= h.consumer.Config.OptStartSeq
	return isAhead && coversAll(filtersOf(&h.consumer.Config), []string{d.msg.Subject})
}

// subscribe starts a temporary consumer, and returns how many messages it has.
func (h *History) subscribe(ctx context.Context) (jetstream.MessagesContext, uint64, error) {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	config := jetstream.OrderedConsumerConfig{FilterSubjects: h.subjects, InactiveThreshold: historyIdleMax}
	if limit := h.stream.CachedInfo().Config.ConsumerLimits.InactiveThreshold; limit > 0 {
		config.InactiveThreshold = min(historyIdleMax, limit)
	}
	consumer, err := h.stream.OrderedConsumer(ctx, config)
	if err != nil {
		return nil, 0, err
	}
	pending := consumer.CachedInfo().NumPending
	messages, err := consumer.Messages()
	return messages, pending, err
}

// next returns the next message, and how many follow it.
func next(ctx context.Context, messages jetstream.MessagesContext) (delivery, uint64, error) {
	ctx, cancel := context.WithTimeout(ctx, historyTimeout)
	defer cancel()
	m, err := messages.Next(jetstream.NextContext(ctx))
	if err != nil {
		return delivery{}, 0, err
	}
	meta, err := m.Metadata()
	if err != nil {
		return delivery{}, 0, err
	}
	d := delivery{msg: &nats.Msg{Subject: m.Subject(), Header: m.Headers(), Data: m.Data()}}
	d.position = position{Seq: meta.Sequence.Stream, Stored: meta.Timestamp}
	return d, meta.NumPending, nil
}
