package routes

import (
	"context"
	"net/http"

	"github.com/usher-audiences/usher/cluster/node"
	"github.com/usher-audiences/usher/internal/api"
	"github.com/usher-audiences/usher/internal/control"
	"github.com/usher-audiences/usher/internal/control/auth"
	"github.com/usher-audiences/usher/internal/control/secret"
)

func (r *controlRoutes) addSecrets() {
	manage(r, &api.Route{
		ID: "list-secrets", Method: http.MethodGet, Path: "/v1/secrets", Scope: auth.Admin, Summary: "List the stored secrets, without their values",
	}, (*call).listSecrets)
	manage(r, &api.Route{
		ID: "set-secret", Method: http.MethodPut, Path: "/v1/secrets/{name}", Scope: auth.Admin,
		Summary: "Store a secret, or replace its value and hosts", Errors: []int{http.StatusConflict},
		Description: "Destinations and syncs refer to it as `${secret:NAME}`. No route returns the value.",
	}, (*call).setSecret)
	manageRemoval(r, "delete-secret", "/v1/secrets/{name}", "Delete a secret that nothing uses", (*control.Service).DeleteSecret, http.StatusConflict)
}

type listedSecret struct {
	control.Secret
	Problem string `json:"problem,omitempty" doc:"Why the responding node cannot decrypt it."`
}

type secretList struct {
	Secrets []listedSecret `json:"secrets" nullable:"false"`
	Next    string         `json:"next,omitempty"`
}

func (c *call) listSecrets(ctx context.Context, in *Page) (*secretList, error) {
	stored, err := c.Secrets(ctx)
	if err != nil {
		return nil, err
	}
	problems, err := c.node.Secrets().Problems(ctx)
	all := make([]listedSecret, len(stored))
	for i := range stored {
		all[i].Secret = stored[i]
		if problem := problems[stored[i].Name]; problem != nil {
			all[i].Problem = problem.Error()
		}
	}
	page, next := paginate(*in, all, func(s *listedSecret) string { return s.Name })
	return &secretList{page, next}, err
}

func (c *call) setSecret(ctx context.Context, in *namedBody[node.SecretRequest]) (*secret.Info, error) {
	return c.node.SetSecret(ctx, c.actor, in.Name, &in.Body)
}
