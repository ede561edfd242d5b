// Package leader reads single messages from a stream's leader. A direct get may be served
// by a replica that lags behind, and report a new message as missing.
package leader

import (
	"context"
	"encoding/json"
	"errors"
	"strings"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"github.com/usher-audiences/usher/internal/broker/natslink"
)

// Query selects one message: by sequence, the last on a subject, or the first on a
// subject from a sequence or an instant on.
type Query struct {
	Seq   uint64     `json:"seq,omitempty"`
	Last  string     `json:"last_by_subj,omitempty"`
	Next  string     `json:"next_by_subj,omitempty"`
	Since *time.Time `json:"start_time,omitempty"`
}

// Message is a stored message.
type Message struct {
	Subject string    `json:"subject"`
	Seq     uint64    `json:"seq"`
	Time    time.Time `json:"time"`
	Headers []byte    `json:"hdrs"` // in wire format
	Data    []byte    `json:"data"`
}

// Prefix starts the subject that [Get] publishes on. The stream's name follows it.
const Prefix = "$JS.API.STREAM.MSG.GET."

// Get returns the selected message, or nil if there is none. The context needs a deadline,
// because a request that is not permitted gets no response.
func Get(ctx context.Context, nc *nats.Conn, stream string, q Query) (*Message, error) {
	if q.Seq > 1 && isUserWildcard(q.Next) {
		if last, err := Get(ctx, nc, stream, Query{Last: q.Next}); last == nil || last.Seq < q.Seq {
			return nil, err
		}
	}
	body, err := json.Marshal(q)
	if err != nil {
		return nil, err
	}
	m, err := nc.RequestWithContext(ctx, Prefix+stream, body)
	if err != nil {
		return nil, err
	}
	var response struct {
		Error   *jetstream.APIError `json:"error"`
		Message *Message            `json:"message"`
	}
	switch err := json.Unmarshal(m.Data, &response); {
	case err != nil:
		return nil, err
	case response.Error != nil && response.Error.ErrorCode != jetstream.JSErrCodeMessageNotFound:
		return nil, response.Error
	}
	return response.Message, nil
}

// A server finds the first and the last message of a filter in its index. For any other it decompresses and indexes
// one file after the other, and stores nothing meanwhile. With a wildcard, it does so up to the stream's end.

// isUserWildcard reports whether a filter has a wildcard, but ends in a user's key, and so matches few subjects.
func isUserWildcard(filter string) bool {
	return strings.Contains(filter, ".*.") && !strings.HasSuffix(filter, "*") && !strings.HasSuffix(filter, ">")
}

// Denied reports whether the connection's last error is the server's refusal of a [Get].
func Denied(nc *nats.Conn, stream string) bool {
	return natslink.Denial(nc, Prefix+stream) != nil
}

// Permitted reports false if the server refuses a [Get] on the stream, without waiting for a timeout.
// Other failures are left to the next request. The context needs a deadline.
func Permitted(ctx context.Context, nc *nats.Conn, stream string) bool {
	const query = `{"last_by_subj": "absent"}` // reads no file
	get := &nats.Msg{Subject: Prefix + stream, Reply: nc.NewInbox(), Data: []byte(query)}
	return !errors.Is(natslink.Probe(ctx, nc, get), nats.ErrPermissionViolation)
}
