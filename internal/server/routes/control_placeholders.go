package routes

import (
	"context"
	"net/http"

	"github.com/usher-audiences/usher/internal/api"
	"github.com/usher-audiences/usher/internal/control"
	"github.com/usher-audiences/usher/internal/control/auth"
)

func (r *controlRoutes) addPlaceholders() {
	manage(r, &api.Route{
		ID: "get-placeholders", Method: http.MethodGet, Path: "/v1/placeholders", Scope: auth.Read,
		Summary: "List the ids that count as missing",
	}, (*call).getPlaceholders)
	manage(r, &api.Route{
		ID: "edit-placeholders", Method: http.MethodPatch, Path: "/v1/placeholders", Scope: auth.Admin,
		Summary: "Change the ids that count as missing", Errors: []int{http.StatusConflict},
		Description: "The order is reset, remove, add.",
	}, (*call).editPlaceholders)
}

type placeholderList struct {
	IDs     []string `json:"ids" nullable:"false"`
	Default bool     `json:"default"`
}

func (c *call) getPlaceholders(ctx context.Context, _ *struct{}) (*placeholderList, error) {
	list, err := c.Conn().Definitions().Placeholders(ctx)
	return &placeholderList{append([]string{}, list.IDs()...), list.IsDefault()}, err
}

func (c *call) editPlaceholders(ctx context.Context, in *struct{ Body control.PlaceholderEdit }) (*placeholderList, error) {
	if _, err := c.EditPlaceholders(ctx, c.actor, &in.Body); err != nil {
		return nil, err
	}
	return c.getPlaceholders(ctx, nil)
}
