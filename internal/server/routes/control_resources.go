package routes

import (
	"cmp"
	"context"
	"net/http"
	"time"

	"github.com/usher-audiences/usher/internal/api"
	"github.com/usher-audiences/usher/internal/control"
	"github.com/usher-audiences/usher/internal/control/auth"
)

func (r *controlRoutes) addResources() {
	manage(r, &api.Route{
		ID: "list-resources", Method: http.MethodGet, Path: "/v1/resources/{kind}", Scope: auth.Read,
		Summary: "List the resources of a kind", Errors: []int{http.StatusNotFound},
	}, (*call).listResources)
	manage(r, &api.Route{
		ID: "get-resource", Method: http.MethodGet, Path: "/v1/resources/{kind}/{name}", Scope: auth.Read,
		Summary: "Get a resource", Errors: []int{http.StatusNotFound},
	}, (*call).getResource)
	manage(r, &api.Route{
		ID: "put-resource", Method: http.MethodPut, Path: "/v1/resources/{kind}/{name}", Scope: auth.Edit,
		Summary: "Create or replace a resource", Errors: []int{http.StatusNotFound, http.StatusConflict},
		Description: "A kind may require the scope admin.",
	}, (*call).putResource)
	manage(r, &api.Route{
		ID: "delete-resource", Method: http.MethodDelete, Path: "/v1/resources/{kind}/{name}", Scope: auth.Edit,
		Summary: "Delete a resource", Errors: []int{http.StatusNotFound, http.StatusConflict},
		Description: "A kind may require the scope admin.",
	}, (*call).deleteResource)
}

type resource struct {
	Kind    string     `json:"kind"`
	Name    string     `json:"name"`
	Version uint64     `json:"version"`
	Spec    jsonObject `json:"spec" doc:"The document in canonical form."`
	Text    string     `json:"text" doc:"As it was written, with comments; the canonical form if that was not kept."`
	Created time.Time  `json:"created"`
	Updated time.Time  `json:"updated"`
	By      string     `json:"by,omitempty"`
}

func describeResource(r *control.Resource) *resource {
	return &resource{r.Kind, r.Name, r.Version, jsonObject{r.Spec}, cmp.Or(r.Text, string(r.Spec)), r.Created, r.Updated, r.By}
}

type listResourcesInput struct {
	Kind string `path:"kind" example:"destination"`
	Page
}

type resourceList struct {
	Resources []resource `json:"resources" nullable:"false"`
	Next      string     `json:"next,omitempty"`
}

func (c *call) listResources(ctx context.Context, in *listResourcesInput) (*resourceList, error) {
	if _, err := c.Kinds().Find(in.Kind); err != nil {
		return nil, err
	}
	stored, err := c.Resources(ctx, in.Kind)
	all := make([]resource, len(stored))
	for i := range stored {
		all[i] = *describeResource(&stored[i])
	}
	page, next := paginate(in.Page, all, func(r *resource) string { return r.Name })
	return &resourceList{page, next}, err
}

// ResourcePath names a resource.
type ResourcePath struct {
	Kind string `path:"kind" example:"destination"`
	Name string `path:"name"`
}

func (c *call) getResource(ctx context.Context, in *ResourcePath) (*resource, error) {
	stored, err := c.Resource(ctx, in.Kind, in.Name)
	if err != nil {
		return nil, err
	}
	return describeResource(stored), nil
}

type putResourceRequest struct {
	Text    string  `json:"text" minLength:"1" doc:"One YAML or JSON document, whose kind and name are those of the path."`
	Version *uint64 `json:"version,omitempty" doc:"Fail with conflict unless the resource has this version; 0 means that it must not exist."`
	DryRun  bool    `json:"dryRun,omitempty"`
}

type putResourceInput struct {
	ResourcePath
	Body putResourceRequest
}

func (c *call) putResource(ctx context.Context, in *putResourceInput) (*changeResult, error) {
	if _, err := c.Kinds().Find(in.Kind); err != nil {
		return nil, err
	}
	d, err := c.parse([]byte(in.Body.Text))
	if err != nil {
		return nil, err
	}
	if len(d.Definitions) > 0 || len(d.Resources) != 1 || d.Resources[0].Kind != in.Kind || d.Resources[0].Name != in.Name {
		return nil, control.Refusef(control.CodeInvalid, "the text must be one document with %s: %s", in.Kind, in.Name)
	}
	request := &control.Request{Documents: d, DryRun: in.Body.DryRun}
	if in.Body.Version != nil {
		request.Versions = map[control.Ref]uint64{{Kind: in.Kind, Name: in.Name}: *in.Body.Version}
	}
	return c.change(ctx, request, false)
}

type deleteResourceInput struct {
	ResourcePath
	Version uint64 `query:"version" minimum:"1" doc:"Fail with conflict unless the resource has this version."`
	DryRun  bool   `query:"dryRun"`
}

func (c *call) deleteResource(ctx context.Context, in *deleteResourceInput) (*changeResult, error) {
	if _, err := c.Kinds().Find(in.Kind); err != nil {
		return nil, err
	}
	return c.change(ctx, deletion(control.Ref{Kind: in.Kind, Name: in.Name}, in.Version, in.DryRun), false)
}
