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
	errDeleted = errors.New("its consumer was deleted; a restart creates one for new messages, or from --start-sequence")
	errExpired = errors.New("this forwarder stalled for so long that another may have taken over")
)

// position is a message's place in the source stream.
type position struct {
	seq    uint64
	stored time.Time
}

type delivery struct {
	position
	msg *nats.Msg
}

// pull is the latest request for messages. The client library's Fetch would wait for a full batch, and neither it
// nor the iterator says when the pin was renewed.
type pull struct {
	number int
	reply  string
	sent   time.Time
	left   int // messages; 0 once it has ended
}

// fetch waits for deliveries, and returns those that have arrived. They follow the earlier ones without a gap, or
// begin at the first unacknowledged message.
func (c *consumer) fetch(ctx context.Context) ([]delivery, error) {
	var all []delivery
	for size := 0; ctx.Err() == nil; {
		if err := c.keepPulling(); err != nil {
			return nil, err
		}
		arrived, _, _ := c.inbox.Pending() // receive reports a closed connection
		if len(all) > 0 && (arrived <= 0 || len(all) == batchMax || size >= batchBytesMax) {
			return all, nil
		}
		m, err := c.receive(ctx, arrived > 0)
		if err != nil {
			return nil, err
		}
		if m == nil {
			continue
		}
		d, inOrder, err := c.accept(m)
		if err != nil {
			return nil, err
		}
		if !inOrder {
			return nil, c.reset(ctx)
		}
		all = append(all, d)
		size += len(m.Data)
	}
	return nil, ctx.Err()
}

// keepPulling sends a pull unless one is waiting, so that the next batch arrives while this one is stored.
func (c *consumer) keepPulling() (err error) {
	if c.nc.IsReconnecting() {
		return errors.New("the stream's server is unreachable")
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
	c.pull = pull{number: c.pull.number + 1, sent: time.Now(), left: batchMax}
	c.pull.reply = strings.TrimSuffix(c.inbox.Subject, "*") + strconv.Itoa(c.pull.number)
	if c.next == 0 {
		c.pull.left = 1 // it only shows that this forwarder has the pin
	} else if limit := c.config.MaxRequestBatch; limit > 0 {
		c.pull.left = min(batchMax, limit)
	}
	c.renewed = c.pull.sent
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
		return nil
	case code == "423":
		c.pin = ""
		return errors.New("this forwarder is no longer the active one")
	case description == "consumer deleted":
		return errDeleted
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
	return delivery{position: position{seq: meta.Sequence.Stream, stored: meta.Timestamp}, msg: m}, true, nil
}
