package actors

import (
	"context"

	"github.com/usher-audiences/usher/internal/wire/address"
	"github.com/usher-audiences/usher/rules/membership"
)

// AddressStatus returns what an address's key holds at now, or nil if it does not reflect its partition's log up to
// seq yet. channel and message name the slot of [address.Status.HasSlot]. The errors are those of [Node.Inspect].
func (n *Node) AddressStatus(ctx context.Context, key membership.UserKey, seq uint64, now int64, channel, message string) (*address.Status, error) {
	query := caughtUpQuery(key, seq, now, func(a *userActor, _ *inspectUser) any {
		return new(a.state.AddressStatus(now, channel, message))
	})
	response, err := n.queryUser(ctx, query)
	if _, behind := response.(Progress); behind {
		return nil, nil //nolint:nilnil // documented
	}
	return responseAs[*address.Status](response, err)
}
