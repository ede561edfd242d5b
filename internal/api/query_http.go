package api

import (
	"cmp"
	"encoding/json"
	"errors"
	"io"
	"maps"
	"mime"
	"net/http"
	"slices"
	"strconv"
	"strings"

	"github.com/danielgtaylor/huma/v2"
)

// bodyMax bounds a query's request, like a NATS message.
const bodyMax = 1 << 20

// AddQuery serves a query over HTTP, if it has a scope.
func (a *API) AddQuery(q Query) {
	if q.Scope == "" {
		return
	}
	method, path, _ := strings.Cut(cmp.Or(q.Route, http.MethodPost+" /v1/"+q.Name()), " ")
	r := &Route{
		ID: cmp.Or(q.ID, "ask-"+q.Name()), Method: method, Path: path, Summary: q.Summary, Scope: q.Scope, Lenient: q.lenient, Errors: []int{http.StatusNotFound},
		Description: strings.TrimSpace(q.Description + " On NATS, this query is `" + q.Subject + "`."),
	}
	op := a.declare(r)
	registry := a.OpenAPI().Components.Schemas
	q.describeRequest(registry, &op)
	op.Responses = map[string]*huma.Response{"200": {Description: "OK", Content: map[string]*huma.MediaType{jsonType: {Schema: q.describeResponse(registry)}}}}
	a.OpenAPI().AddOperation(&op)
	a.complete(r)
	if q.Ignored != nil {
		addWarnings(registry, op.Responses["200"].Content[jsonType].Schema)
	}
	a.mux.HandleFunc(method+" "+path, func(w http.ResponseWriter, r *http.Request) {
		data, err := q.serveHTTP(w, r, &op)
		if err != nil {
			WriteError(w, err)
			return
		}
		w.Header().Set("Content-Type", jsonType)
		_, _ = w.Write(append(data, '\n')) // fails only if the client has gone
	})
}

// describeRequest divides the request's fields into parameters and body.
func (q Query) describeRequest(r huma.Registry, op *huma.Operation) {
	request := huma.SchemaFromType(r, q.request)
	for _, name := range slices.Sorted(maps.Keys(request.Properties)) {
		field := request.Properties[name]
		p := &huma.Param{Name: name, In: "query", Description: field.Description, Required: slices.Contains(request.Required, name), Schema: field}
		if strings.Contains(op.Path, "{"+name+"}") {
			p.In, p.Required = "path", true
		} else if op.Method != http.MethodGet {
			continue
		}
		op.Parameters = append(op.Parameters, p)
		delete(request.Properties, name)
		request.Required = slices.DeleteFunc(request.Required, func(required string) bool { return required == name })
	}
	if q.lenient {
		request.AdditionalProperties = &huma.Schema{}
	}
	if op.Method != http.MethodGet {
		op.RequestBody = &huma.RequestBody{Required: q.lenient || len(request.Required) > 0, Content: map[string]*huma.MediaType{jsonType: {Schema: request}}}
	}
}

func (q Query) describeResponse(r huma.Registry) *huma.Schema {
	var alternatives []*huma.Schema
	for _, t := range q.responses {
		alternatives = append(alternatives, r.Schema(t, true, q.Name()+"Response"))
	}
	if len(alternatives) == 1 {
		return alternatives[0]
	}
	return &huma.Schema{OneOf: alternatives}
}

// serveHTTP converts an HTTP request to the query's JSON, and returns the response.
func (q Query) serveHTTP(w http.ResponseWriter, r *http.Request, op *huma.Operation) ([]byte, error) {
	fields := make(map[string]json.RawMessage)
	if op.RequestBody != nil {
		if err := readObject(w, r, op.RequestBody.Required, fields); err != nil {
			return nil, err
		}
	} else if err := refuseBody(r); err != nil {
		return nil, err
	}
	warnings, err := q.readParameters(r, op, fields)
	if err != nil {
		return nil, err
	}
	body, err := json.Marshal(fields)
	if err != nil {
		return nil, err
	}
	response, err := q.serve(r.Context(), body, warnings)
	if err != nil {
		return nil, err
	}
	return Marshal(response)
}

func readObject(w http.ResponseWriter, r *http.Request, required bool, fields map[string]json.RawMessage) error {
	data, err := io.ReadAll(http.MaxBytesReader(w, r.Body, bodyMax))
	contentType := cmp.Or(r.Header.Get("Content-Type"), jsonType)
	media, _, _ := mime.ParseMediaType(contentType)
	switch tooLarge := new(http.MaxBytesError); {
	case errors.As(err, &tooLarge):
		return Errorf(http.StatusRequestEntityTooLarge, CodeTooLarge, "the request body is larger than %d bytes", bodyMax)
	case err != nil:
		return Errorf(http.StatusBadRequest, CodeInvalidRequest, "cannot read the request body: %v", err)
	case len(data) == 0 && !required:
		return nil
	case media != jsonType && !strings.HasSuffix(media, "+json"):
		return Errorf(http.StatusUnsupportedMediaType, CodeMediaType, "send Content-Type: %s, not %q", jsonType, contentType)
	case !json.Valid(data):
		return Errorf(http.StatusBadRequest, CodeInvalidRequest, "the request body must be a JSON object, such as {}")
	case json.Unmarshal(data, &fields) != nil || fields == nil:
		return Errorf(http.StatusUnprocessableEntity, CodeInvalidRequest, "the request body must be a JSON object, such as {}")
	}
	return checkSize(data)
}

// readParameters adds the path and query parameters to fields.
func (q Query) readParameters(r *http.Request, op *huma.Operation, fields map[string]json.RawMessage) ([]Warning, error) {
	query := r.URL.Query()
	for _, p := range op.Parameters {
		values := []string{r.PathValue(p.Name)}
		if p.In == "query" {
			values = query[p.Name]
			delete(query, p.Name)
		}
		if len(values) == 0 {
			continue
		}
		if len(values) > 1 || fields[p.Name] != nil {
			return nil, Errorf(http.StatusUnprocessableEntity, CodeInvalidRequest, "%s is given more than once", p.Name)
		}
		fields[p.Name] = json.RawMessage(values[0])
		if p.Schema.Type == huma.TypeString || !json.Valid(fields[p.Name]) {
			fields[p.Name], _ = json.Marshal(values[0]) // a string cannot fail
		}
	}
	var warnings []Warning
	for _, name := range slices.Sorted(maps.Keys(query)) {
		if !q.lenient {
			return nil, invalid([]error{&huma.ErrorDetail{Message: "unknown query parameter", Location: "query." + name}})
		}
		warnings = append(warnings, Warning{CodeUnknownField, name, "query parameter " + strconv.Quote(name) + " was ignored: send fields in the body"})
	}
	return warnings[:min(len(warnings), fieldsMax)], nil
}
