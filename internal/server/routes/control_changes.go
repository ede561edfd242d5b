package routes

import (
	"context"
	"net/http"

	"github.com/usher-audiences/usher/cluster/node"
	"github.com/usher-audiences/usher/cluster/recorded"
	"github.com/usher-audiences/usher/internal/api"
	"github.com/usher-audiences/usher/internal/control"
	"github.com/usher-audiences/usher/internal/control/auth"
	"github.com/usher-audiences/usher/internal/server/admin"
)

// changeMax bounds the body of a change: its files in base64, and their names.
const changeMax = 2 * admin.FilesMax

// addChanges adds the routes that [admin.Remote] needs besides the queries.
func (r *controlRoutes) addChanges() {
	refusals := []int{http.StatusNotFound, http.StatusConflict}
	manage(r, &api.Route{
		ID: "plan-change", Method: http.MethodPost, Path: "/v1/changes/plan", Scope: auth.Read, Errors: refusals, BodyMax: changeMax,
		Summary: "Plan a change of definitions and resources", Description: "Like `usher diff`, it changes nothing.",
	}, (*call).planChange)
	manage(r, &api.Route{
		ID: "preview-change", Method: http.MethodPost, Path: "/v1/changes/preview", Scope: auth.Read, Errors: refusals, BodyMax: changeMax,
		Summary: "Preview the impact of many definitions", Description: "For definitions that are too large for `/v1/preview`. It responds when all partitions are counted.",
	}, (*call).previewChange)
	manage(r, &api.Route{
		ID: "store-change", Method: http.MethodPost, Path: "/v1/changes", Scope: auth.Edit, Errors: refusals, BodyMax: changeMax,
		Summary: "Store a planned change", Description: "Fails with conflict if the plan is outdated. Changing a resource may require the scope admin.",
	}, (*call).storeChange)
	manage(r, &api.Route{
		ID: "list-documents", Method: http.MethodGet, Path: "/v1/documents", Scope: auth.Read, Errors: []int{http.StatusNotFound},
		Summary: "Get all definitions and resources at once", Description: "Like `usher get`.",
	}, func(c *call, ctx context.Context, q *admin.Query) (*admin.Listing, error) {
		return c.direct().List(ctx, q)
	})
}

func (c *call) direct() *admin.Direct { return admin.NewDirect(c.Service, c.actor) }

func (c *call) request(change *admin.Change) (r *admin.Request, err error) {
	r = &admin.Request{Delete: change.Delete, Prune: change.Prune, KeepCampaigns: change.KeepCampaigns}
	if len(change.Files) > 0 {
		if r.Documents, err = c.Kinds().ParseChange(change.Files); err != nil {
			return nil, err
		}
	}
	if r.Prune && (r.Documents == nil || !r.Documents.HasAudience()) {
		return nil, control.Refusef(control.CodeInvalid, "the files define no audience, so prune would delete all of them")
	}
	return r, nil
}

func (c *call) planChange(ctx context.Context, in *struct{ Body admin.PlanRequest }) (*admin.Plan, error) {
	release, err := c.admit(ctx, admission{newMax: control.NewFilesMax}, in.Body.Files)
	if err != nil {
		return nil, err
	}
	defer release()
	request, err := c.request(&in.Body.Change)
	if err != nil {
		return nil, err
	}
	request.DryRun, request.Fields = true, in.Body.Fields
	plan, err := c.direct().Apply(ctx, request)
	since := in.Body.Since
	if err != nil || since == nil {
		return plan, err
	}
	if *since > plan.Revision {
		return nil, control.Refusef(control.CodeNotFound, "there is no revision %d: the newest is %d", *since, plan.Revision)
	}
	plan.Concurrent, err = c.direct().ChangedSince(ctx, *since)
	return plan, err
}

func (c *call) previewChange(ctx context.Context, in *struct{ Body node.Draft }) (*recorded.Forecast, error) {
	how := admission{alone: true, newMax: control.NewCanonicalMax} // it loads every user, whatever the text's size
	release, err := c.admit(ctx, how, map[string][]byte{"": []byte(in.Body.Definitions)})
	if err != nil {
		return nil, err
	}
	defer release()
	definitions, err := control.ParseDrafts(ctx, c.Conn(), in.Body.Definitions)
	if err != nil {
		return nil, err
	}
	return c.direct().PreviewLarge(ctx, definitions, in.Body.Prune, func(*recorded.Forecast) {})
}

func (c *call) storeChange(ctx context.Context, in *struct{ Body admin.StoreRequest }) (*admin.Result, error) {
	request, err := c.request(&in.Body.Change)
	if err != nil {
		return nil, err
	}
	return c.direct().Store(ctx, request, in.Body.Plan)
}
