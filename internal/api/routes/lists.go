package routes

import (
	"context"
	"net/http"

	"github.com/usher-audiences/usher/internal/api"
	"github.com/usher-audiences/usher/internal/auth"
	"github.com/usher-audiences/usher/internal/lists"
	"github.com/usher-audiences/usher/rules/membership"
)

// listBodyMax fits 100,000 rows with a few other columns.
const listBodyMax = 16 << 20

func (r *controlRoutes) addLists() {
	manage(r, &api.Route{
		ID: "upload-list", Method: http.MethodPut, Path: "/v1/lists/{audience}", Scope: auth.Edit, BodyMax: listBodyMax,
		Summary: "Create or replace an audience from a list of user IDs", Errors: []int{http.StatusConflict},
		Description: "Bad rows are left out and reported. The response comes when every change is stored. Repeat the request after a 503.",
	}, (*call).uploadList)
}

type uploadListInput struct {
	Audience membership.AudienceKey `path:"audience" pattern:"^[a-z0-9-]+$"`
	Body     lists.Request
}

func (c *call) uploadList(ctx context.Context, in *uploadListInput) (*lists.Result, error) {
	return lists.Upload(ctx, c.Service, c.actor, in.Audience, &in.Body)
}
