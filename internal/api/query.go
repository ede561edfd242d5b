package api

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"reflect"
	"slices"
	"strings"

	"github.com/danielgtaylor/huma/v2"

	"github.com/usher-audiences/usher/internal/control/auth"
)

// Spec declares a query: a request on NATS, and an HTTP route with the same fields and
// the same response.
type Spec struct {
	// Subject starts with subject.PublicPrefix, LookupPrefix or AdminPrefix, which decides
	// the NATS roles that may send the query. The rest is the query's name.
	Subject     string
	Summary     string
	Description string
	// Scope is the scope that the HTTP route requires. Without one, the query has no route.
	Scope auth.Scope
	// Route is a pattern such as "GET /v1/profiles/{key}". Its path parameters are fields
	// of the request. The other fields are the query parameters of a GET and otherwise
	// the body. Default: "POST /v1/NAME".
	Route string
	// ID is the route's operation id, for a query whose name another one has. Default: "ask-NAME".
	ID string
	// Ignored, if set, reports the known fields of a request that have no effect, or only a part of it.
	Ignored func(body []byte) []Warning
}

// Name returns the subject without its prefix, with dashes for dots.
func (s *Spec) Name() string {
	tokens := strings.Split(s.Subject, ".")
	return strings.Join(tokens[min(len(tokens)-1, 2):], "-")
}

// Handler responds to a request in JSON. Its result is marshaled.
type Handler func(ctx context.Context, body []byte) (any, error)

// Query is a [Spec] with its types and its handler.
type Query struct {
	Spec
	request   reflect.Type
	responses []reflect.Type
	handle    Handler
	lenient   bool
	registry  huma.Registry
	schema    *huma.Schema // of the request
}

// NewQuery returns a query whose requests are validated against the schema of Req, which
// huma derives from its tags. A field is required unless it is omitempty, and unknown
// fields are refused. Each call may be retried, so the handler must be idempotent.
func NewQuery[Req, Resp any](s Spec, handle func(context.Context, *Req) (*Resp, error)) Query {
	return newQuery[Req, Resp](s, func(ctx context.Context, body []byte) (any, error) {
		var request Req
		if err := json.Unmarshal(body, &request); err != nil {
			return nil, Errorf(http.StatusBadRequest, CodeInvalidRequest, "invalid request: %v", err)
		}
		return handle(ctx, &request)
	})
}

// NewLenientQuery is for the queries of the first release. Their handlers decode and check
// the request, and unknown fields are reported in the response's warnings. Others are
// values of the further types that a response can have.
func NewLenientQuery[Req, Resp any](s Spec, handle Handler, others ...any) Query {
	q := newQuery[Req, Resp](s, handle)
	q.lenient = true
	for _, other := range others {
		q.responses = append(q.responses, reflect.TypeOf(other))
	}
	return q
}

func newQuery[Req, Resp any](s Spec, handle Handler) Query {
	q := Query{Spec: s, request: reflect.TypeFor[Req](), responses: []reflect.Type{reflect.TypeFor[Resp]()}, handle: handle, registry: newRegistry()}
	q.schema = q.registry.Schema(q.request, false, "Request")
	return q
}

// Wrap returns the query with middleware around its handler.
func (q Query) Wrap(middleware func(Handler) Handler) Query {
	q.handle = middleware(q.handle)
	return q
}

// Serve checks a request and responds to it. It is a [Handler].
func (q Query) Serve(ctx context.Context, body []byte) (any, error) {
	return q.serve(ctx, body, nil)
}

func (q Query) serve(ctx context.Context, body []byte, warnings []Warning) (any, error) {
	if q.lenient {
		return q.serveLeniently(ctx, body, warnings)
	}
	if len(bytes.TrimSpace(body)) == 0 {
		body = []byte("{}")
	}
	var request any
	if err := json.Unmarshal(body, &request); err != nil {
		return nil, Errorf(http.StatusBadRequest, CodeInvalidRequest, "the request is not JSON: %v", err)
	}
	var result huma.ValidateResult
	huma.Validate(q.registry, q.schema, huma.NewPathBuffer([]byte("body"), len("body")), huma.ModeWriteToServer, request, &result)
	failures := result.Errors
	if bytes.Contains(body, []byte("null")) {
		failures = append(failures, nullFields(q.registry, q.schema, request, "body")...)
	}
	if len(failures) > 0 {
		return nil, invalid(failures)
	}
	response, err := q.handle(ctx, body)
	if err != nil || q.Ignored == nil {
		return response, err
	}
	return withWarnings(response, q.Ignored(body))
}

func invalid(failures []error) *Error {
	var details []*huma.ErrorDetail
	for _, err := range failures {
		if d := new(huma.ErrorDetail); errors.As(err, &d) {
			details = append(details, d)
		}
	}
	slices.SortFunc(details, func(a, b *huma.ErrorDetail) int { return cmp.Compare(a.Location, b.Location) })
	return withDetails(http.StatusUnprocessableEntity, "validation failed", details)
}

// serveLeniently reports unknown fields in a response, and in an error, which they often cause.
func (q Query) serveLeniently(ctx context.Context, body []byte, warnings []Warning) (any, error) {
	response, err := q.handle(ctx, body)
	var fields map[string]json.RawMessage
	_ = json.Unmarshal(body, &fields) // the handler has judged the syntax
	warnings = append(warnings, unknownNames(slices.Collect(maps.Keys(fields)), slices.Collect(maps.Keys(q.schema.Properties)), strings.EqualFold)...)
	if q.Ignored != nil {
		warnings = append(warnings, q.Ignored(body)...)
	}
	switch {
	case err == nil:
		return withWarnings(response, warnings)
	case len(warnings) > 0:
		return nil, fmt.Errorf("%w (%s)", err, warnings[0].Message)
	default:
		return nil, err
	}
}
