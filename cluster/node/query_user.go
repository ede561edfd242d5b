package node

import (
	"context"
	"encoding/json"
	"fmt"
	"time"

	"github.com/usher-audiences/usher/actors"
	"github.com/usher-audiences/usher/bus/subject"
	"github.com/usher-audiences/usher/cluster/past"
	"github.com/usher-audiences/usher/internal/api"
	"github.com/usher-audiences/usher/internal/control/auth"
	"github.com/usher-audiences/usher/rules/membership"
)

// These queries are about one key, whose owner serves them. A backend asks for a user's profile, to personalize a page.
// An operator asks for the user's state with `usher inspect`, and with `usher explain` why the user is or is not in an
// audience, now or at a past time.

// profileRequest asks for a user's profile.
type profileRequest struct {
	Key membership.UserKey `json:"key"`

	Consistent bool `json:"consistent,omitempty" doc:"wait for the messages that were acknowledged under this key"`
}

func (s *services) profileQuery() api.Query {
	return api.NewQuery(api.Spec{
		Subject: subject.RequestProfile, Scope: auth.Lookup, Route: "GET /v1/profiles/{key}",
		Summary:     "Get a user's attributes and memberships",
		Description: "Values are as of the time of the request. An unknown user has the values of an empty history.",
		Ignored:     s.ignoredConsistency,
	}, func(ctx context.Context, r *profileRequest) (*membership.Profile, error) {
		return s.profile(ctx, r, false)
	})
}

// profile returns a key's profile, or the part of it that was public when its partition last read an edit.
func (s *services) profile(ctx context.Context, r *profileRequest, public bool) (*membership.Profile, error) {
	route := profileRoute(public).decodedAs(r.Key, func(ctx context.Context, n *actors.Node) (any, error) {
		return n.Profile(ctx, r.Key, public)
	})
	return call[membership.Profile](ctx, s.routedLookup(route, r.Consistent), r)
}

// profileRoute asks a key's owner for its profile, or for the public part of it.
func profileRoute(public bool) ownerRoute {
	name := "profile"
	if public {
		name = "public-profile"
	}
	return keyRoute(name, requestedKey, func(ctx context.Context, n *actors.Node, r *keyRequest) (any, error) {
		return n.Profile(ctx, r.Key, public)
	})
}

func inspectRoute() ownerRoute {
	return keyRoute("session", requestedKey, func(ctx context.Context, n *actors.Node, r *keyRequest) (any, error) {
		return n.Inspect(ctx, r.Key)
	})
}

func (s *services) explainRoute() ownerRoute {
	return ownerRoute{"explain", queryTimeout, func(body []byte) (ownerQuery, error) {
		var request past.Question
		if err := json.Unmarshal(body, &request); err != nil {
			return ownerQuery{}, fmt.Errorf("%w: want {\"key\": ..., \"audience\": ...}: %w", errRequest, err)
		}
		_, err := subject.Encode(string(request.Key))
		q := ownerQuery{key: request.Key, at: request.At, serve: func(ctx context.Context, n *actors.Node) (any, error) { return s.explain(ctx, n, &request) }}
		if request.Recorded() {
			q.timeout = replayTimeout
		}
		if request.Draft != "" && request.At == 0 {
			err = fmt.Errorf("%w: a draft requires a past time in at", errRequest)
		}
		return q, err
	}}
}

// explain queries the user's state, and replays the log for a past time.
func (s *services) explain(ctx context.Context, n *actors.Node, q *past.Question) (any, error) {
	now := time.Now().UnixMilli()
	switch {
	case q.Plain():
		return n.Explain(ctx, q.Key, q.Audience, now)
	case q.Recorded():
		if q.At == 0 {
			q.At = now
		}
		if err := s.compileDraft(ctx, q); err != nil {
			return nil, err
		}
		known, err := n.Inspect(ctx, q.Key)
		if err != nil {
			return nil, err
		}
		return s.past.Then(ctx, q, known)
	default:
		x, state, err := n.ExplainCopy(ctx, q.Key, q.Audience, now)
		if err != nil {
			return nil, err
		}
		return s.past.Now(ctx, q, x, state)
	}
}

// compileDraft sets q.Set, q.SetAt and q.PlayMerged if the query has a draft.
func (s *services) compileDraft(ctx context.Context, q *past.Question) error {
	if q.Draft == "" {
		return nil
	}
	draft, err := parseSingleDraft(q.Draft)
	if err != nil {
		return err
	}
	installation, err := s.recorded(ctx)
	if err != nil {
		return err
	}
	q.Audience = draft.Audience
	q.PlayMerged = installation.PlayMerged
	q.Set, err = installation.Alone(ctx, draft)
	if err != nil {
		return draftError(err)
	}
	q.SetAt, err = installation.AcrossLoads(ctx, q.Set)
	return err
}
