package routes

import (
	"context"
	"net/http"

	"github.com/usher-audiences/usher/internal/api"
	"github.com/usher-audiences/usher/internal/control"
	"github.com/usher-audiences/usher/internal/control/auth"
	"github.com/usher-audiences/usher/internal/source/syncs"
)

// SyncList is a page of stored syncs.
type SyncList struct {
	Syncs []syncs.Status `json:"syncs"          nullable:"false"`
	Next  string         `json:"next,omitempty" doc:"The next page's after. Absent on the last page."`
}

// SyncSourceList holds the connections and directories that the operator has named on one node.
type SyncSourceList struct {
	Sources []syncs.Source `json:"sources" nullable:"false"`
}

func (r *controlRoutes) addSyncs() {
	missing := []int{http.StatusNotFound}
	manage(r, &api.Route{
		ID: "list-syncs", Method: http.MethodGet, Path: "/v1/syncs", Scope: auth.Read,
		Summary: "List the stored syncs with their last runs", Description: "Their documents are at `/v1/resources/sync`.",
	}, (*call).listSyncs)
	manage(r, &api.Route{
		ID: "get-sync", Method: http.MethodGet, Path: "/v1/syncs/{name}", Scope: auth.Read, Errors: missing,
		Summary: "Get the status of a stored sync",
	}, (*call).getSync)
	manage(r, &api.Route{
		ID: "run-sync", Method: http.MethodPost, Path: "/v1/syncs/{name}/run", Scope: auth.Admin, Errors: missing,
		Summary: "Run a stored sync now", Description: "The run is queued, and begins after any current one. Poll the status for its result.",
	}, (*call).runSync)
	manage(r, &api.Route{
		ID: "preview-sync", Method: http.MethodPost, Path: "/v1/sync-preview", Scope: auth.Admin, Errors: missing,
		Summary:     "Read the first rows of a sync's main table",
		Description: "The node that responds reads them, and sends nothing. An unreadable source gives 422 with the code `source_failed`.",
	}, (*call).previewSync)
	manage(r, &api.Route{
		ID: "list-sync-sources", Method: http.MethodGet, Path: "/v1/sync-sources", Scope: auth.Admin,
		Summary: "List the connections and directories that syncs may read", Description: "They are those of the node that responds.",
	}, (*call).listSyncSources)
}

func (c *call) listSyncs(ctx context.Context, in *Page) (*SyncList, error) {
	all, err := c.node.Syncs().Statuses(ctx)
	page, next := paginate(*in, all, func(s *syncs.Status) string { return s.Name })
	return &SyncList{page, next}, err
}

func (c *call) getSync(ctx context.Context, in *namePath) (*syncs.Status, error) {
	return c.node.Syncs().Status(ctx, in.Name)
}

func (c *call) runSync(ctx context.Context, in *namedBody[*syncs.RunOptions]) (*syncs.Status, error) {
	if in.Body == nil {
		in.Body = new(syncs.RunOptions)
	}
	ticket, err := c.node.Syncs().Request(ctx, c.actor, in.Name, *in.Body)
	if err != nil {
		return nil, err
	}
	return ticket.Status, nil
}

func (c *call) previewSync(ctx context.Context, in *struct{ Body syncs.PreviewRequest }) (*syncs.Preview, error) {
	preview, err := c.node.Syncs().Preview(ctx, c.actor, &in.Body)
	if control.CodeOf(err) == syncs.CodeSourceFailed {
		return nil, api.Errorf(http.StatusUnprocessableEntity, string(syncs.CodeSourceFailed), "%v", err)
	}
	return preview, err
}

func (c *call) listSyncSources(ctx context.Context, _ *struct{}) (*SyncSourceList, error) {
	sources, err := c.node.Syncs().Sources(ctx)
	return &SyncSourceList{sources}, err
}
