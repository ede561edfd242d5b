package node

import (
	"context"
	"encoding/json"
	"fmt"

	"github.com/nats-io/nats.go"

	"github.com/usher-audiences/usher/actors"
	"github.com/usher-audiences/usher/actors/partition"
	"github.com/usher-audiences/usher/bus/subject"
	"github.com/usher-audiences/usher/internal/api"
)

const unsavedSubject = subject.AdminPrefix + "unsaved"

// Unsaved returns the users of a partition whose stored snapshots may be out of date, so
// that a bulk reader can trust the others. It waits as [Inspect] does.
func Unsaved(ctx context.Context, nc *nats.Conn, number int) (*partition.Unsaved, error) {
	return ask[partition.Unsaved](ctx, nc, unsavedSubject, partitionRequest{number}, lookPatience())
}

func (s *services) unsavedQuery() api.Query {
	return api.NewQuery(api.Spec{Subject: unsavedSubject}, routedTo[partitionRequest, partition.Unsaved](s, s.unsavedRequest()))
}

func (s *services) unsavedRequest() keyed {
	return keyed{"unsaved", lookMax, func(body []byte) (question, error) {
		var r partitionRequest
		if err := json.Unmarshal(body, &r); err != nil || r.Partition < 0 || r.Partition >= s.node.installation.Partitions {
			return question{}, fmt.Errorf("%w: there is no such partition", errRequest)
		}
		return question{partition: r.Partition, ask: func(ctx context.Context, n *actors.Node) (any, error) { return n.Unsaved(ctx, r.Partition) }}, nil
	}}
}
