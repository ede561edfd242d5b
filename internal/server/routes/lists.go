package routes

import (
	"context"
	"net/http"

	"github.com/usher-audiences/usher/internal/api"
	"github.com/usher-audiences/usher/internal/bulk/lists"
	"github.com/usher-audiences/usher/internal/control/auth"
	"github.com/usher-audiences/usher/rules/membership"
)

func (r *controlRoutes) addLists() {
	manage(r, &api.Route{
		ID: "upload-list", Method: http.MethodPut, Path: "/v1/lists/{audience}", Scope: auth.Edit, BodyMax: lists.TextMax,
		Summary: "Create or replace an audience from a list of user IDs", Errors: []int{http.StatusConflict},
		Description: "Bad rows and erased users are left out and reported, as is how many IDs are known users. The response comes when every change is stored. Repeat the request after a 503. Added users fire triggers; a dry run counts them.",
	}, (*call).uploadList)
}

type uploadListInput struct {
	Audience membership.AudienceKey `path:"audience" pattern:"^[a-z0-9-]+$"`
	Body     lists.Request
}

func (c *call) uploadList(ctx context.Context, in *uploadListInput) (*lists.Result, error) {
	return lists.Upload(ctx, c.Service, c.actor, in.Audience, &in.Body)
}
