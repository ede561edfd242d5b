package routes

import (
	"context"
	"net/http"

	"github.com/usher-audiences/usher/internal/api"
	"github.com/usher-audiences/usher/internal/bulk/lists"
	"github.com/usher-audiences/usher/internal/control/auth"
	"github.com/usher-audiences/usher/internal/destination/catalog"
	"github.com/usher-audiences/usher/internal/destination/preset"
	"github.com/usher-audiences/usher/rules/membership"
)

// listBodyMax fits 100,000 rows with a few other columns.
const listBodyMax = 16 << 20

func (r *controlRoutes) addLists() {
	manage(r, &api.Route{
		ID: "upload-list", Method: http.MethodPut, Path: "/v1/lists/{audience}", Scope: auth.Edit, BodyMax: listBodyMax,
		Summary: "Create or replace an audience from a list of user IDs", Errors: []int{http.StatusConflict},
		Description: "Bad rows are left out and reported. The response comes when every change is stored. Repeat the request after a 503. Added users fire triggers; a dry run counts them.",
	}, (*call).uploadList)
}

type uploadListInput struct {
	Audience membership.AudienceKey `path:"audience" pattern:"^[a-z0-9-]+$"`
	Body     lists.Request
}

func (c *call) uploadList(ctx context.Context, in *uploadListInput) (*lists.Result, error) {
	destinations, err := c.Resources(ctx, catalog.Kind)
	if err != nil {
		return nil, err
	}
	var triggers []lists.Trigger
	for i := range destinations {
		d := &destinations[i]
		if cfg, err := catalog.Parse(d.Name, d.Spec); err == nil && cfg.Mode == preset.Trigger { // an invalid one sends nothing
			triggers = append(triggers, lists.Trigger{Destination: d.Name, Audience: cfg.Audience})
		}
	}
	return lists.Upload(ctx, c.Service, c.actor, in.Audience, &in.Body, triggers)
}
