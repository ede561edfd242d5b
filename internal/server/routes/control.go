package routes

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"

	"github.com/danielgtaylor/huma/v2"

	"github.com/usher-audiences/usher/cluster/node"
	"github.com/usher-audiences/usher/internal/api"
	"github.com/usher-audiences/usher/internal/control"
	"github.com/usher-audiences/usher/internal/control/auth"
	"github.com/usher-audiences/usher/rules/audience"
)

// addControl adds the routes that manage an installation.
func addControl(a *api.API, n *node.Node) {
	r := &controlRoutes{api: a, node: n, largeTexts: make(chan struct{}, 1)}
	r.addDefinitions()
	r.addResources()
	r.addPlaceholders()
	r.addAddressIndex()
	r.addKeys()
	r.addAccounts()
	r.addTokens()
	r.addSecrets()
	r.addDestinations()
	r.addSyncs()
	r.addLists()
	r.addSuppressions()
	r.addErasures()
	r.addAudit()
}

type controlRoutes struct {
	api        *api.API
	node       *node.Node
	largeTexts chan struct{} // is full while a large text is validated
}

// call is one authenticated request.
type call struct {
	*control.Service
	node  *node.Node
	actor control.Actor

	largeTexts chan struct{}
}

// manage registers a route whose handler returns the response body.
func manage[In, Out any](r *controlRoutes, route *api.Route, handle func(*call, context.Context, *In) (*Out, error)) {
	api.Register(r.api, *route, func(ctx context.Context, in *In) (*api.Response[*Out], error) {
		c, err := r.begin(ctx, route.Scope)
		if err != nil {
			return nil, err
		}
		out, err := handle(c, ctx, in)
		return &api.Response[*Out]{Body: out}, ControlError(err)
	})
}

// namePath is the input of a route that only names an object.
type namePath struct {
	Name string `path:"name"`
}

// namedBody is the input of a route that names an object and has a body.
type namedBody[T any] struct {
	Name string `path:"name"`
	Body T
}

// manageRemoval registers an admin route that removes an object and has no response body.
func manageRemoval(r *controlRoutes, id, path, summary string, remove func(*control.Service, context.Context, control.Actor, string) error, refusals ...int) {
	route := api.Route{ID: id, Method: http.MethodDelete, Path: path, Summary: summary, Scope: auth.Admin, Errors: append([]int{http.StatusNotFound}, refusals...)}
	api.Register(r.api, route, func(ctx context.Context, in *namePath) (*struct{}, error) {
		c, err := r.begin(ctx, route.Scope)
		if err != nil {
			return nil, err
		}
		return &struct{}{}, ControlError(remove(c.Service, ctx, c.actor, in.Name))
	})
}

// begin checks the scope again, so that these routes stay closed without a guard.
func (r *controlRoutes) begin(ctx context.Context, scope auth.Scope) (*call, error) {
	principal, ok := auth.PrincipalFrom(ctx)
	if !ok {
		return nil, api.Errorf(http.StatusUnauthorized, api.CodeUnauthenticated, "this route requires a credential with the scope %s", scope)
	}
	if !principal.Scope.Includes(scope) {
		return nil, api.Errorf(http.StatusForbidden, api.CodeForbidden, "this route requires the scope %s", scope)
	}
	c := &call{Service: r.node.Control(), node: r.node, actor: control.ActorOf(principal), largeTexts: r.largeTexts}
	if principal.Kind == auth.KindLocal {
		c.actor.Via = control.ViaAPI
	}
	return c, nil
}

// ControlError gives an error of the write path its HTTP status. One that is no refusal
// becomes a 503, after which the change may or may not be stored.
func ControlError(err error) error {
	var problem *api.Error
	if err == nil || errors.As(err, &problem) {
		return err
	}
	code := control.CodeOf(err)
	status, refused := map[control.Code]int{
		control.CodeInvalid: http.StatusUnprocessableEntity, control.CodeDefinition: http.StatusUnprocessableEntity,
		control.CodeForbidden: http.StatusForbidden, control.CodeNotFound: http.StatusNotFound, control.CodeExists: http.StatusConflict, control.CodeConflict: http.StatusConflict,
		control.CodeInUse: http.StatusConflict, control.CodeLimit: http.StatusConflict, control.CodeOutdated: http.StatusConflict,
	}[code]
	if !refused {
		return api.Errorf(http.StatusServiceUnavailable, api.CodeUnavailable, "%v", err)
	}
	problem = api.Errorf(status, string(code), "%v", err)
	var found audience.Diagnostics
	if errors.As(err, &found) {
		for i := range found {
			d := &found[i]
			problem.Errors = append(problem.Errors, &huma.ErrorDetail{Message: d.Message, Location: fmt.Sprintf("body.text:%d:%d", d.Line, d.Column)})
		}
	}
	return problem
}

// Page is the query of a list that is sorted by name.
type Page struct {
	After string `query:"after" doc:"The previous page's next."`
	Limit int    `query:"limit" minimum:"1" maximum:"1000" default:"100"`
}

// paginate sorts all by name, and returns one page and the cursor of the next.
func paginate[T any](p Page, all []T, name func(*T) string) (page []T, next string) {
	page = slices.DeleteFunc(append([]T{}, all...), func(item T) bool { return name(&item) <= p.After })
	slices.SortStableFunc(page, func(a, b T) int { return strings.Compare(name(&a), name(&b)) })
	end := p.Limit
	for end < len(page) && name(&page[end]) == name(&page[end-1]) { // the next page starts after this name
		end++
	}
	if len(page) <= end {
		return page, ""
	}
	return page[:end], name(&page[end-1])
}

func (r *controlRoutes) addAudit() {
	manage(r, &api.Route{
		ID: "list-audit", Method: http.MethodGet, Path: "/v1/audit", Scope: auth.Admin, Summary: "Read the audit log, newest first",
		Description: "A filtered page may be short or empty although more follow: continue until there is no next.",
	}, (*call).listAudit)
}

type auditList struct {
	Records []control.AuditRecord `json:"records" nullable:"false"`
	Next    uint64                `json:"next,omitempty"`
}

func (c *call) listAudit(ctx context.Context, q *control.AuditQuery) (*auditList, error) {
	page, err := c.Audit(ctx, q)
	return (*auditList)(page), err
}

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

func (r *controlRoutes) addAddressIndex() {
	manage(r, &api.Route{
		ID: "get-address-index", Method: http.MethodGet, Path: "/v1/address-index", Scope: auth.Read,
		Summary: "List the traits by which users can be found",
	}, (*call).getAddressIndex)
	manage(r, &api.Route{
		ID: "set-address-index", Method: http.MethodPut, Path: "/v1/address-index", Scope: auth.Admin,
		Summary: "Replace the traits by which users can be found", Errors: []int{http.StatusConflict},
		Description: "Nodes then index the existing users in the background.",
	}, (*call).setAddressIndex)
}

func (c *call) getAddressIndex(ctx context.Context, _ *struct{}) (*control.AddressIndex, error) {
	return c.AddressIndex(ctx)
}

func (c *call) setAddressIndex(ctx context.Context, in *struct{ Body control.AddressIndex }) (*control.AddressIndex, error) {
	return c.SetAddressIndex(ctx, c.actor, in.Body.Traits)
}
