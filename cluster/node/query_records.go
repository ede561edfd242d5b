package node

import (
	"context"
	"fmt"
	"slices"

	"github.com/usher-audiences/usher/actors"
	"github.com/usher-audiences/usher/internal/api"
	"github.com/usher-audiences/usher/internal/wire/records"
)

// When a page opens its stream, the gateway asks for the visitor's last stored transition in each public audience. The
// page starts from those, and then receives the transitions that follow.

// recordsQuery is for gateways, which start a page's stream from its response.
func (s *services) recordsQuery() api.Query {
	return api.NewQuery(api.Spec{Subject: records.Subject}, s.publicRecords)
}

func recordsRoute() ownerRoute {
	return keyRoute("records", requestedKey, func(ctx context.Context, n *actors.Node, r *keyRequest) (any, error) {
		return n.PageRecords(ctx, r.Key)
	})
}

func (s *services) publicRecords(ctx context.Context, r *keyRequest) (*records.Response, error) {
	response, err := call[records.Response](ctx, s.routed(recordsRoute()), r)
	if err != nil {
		return nil, err
	}
	visible, err := s.visibility.Read(ctx) // after the records, so that it covers them
	if err != nil {
		return nil, fmt.Errorf("%w: %w", actors.ErrUnavailable, err)
	}
	response.Epoch = visible.Epoch
	response.Records = slices.DeleteFunc(response.Records, func(r records.Record) bool { return visible.Hides(r.Audience) })
	return response, nil
}
