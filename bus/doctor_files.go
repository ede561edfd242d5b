package bus

import (
	"context"
	"errors"

	"github.com/nats-io/nats.go"

	"github.com/usher-audiences/usher/internal/wire/natsconf"
)

// natsFiles reports a server that runs an older revision of deploy/nats.
func (e *examination) natsFiles(ctx context.Context, nc *nats.Conn) {
	switch err := natsconf.Check(ctx, nc); {
	case errors.Is(err, natsconf.ErrOutdated):
		e.add(Warning, checkPermissions, nc.ConnectedServerName(),
			err.Error()+": features that use newer subjects, such as attributes and export, are refused", natsconf.Remedy())
	case err != nil:
		e.add(Note, checkPermissions, nc.ConnectedServerName(), err.Error(), "")
	}
}
