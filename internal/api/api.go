// Package api declares Usher's typed operations. A [Query] is served on NATS and over
// HTTP from one declaration; [Register] adds an HTTP-only route. Each has a required
// scope, and an [API] describes them all in its OpenAPI document.
//
// The package does not authenticate. A guard in front of it enforces [API.Routes].
package api

import (
	"encoding/json"
	"io"
	"net/http"
	"slices"
	"strings"

	"github.com/danielgtaylor/huma/v2"
	"github.com/danielgtaylor/huma/v2/adapters/humago"
	jsonv2 "github.com/go-json-experiment/json"
	"github.com/go-json-experiment/json/jsontext"
	jsonv1 "github.com/go-json-experiment/json/v1"

	"github.com/usher-audiences/usher/internal/control/auth"
)

// documentPath is the OpenAPI document's path, without its extension.
const documentPath = "/v1/openapi"

// API serves the routes below /v1. Add all routes before it serves requests.
type API struct {
	mux    *http.ServeMux
	huma   huma.API
	routes []auth.Route

	corrected map[string]bool // the schemas that correctSchemas has seen, by name
}

// New returns an API that serves only its OpenAPI document.
func New() *API {
	c := huma.DefaultConfig("Usher", "1")
	c.Info.Description = "Look-ups, queries and administration. Any node responds for the whole installation."
	c.OpenAPIPath = documentPath
	c.DocsPath = ""
	c.SchemasPath = ""
	c.CreateHooks = nil // they add a $schema field to responses
	c.Components.Schemas = newRegistry()
	c.Components.SecuritySchemes = map[string]*huma.SecurityScheme{
		lookupScheme: {Type: "http", Scheme: "bearer", Description: "A token of any scope, from `usher tokens create`."},
		tokenScheme:  {Type: "http", Scheme: "bearer", Description: "A token whose scope includes the operation's `x-scope`."},
	}
	format := huma.Format{Marshal: writeJSON, Unmarshal: json.Unmarshal}
	c.Formats = map[string]huma.Format{jsonType: format, "json": format}
	c.Transformers = []huma.Transformer{addErrorCode, warnOfParameters}
	a := &API{mux: http.NewServeMux(), corrected: make(map[string]bool)}
	a.huma = humago.New(a.mux, c)
	for _, suffix := range []string{".json", ".yaml", "-3.0.json", "-3.0.yaml"} {
		a.routes = append(a.routes, auth.Route{Pattern: http.MethodGet + " " + documentPath + suffix, Scope: auth.Lookup})
	}
	return a
}

// Routes returns every route with the scope that it requires.
func (a *API) Routes() []auth.Route { return slices.Clone(a.routes) }

// OpenAPI returns the description of the routes.
func (a *API) OpenAPI() *huma.OpenAPI { return a.huma.OpenAPI() }

// ServeHTTP implements [http.Handler].
func (a *API) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	if _, pattern := a.mux.Handler(r); pattern != "" {
		a.mux.ServeHTTP(w, r)
		return
	}
	WriteError(w, NoRoute(w, r, a.mux))
}

// NoRoute returns the error for a request that mux has no route for: 405 if the path has
// other methods, which it sets in the Allow header, and otherwise 404.
func NoRoute(w http.ResponseWriter, r *http.Request, mux *http.ServeMux) error {
	methods := []string{http.MethodGet, http.MethodPost, http.MethodPut, http.MethodPatch, http.MethodDelete}
	allowed := slices.DeleteFunc(methods, func(method string) bool {
		_, pattern := mux.Handler(&http.Request{Method: method, Host: r.Host, URL: r.URL})
		return pattern == ""
	})
	if len(allowed) == 0 {
		return Errorf(http.StatusNotFound, CodeNotFound, "there is no such route: see %s.json", documentPath)
	}
	w.Header().Set("Allow", strings.Join(allowed, ", "))
	return Errorf(http.StatusMethodNotAllowed, CodeMethodNotAllowed, "use %s", strings.Join(allowed, " or "))
}

// Marshal encodes a response like [json.Marshal], except that a nil slice or map is
// empty instead of null, so that clients have one case less.
func Marshal(response any) ([]byte, error) {
	return jsonv2.Marshal(response, marshalOptions)
}

var marshalOptions = jsonv2.JoinOptions(
	jsonv1.DefaultOptionsV1(), jsonv2.FormatNilSliceAsNull(false), jsonv2.FormatNilMapAsNull(false), jsonv2.WithMarshalers(numbers))

// numbers writes [json.Number], which the library would take for a string.
var numbers = jsonv2.MarshalToFunc(func(e *jsontext.Encoder, n json.Number) error { return e.WriteValue(jsontext.Value(n)) })

func writeJSON(w io.Writer, v any) error {
	data, err := Marshal(v)
	if err == nil {
		_, err = w.Write(append(data, '\n'))
	}
	return err
}
