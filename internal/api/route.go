package api

import (
	"cmp"
	"context"
	"net/http"
	"slices"
	"strconv"

	"github.com/danielgtaylor/huma/v2"

	"github.com/usher-audiences/usher/internal/control/auth"
)

// Route declares an HTTP operation.
type Route struct {
	ID          string // the operationId, such as "create-token"
	Method      string
	Path        string // such as "/v1/tokens/{name}"
	Summary     string
	Description string
	Scope       auth.Scope
	Status      int   // of a success. Default: 200, or 204 without a body
	Errors      []int // statuses besides 400, 401, 403, 422, 500 and 503, and 413 and 415 with a body
	BodyMax     int64 // bytes of a request body. Default: 1 MB

	// Responses replaces the generated description of the statuses that it has.
	Responses map[string]*huma.Response
	// Lenient is for routes of the first release, which warn of an unknown query
	// parameter instead of refusing it.
	Lenient bool
	// Ignored, if set, is [Spec.Ignored] for the parameters of a lenient route.
	Ignored func(huma.Context) []Warning
}

// Response is the output of a route that has a JSON body and no headers.
type Response[T any] struct{ Body T }

// Register adds an HTTP-only route. In and Out follow huma's conventions: fields tagged
// path, query or header, and a field Body. A body field is required unless it is
// omitempty. Unknown fields and parameters are refused. The handler reports a failure
// with an [*Error]; any other error is a 500.
func Register[In, Out any](a *API, r Route, handle func(context.Context, *In) (*Out, error)) {
	op := a.declare(&r)
	op.MaxBodyBytes = cmp.Or(r.BodyMax, bodyMax)
	if !r.Lenient {
		op.Middlewares = huma.Middlewares{a.refuseBlanks}
	}
	huma.Register(a.huma, op, func(ctx context.Context, in *In) (*Out, error) {
		out, err := handle(ctx, in)
		if err != nil {
			return nil, asError(err)
		}
		return out, nil
	})
	a.complete(&r)
}

// declare records a route's scope and returns its operation.
func (a *API) declare(r *Route) huma.Operation {
	if r.Scope != auth.Public && !slices.Contains(auth.Scopes(), r.Scope) {
		panic("api: route " + r.ID + " has no scope")
	}
	a.routes = append(a.routes, auth.Route{Pattern: r.Method + " " + r.Path, Scope: r.Scope})
	return huma.Operation{
		OperationID: r.ID, Method: r.Method, Path: r.Path, Summary: r.Summary, Description: r.Description,
		DefaultStatus: r.Status, Responses: r.Responses, Errors: []int{http.StatusBadRequest},
		RejectUnknownQueryParameters: !r.Lenient, Security: security(r.Scope),
		Extensions: map[string]any{"x-scope": r.Scope}, Metadata: map[string]any{ignoredKey: r.Ignored},
	}
}

// ignoredKey is where an operation's metadata has [Route.Ignored].
const ignoredKey = "ignored"

// integerMax is the greatest integer that every JSON client represents exactly.
const integerMax = 1<<53 - 1

// complete adds the errors and warnings of a registered route to the document.
func (a *API) complete(r *Route) {
	item := a.OpenAPI().Paths[r.Path]
	op := map[string]*huma.Operation{
		http.MethodGet: item.Get, http.MethodPost: item.Post, http.MethodPut: item.Put, http.MethodPatch: item.Patch, http.MethodDelete: item.Delete,
	}[r.Method]
	statuses := slices.Concat(r.Errors, []int{
		http.StatusBadRequest, http.StatusUnauthorized, http.StatusForbidden, http.StatusUnprocessableEntity,
		http.StatusInternalServerError, http.StatusServiceUnavailable,
	})
	if op.RequestBody != nil {
		statuses = append(statuses, http.StatusRequestEntityTooLarge, http.StatusUnsupportedMediaType)
	}
	for _, p := range op.Parameters {
		if s := p.Schema; s.Type == huma.TypeInteger && s.Maximum == nil { // a uint64 is described as int64
			s.Maximum = new(float64(integerMax))
			s.PrecomputeMessages()
		}
	}
	registry := a.OpenAPI().Components.Schemas
	problem := map[string]*huma.MediaType{problemType: {Schema: problemSchema(registry)}}
	for _, status := range statuses {
		op.Responses[strconv.Itoa(status)] = &huma.Response{Description: http.StatusText(status), Content: problem}
	}
	if r.Lenient {
		op.Extensions["x-unknown-fields"] = "warn"
		addWarnings(registry, op.Responses["200"].Content[jsonType].Schema)
	}
	correctSchemas(registry, a.corrected)
}

// The names of the security schemes. Both are API tokens.
const (
	lookupScheme = "lookupToken"
	tokenScheme  = "token"
)

// security lists a token, or none: a console session or a local request may be enough.
func security(scope auth.Scope) []map[string][]string {
	switch scope {
	case auth.Public:
		return nil
	case auth.Lookup:
		return []map[string][]string{{lookupScheme: {}}, {}}
	default:
		return []map[string][]string{{tokenScheme: {}}, {}}
	}
}
