package forward

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/nats-io/nats.go"
)

const (
	// batchMax and batchBytesMax bound a pull, and so a batch.
	batchMax      = 2048
	batchBytesMax = 4 << 20
	// pullExpiry is how long a pull waits. The next one renews the pin.
	pullExpiry = time.Second
	// pullTimeout is when a pull counts as lost.
	pullTimeout = 2 * pullExpiry
	pinHeader   = "Nats-Pin-Id"
)

var (
	errExpired     = errors.New("this forwarder stalled for so long that another may have taken over")
	errInactive    = errors.New("this forwarder is no longer the active one")
	errOutOfOrder  = errors.New("the consumer must be reset")
	errUnreachable = errors.New("the stream's server is unreachable")
)

type delivery struct {
	position
	msg       *nats.Msg
	following uint64 // how many messages were waiting behind it
}

// pull is the latest request for messages. The client library's Fetch would wait for a full batch, and neither it
// nor the iterator says when the pin was renewed.
type pull struct {
	number int
	reply  string
	sent   time.Time
	left   int // messages; 0 once it has ended
	// oldest is when the oldest pull was sent that a delivery may answer. A delivery does not name its pull.
	oldest time.Time
}

// fetch waits for deliveries, and returns those that have arrived, or none at the end of a pull. They follow the
// earlier ones or the last reset without a gap, or else the error is [errOutOfOrder].
func (c *consumer) fetch(ctx context.Context) ([]delivery, error) {
	var all []delivery
	for size := 0; ctx.Err() == nil; {
		if err := c.keepPulling(); err != nil {
			return nil, err
		}
		arrived := c.hasArrivals()
		if len(all) > 0 && (!arrived || len(all) == batchMax || size >= batchBytesMax) {
			return all, nil
		}
		m, err := c.receive(ctx, arrived)
		if err != nil {
			return nil, err
		}
		if m == nil && len(all) == 0 {
			return nil, nil
		}
		if m == nil {
			continue
		}
		d, inOrder, err := c.accept(m)
		if err != nil {
			return nil, err
		}
		if !inOrder {
			return nil, errOutOfOrder
		}
		all = append(all, d)
		size += len(m.Data)
	}
	return nil, ctx.Err()
}

// hasArrivals reports whether a delivery or a status is waiting to be received.
func (c *consumer) hasArrivals() bool {
	if c.inbox == nil {
		return false
	}
	arrived, _, _ := c.inbox.Pending() // receive reports a closed connection
	return arrived > 0
}

// keepPulling sends a pull unless one is waiting, so that the next batch arrives while this one is stored.
func (c *consumer) keepPulling() (err error) {
	if c.nc.IsReconnecting() {
		return errUnreachable
	}
	if c.pin != "" && !c.pinned() {
		c.pin = ""
		return errExpired
	}
	if c.pull.left > 0 && time.Since(c.pull.sent) < pullTimeout {
		return nil
	}
	if c.inbox == nil {
		if c.inbox, err = c.nc.SubscribeSync(c.nc.NewInbox() + ".*"); err != nil {
			return err
		}
	}
	before, now := c.pull, time.Now()
	c.pull = pull{number: before.number + 1, sent: now, oldest: now, left: batchMax}
	if before.left > 0 {
		c.pull.oldest = before.oldest
	}
	c.pull.reply = strings.TrimSuffix(c.inbox.Subject, "*") + strconv.Itoa(c.pull.number)
	if c.next == 0 {
		c.pull.left = 1 // it only shows that this forwarder has the pin
	} else if limit := c.config.MaxRequestBatch; limit > 0 {
		c.pull.left = min(batchMax, limit)
	}
	request := fmt.Appendf(nil, `{"batch":%d,"max_bytes":%d,"expires":%d,"group":%q,"id":%q}`,
		c.pull.left, max(batchBytesMax, 2*c.nc.MaxPayload()), pullExpiry, pinGroup, c.pin)
	return c.nc.PublishRequest(c.api("MSG.NEXT"), c.pull.reply, request)
}

// receive returns the next delivery, or nil after the end of a pull.
func (c *consumer) receive(ctx context.Context, arrived bool) (*nats.Msg, error) {
	if !arrived {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, pullTimeout)
		defer cancel()
	}
	m, err := c.inbox.NextMsgWithContext(ctx)
	if err != nil {
		return nil, fmt.Errorf("read from the consumer %s: %w", c.name, c.explain(err))
	}
	if m.Reply == "" {
		return nil, c.status(m)
	}
	c.pull.left--
	c.confirm(c.pull.oldest)
	return m, nil
}

// status handles the server's notice that a pull has ended.
func (c *consumer) status(m *nats.Msg) error {
	if m.Subject != c.pull.reply {
		return nil
	}
	c.pull.left = 0
	code, description := m.Header.Get("Status"), strings.ToLower(m.Header.Get("Description"))
	switch {
	case code == "408", description == "batch completed", description == "message size exceeds maxbytes":
		c.confirm(c.pull.sent)
		return nil
	case code == "423":
		c.pin = ""
		return errInactive
	default:
		return fmt.Errorf("read from the consumer %s: %s %s", c.name, code, description)
	}
}

// accept reads a delivery, and reports whether it is the expected one.
func (c *consumer) accept(m *nats.Msg) (d delivery, inOrder bool, err error) {
	meta, err := m.Metadata()
	if err != nil {
		return d, false, fmt.Errorf("read a delivery: %w", err)
	}
	pins := m.Header.Values(pinHeader) // the server's follows any that a producer has copied
	if len(pins) > 0 && pins[len(pins)-1] != c.pin {
		c.pin, c.next = pins[len(pins)-1], 0
		c.log.Info("this forwarder is active")
	}
	if meta.Sequence.Consumer != c.next || meta.NumDelivered > 1 {
		return d, false, nil
	}
	c.next++
	at := position{Seq: meta.Sequence.Stream, Stored: meta.Timestamp}
	return delivery{position: at, msg: m, following: meta.NumPending}, true, nil
}
