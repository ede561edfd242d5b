package workload

import (
	"bytes"
	"context"
	"fmt"
	"time"

	"github.com/nats-io/nats.go"

	"github.com/usher-audiences/usher"
)

// Producer sends events without waiting for each acknowledgement.
type Producer interface {
	// Send blocks only while too many events are unacknowledged.
	Send(ctx context.Context, e Event) error
	// Flush waits until every event that was sent is stored.
	Flush(ctx context.Context) error
}

// Publish sends events as fast as they are acknowledged, and waits until all are stored.
func Publish(ctx context.Context, p Producer, events []Event) error {
	for _, e := range events {
		if err := p.Send(ctx, e); err != nil {
			return err
		}
	}
	return p.Flush(ctx)
}

// Async returns a producer that uses the SDK's asynchronous path.
func Async(c *usher.Client) Producer { return async{c} }

type async struct{ *usher.Client }

func (a async) Send(ctx context.Context, e Event) error {
	return a.PublishRawAsync(ctx, e.Key, e.Payload)
}

const (
	// inFlightMax bounds a plain producer's unacknowledged events, as the SDK does.
	inFlightMax = 4096
	// ackWaitMax is how long a plain producer waits without receiving any acknowledgement.
	ackWaitMax = time.Minute
)

// Plain returns a producer that publishes each event on events.<key>, as any NATS client
// can. It does not retry. Its subscription ends with the connection.
func Plain(nc *nats.Conn) (Producer, error) {
	p := &plain{nc: nc, inbox: nc.NewInbox(), acks: make(chan *nats.Msg, inFlightMax)}
	if _, err := nc.ChanSubscribe(p.inbox, p.acks); err != nil {
		return nil, fmt.Errorf("subscribe to acknowledgements: %w", err)
	}
	return p, nil
}

type plain struct {
	nc       *nats.Conn
	inbox    string
	acks     chan *nats.Msg
	inFlight int
}

func (p *plain) Send(ctx context.Context, e Event) error {
	if err := p.await(ctx, inFlightMax-1); err != nil {
		return err
	}
	p.inFlight++
	return p.nc.PublishRequest(e.Subject, p.inbox, e.Payload)
}

func (p *plain) Flush(ctx context.Context) error { return p.await(ctx, 0) }

// await reads acknowledgements until at most limit events are unacknowledged.
func (p *plain) await(ctx context.Context, limit int) error {
	for ; p.inFlight > limit; p.inFlight-- {
		ack, err := p.nextAck(ctx)
		switch {
		case err != nil:
			return err
		case ack.Header.Get("Status") != "":
			return fmt.Errorf("an event was refused with status %s", ack.Header.Get("Status"))
		case bytes.Contains(ack.Data, []byte(`"error"`)):
			return fmt.Errorf("an event was refused: %s", ack.Data)
		}
	}
	return nil
}

func (p *plain) nextAck(ctx context.Context) (*nats.Msg, error) {
	if len(p.acks) > 0 { // saves a timer
		return <-p.acks, nil
	}
	select {
	case ack := <-p.acks:
		return ack, nil
	case <-ctx.Done():
		return nil, context.Cause(ctx)
	case <-time.After(ackWaitMax):
		return nil, fmt.Errorf("%d events were not acknowledged within %v", p.inFlight, ackWaitMax)
	}
}
