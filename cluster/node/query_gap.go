package node

import (
	"context"

	"github.com/usher-audiences/usher/internal/api"
	"github.com/usher-audiences/usher/internal/destination"
)

// While a forwarder is stopped, events may be missing, so triggers hold the entries that follow a wait: the order that
// would cancel a cart's reminder may not have arrived. If the forwarder is gone for good, an administrator ends those
// holds with `usher destinations retire-forwarder`.

// retireForwarderCommand changes the record of gaps, which an operator may only read.
func (s *services) retireForwarderCommand() api.Query {
	spec := api.Spec{Subject: destination.SubjectRetireForwarder, Summary: "End the holds of a forwarder that is no longer needed"}
	return api.NewQuery(spec, func(ctx context.Context, c *destination.Command) (*struct{}, error) {
		return &struct{}{}, destinationError(s.node.destinations.RetireForwarderAs(ctx, c.Actor(), c.Name))
	})
}
