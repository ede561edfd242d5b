package node

import (
	"context"
	"fmt"
	"time"

	"github.com/nats-io/nats.go"

	"github.com/usher-audiences/usher/actors"
	"github.com/usher-audiences/usher/actors/partition"
	"github.com/usher-audiences/usher/actors/session"
	"github.com/usher-audiences/usher/bus/subject"
	"github.com/usher-audiences/usher/rules/membership"
)

// A bulk erasure spares an entity that belongs to somebody who is not erased. For example, a device created a cart, and
// was then merged into Bob. The cart still names the device as its owner, so the device's erasure would delete it. The
// erasure therefore gives the cart to Bob first.

// spareRequest is the argument of [Spare].
type spareRequest struct {
	Entity membership.UserKey `json:"entity"`
	From   membership.UserKey `json:"from"`
	To     membership.UserKey `json:"to"`
}

// Spare gives an owned entity of the id from to the user into whom that id was merged, so that the id's erasure leaves
// it. The entity's log has the change when Spare returns, and so before any notice of that erasure. It is idempotent.
func Spare(ctx context.Context, nc *nats.Conn, entity, from, to membership.UserKey) error {
	request := erasureRequest{Spare: &spareRequest{entity, from, to}}
	_, err := ask[struct{}](ctx, nc, subject.RequestForget, request, timeouts{attempt: eraseTimeout + 2*time.Second, total: 3 * eraseTimeout})
	return err
}

func (s *services) spareQuery(r *spareRequest) (ownerQuery, error) {
	for _, key := range [...]membership.UserKey{r.Entity, r.From, r.To} {
		if _, err := subject.Encode(string(key)); err != nil {
			return ownerQuery{}, err
		}
	}
	return ownerQuery{key: r.Entity, serve: func(ctx context.Context, _ *actors.Node) (any, error) {
		body := partition.EncodeHandOver(r.Entity, session.WriterHash(r.From), r.To, s.node.conn.Now().UnixMilli())
		if err := s.appendTransfer(ctx, r.Entity, body); err != nil {
			return nil, fmt.Errorf("%w: spare an entity: %w", actors.ErrUnavailable, err)
		}
		return struct{}{}, nil
	}}, nil
}
