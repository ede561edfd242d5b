package node

import (
	"context"

	"github.com/usher-audiences/usher/actors"
	"github.com/usher-audiences/usher/bus/subject"
	"github.com/usher-audiences/usher/internal/api"
	"github.com/usher-audiences/usher/internal/control/auth"
	"github.com/usher-audiences/usher/rules/membership"
)

func (s *services) profileQuery() api.Query {
	return api.NewQuery(api.Spec{
		Subject: subject.RequestProfile, Scope: auth.Lookup, Route: "GET /v1/profiles/{key}",
		Summary:     "Get a user's attributes and memberships",
		Description: "Values are as of the time of the request. An unknown user has the values of an empty history.",
	}, routedTo[keyRequest, membership.Profile](s, profileRequest("profile", false)))
}

// profileRequest asks a key's owner for its profile, or for the public part of it.
func profileRequest(name string, public bool) keyed {
	return keyed{name, lookMax, func(body []byte) (question, error) {
		request, err := readKey(body)
		return question{key: request.Key, ask: func(ctx context.Context, n *actors.Node) (any, error) {
			return n.Profile(ctx, request.Key, public)
		}}, err
	}}
}

// publishAttributes publishes a user's public attributes. A lost update is not retried:
// subscribers also poll.
func (n *Node) publishAttributes(key membership.UserKey, update []byte) {
	token, err := subject.Encode(string(key))
	if err == nil {
		err = n.conn.NATS().Publish(subject.Attributes(token), update)
	}
	if err != nil {
		n.log.Debug("could not publish an attribute update", "err", err)
	}
}
