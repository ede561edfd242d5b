package node

import (
	"context"
	"errors"
	"net/http"

	"github.com/nats-io/nats.go/jetstream"

	"github.com/usher-audiences/usher/bus"
	"github.com/usher-audiences/usher/internal/api"
	"github.com/usher-audiences/usher/internal/wire/forwarding"
)

// `usher forward` copies messages from another stream into the logs. It asks a node which installation it publishes to,
// and has the node store its reports and its position.

// identityQuery tells a forwarder which installation it publishes to.
func (s *services) identityQuery() api.Query {
	return api.NewQuery(api.Spec{Subject: forwarding.SubjectIdentity}, func(ctx context.Context, _ *struct{}) (*forwarding.Identity, error) {
		id, name, err := s.node.conn.Identity(ctx)
		return &forwarding.Identity{ID: id, Name: name}, err
	})
}

// forwardReportCommand stores a forwarder's report among the rejected messages.
func (s *services) forwardReportCommand() api.Query {
	spec := api.Spec{Subject: forwarding.SubjectReport}
	return api.NewLenientQuery[forwarding.Report, struct{}](spec, func(ctx context.Context, body []byte) (any, error) {
		report, err := forwarding.Decode(body)
		if err != nil {
			return nil, api.Errorf(http.StatusBadRequest, api.CodeInvalidRequest, "%v", err)
		}
		js, err := jetstream.New(s.nc)
		if err != nil {
			return nil, err
		}
		_, err = js.PublishMsg(ctx, report.Rejection())
		return struct{}{}, err
	})
}

// forwardPositionCommand stores how far the logs have a forwarder's messages.
func (s *services) forwardPositionCommand() api.Query {
	return api.NewQuery(api.Spec{Subject: forwarding.SubjectPosition}, func(ctx context.Context, p *forwarding.Position) (*struct{}, error) {
		if err := p.Validate(); err != nil {
			return nil, api.Errorf(http.StatusBadRequest, api.CodeInvalidRequest, "%v", err)
		}
		for { // each conflict is another forwarder's progress
			err := storePosition(ctx, s.node.conn.Records(forwarding.RecordKind), *p)
			if !errors.Is(err, bus.ErrRecordChanged) {
				return &struct{}{}, err
			}
		}
	})
}

func storePosition(ctx context.Context, records *bus.Records, p forwarding.Position) error {
	var all forwarding.Positions
	record, err := records.GetJSON(ctx, forwarding.PositionsKey, &all)
	if err != nil {
		return err
	}
	if next, changed := all.With(p); changed {
		_, err = records.SwapJSON(ctx, forwarding.PositionsKey, next, record.Revision)
	}
	return err
}
