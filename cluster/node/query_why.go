package node

import (
	"context"

	"github.com/usher-audiences/usher/actors"
	"github.com/usher-audiences/usher/cluster/past"
	"github.com/usher-audiences/usher/internal/api"
	"github.com/usher-audiences/usher/internal/control/auth"
	"github.com/usher-audiences/usher/internal/report/why"
	"github.com/usher-audiences/usher/rules/membership"
)

// `usher why` and the console ask why a person did or did not get each campaign's message, as when a customer says that
// no reminder came. Package why works that out; this file gives it the node's data.

func (s *services) whyQuery() api.Query {
	return api.NewQuery(api.Spec{
		Subject: why.Subject, Scope: auth.Read, Summary: "Say why a person did or did not get each campaign's message",
		Description: "It covers the stored triggers, each in one sentence about the person's latest activity.",
	}, func(ctx context.Context, r *why.Request) (*why.Report, error) {
		reader := why.Reader{
			Destinations: s.node.destinations, Logs: s.logs, Definitions: s.node.definitionsAndInputs,
			Newest: s.node.conn.Definitions().Newest, Level: s.node.conn.Definitions().Level, Replays: &s.replays,
			Inspect: func(ctx context.Context, key membership.UserKey) (*actors.Inspection, error) {
				return call[actors.Inspection](ctx, s.routed(inspectRoute()), keyRequest{key})
			},
			Explain: func(ctx context.Context, q past.Question) (*membership.Explanation, error) {
				return call[membership.Explanation](ctx, s.routed(s.explainRoute()), &q)
			},
		}
		return reader.Read(ctx, r)
	})
}
