package destination

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/nats-io/nats.go"

	"github.com/usher-audiences/usher/bus/subject"
	"github.com/usher-audiences/usher/internal/wire/leader"
)

// callTimeout bounds one request to NATS.
const callTimeout = 5 * time.Second

// errReadDenied means that the credentials may not read single transitions.
var errReadDenied = errors.New("not permitted to publish to " + leader.Prefix + subject.StreamTransitions)

// query selects one stored transition.
type query = leader.Query

// reader returns a stored transition, or nil if there is none.
type reader func(context.Context, query) (*record, error)

func streamReader(nc *nats.Conn) reader {
	return func(ctx context.Context, q query) (*record, error) {
		ctx, cancel := context.WithTimeout(ctx, callTimeout)
		defer cancel()
		m, err := leader.Get(ctx, nc, subject.StreamTransitions, q)
		if err != nil {
			if leader.Denied(nc, subject.StreamTransitions) {
				err = errReadDenied
			}
			return nil, fmt.Errorf("read a membership record: %w", err)
		}
		if m == nil {
			return nil, nil
		}
		header, _ := nats.DecodeHeadersMsg(m.Headers) // nil if there is none
		// An unreadable message still supersedes the earlier ones, and fails when it is sent.
		r, _ := newRecord(m.Subject, m.Seq, m.Time, header, m.Data)
		return r, nil
	}
}
