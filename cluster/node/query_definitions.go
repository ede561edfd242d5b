package node

import (
	"context"
	"encoding/json"
	"fmt"
	"time"

	"github.com/nats-io/nats.go"

	"github.com/usher-audiences/usher/bus"
	"github.com/usher-audiences/usher/bus/subject"
	"github.com/usher-audiences/usher/rules/membership"
)

// versionsRequest is the request on usher.versions, for an audience's earlier definitions.
type versionsRequest struct {
	Audience membership.AudienceKey `json:"audience"`
	Before   uint64                 `json:"before,omitempty"` // Next of the previous page
	Limit    int                    `json:"limit,omitempty"`  // default and maximum: 20
}

const versionsMax = 20

// Versions returns the latest versions of an audience, even of a deleted one. Pass 0 as before for the first
// page, and [bus.Versions.Next] for the next.
func Versions(ctx context.Context, nc *nats.Conn, key membership.AudienceKey, before uint64) (*bus.Versions, error) {
	return ask[bus.Versions](ctx, nc, subject.RequestVersions, versionsRequest{Audience: key, Before: before}, patience{attempt: 5 * time.Second, all: 15 * time.Second})
}

func (s *services) versions(ctx context.Context, body []byte) (any, error) {
	var r versionsRequest
	if err := json.Unmarshal(body, &r); err != nil || r.Audience == "" {
		return nil, fmt.Errorf("%w: want {\"audience\": ...}", errRequest)
	}
	if r.Limit <= 0 || r.Limit > versionsMax {
		r.Limit = versionsMax
	}
	return s.node.conn.Definitions().Versions(ctx, r.Audience, r.Before, r.Limit)
}

// Examination is the result of the checks of `usher doctor`, run with a node's credentials.
type Examination struct {
	At       time.Time     `json:"at"`
	Findings []bus.Finding `json:"findings"`
}

// doctorCacheFor is how long an examination is reused.
const examinedFor = 2 * time.Second

// doctorCache holds the last examination, and allows one to run at a time.
type examination struct {
	free chan struct{}
	last Examination
}

// Doctor asks a node to check the servers and the installation.
func Doctor(ctx context.Context, nc *nats.Conn) (*Examination, error) {
	return ask[Examination](ctx, nc, subject.RequestDoctor, struct{}{}, patience{attempt: 15 * time.Second, all: time.Minute})
}

func (s *services) doctor(ctx context.Context, _ []byte) (any, error) {
	e := &s.examined
	select {
	case e.free <- struct{}{}:
		defer func() { <-e.free }()
	case <-ctx.Done():
		return nil, context.Cause(ctx)
	}
	if time.Since(e.last.At) > examinedFor {
		findings := s.node.Examine(ctx)
		if err := ctx.Err(); err != nil {
			return nil, err
		}
		e.last = Examination{time.Now(), findings}
	}
	return e.last, nil
}
