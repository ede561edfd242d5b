package actors

import (
	"context"
	"fmt"

	"github.com/usher-audiences/usher/actors/partition"
	"github.com/usher-audiences/usher/internal/wire/records"
	"github.com/usher-audiences/usher/rules/membership"
)

// PageRecords returns the membership records from which a page's stream starts, including those of hidden audiences.
// An entity has none. The errors are those of [Node.Inspect], and [ErrUnavailable] while a transition of the user is
// in flight.
func (n *Node) PageRecords(ctx context.Context, key membership.UserKey) (*records.Response, error) {
	response, err := responseAs[*records.Response](n.queryUser(ctx, &userQuery{key: key, records: true, read: readRecords}))
	if err != nil {
		return nil, fmt.Errorf("membership records of %q: %w", key, err)
	}
	return response, nil
}

func readRecords(a *userActor, m *inspectUser) any {
	response := &records.Response{Records: []records.Record{}, InDoubt: m.certainty == partition.InDoubt}
	if a.state.Rules().ScopeOf(m.Key) != "" {
		return response
	}
	if m.certainty == partition.InFlight {
		return unavailable{}
	}
	response.Identified = a.state.Identified()
	for _, r := range m.Registers {
		if r.Shadow {
			continue
		}
		t := membership.Transition{Audience: r.Audience, Key: m.Key, Position: r.Position}
		response.Records = append(response.Records, records.Record{
			Audience: r.Audience, Sequence: r.Sequence, ID: t.ID(), Member: r.Kind == membership.Entered,
			At: r.Position.At, Cause: r.Cause, Details: records.Unpack(r.Details, r.Position.At),
		})
	}
	return response
}
