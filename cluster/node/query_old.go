package node

import (
	"context"
	"encoding/json"
	"fmt"
	"time"

	"github.com/nats-io/nats.go"

	"github.com/usher-audiences/usher/bus/subject"
	"github.com/usher-audiences/usher/internal/api"
)

func (s *services) subscribe(queries []api.Query) error {
	s.stopping.Lock()
	defer s.stopping.Unlock()
	for _, q := range queries {
		sub, err := s.nc.QueueSubscribe(q.Subject, subject.Queue, s.answering(q.Serve))
		if err != nil {
			return fmt.Errorf("answer %s: %w", q.Subject, err)
		}
		s.asked = append(s.asked, sub)
	}
	return nil
}

// Ask sends a query to any node and decodes the response. It repeats the request after a
// quarter of timeout without a response, and at once while a partition moves. The error
// wraps [ErrNobody] if no node serves the subject; see also [ErrorCode].
func Ask[Resp any](ctx context.Context, nc *nats.Conn, subj string, request any, timeout time.Duration) (*Resp, error) {
	return ask[Resp](ctx, nc, subj, request, patience{attempt: timeout / 4, all: timeout})
}

// ErrorCode returns the code of a query's error, such as "audience_not_found".
func ErrorCode(err error) string { return errorCode(err) }

// routedTo adapts a request about one key, which its partition's owner answers, to
// [api.NewQuery]. The owner must list k in [services.listen].
func routedTo[Req, Resp any](s *services, k keyed) func(context.Context, *Req) (*Resp, error) {
	return func(ctx context.Context, request *Req) (*Resp, error) {
		body, err := json.Marshal(request)
		if err != nil {
			return nil, err
		}
		found, err := s.routed(k)(ctx, body)
		if err != nil {
			return nil, err
		}
		return typed[Resp](found)
	}
}
