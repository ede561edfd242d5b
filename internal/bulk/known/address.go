package known

import (
	"context"
	"errors"

	"github.com/nats-io/nats.go"

	"github.com/usher-audiences/usher/cluster/node"
	"github.com/usher-audiences/usher/internal/broker/natsconf"
	"github.com/usher-audiences/usher/internal/control"
)

// ByAddress is [node.Find] with the errors of the write path.
func ByAddress(ctx context.Context, nc *nats.Conn, addresses []string, consistent bool) ([]node.AddressResult, error) {
	if err := natsconf.Require(ctx, nc, "a search by address"); err != nil {
		return nil, err
	}
	results, err := node.Find(ctx, nc, addresses, consistent)
	if err != nil && node.ErrorCode(err) == node.ErrorNotIndexed {
		return nil, control.Refusef(control.CodeInvalid, "%s", errors.Unwrap(err)) // without the subject
	}
	return results, err
}
