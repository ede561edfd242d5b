package usher

import (
	"context"
	"errors"
	"time"

	"github.com/nats-io/nats.go"

	"github.com/usher-audiences/usher/internal/broker/natslink"
)

// denialCheckEvery is how often a request without a response checks whether it was denied.
const denialCheckEvery = 20 * time.Millisecond

// requestUnlessDenied is [natslink.Request], but returns the server's refusal of the subject. The server reports
// that only as an error of the connection, so the request itself would time out.
func requestUnlessDenied(ctx context.Context, nc *nats.Conn, subj string, body []byte) (*nats.Msg, error) {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	before := nc.LastError() // the permission may have been granted since
	var check func()
	check = func() {
		denial := natslink.Denial(nc, `"`+subj+`"`)
		if denial != nil && denial != before { //nolint:errorlint // compares identity
			cancel(denial)
		}
		if ctx.Err() == nil {
			time.AfterFunc(denialCheckEvery, check)
		}
	}
	defer time.AfterFunc(denialCheckEvery, check).Stop()
	m, err := natslink.Request(ctx, nc, subj, body)
	if cause := context.Cause(ctx); err != nil && errors.Is(cause, nats.ErrPermissionViolation) {
		return nil, cause
	}
	return m, err
}
