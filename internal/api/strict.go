package api

import (
	"bytes"
	"encoding/json"
	"io"
	"maps"
	"net/http"
	"net/url"
	"slices"

	"github.com/danielgtaylor/huma/v2"
	"github.com/danielgtaylor/huma/v2/adapters/humago"
)

// refuseBlanks refuses input that huma would silently drop: a null field, an empty parameter and the
// repetitions of a parameter. A null revision must not switch off its check. It also applies [checkSize].
func (a *API) refuseBlanks(ctx huma.Context, next func(huma.Context)) {
	r, w := humago.Unwrap(ctx)
	op := ctx.Operation()
	failures := blankParameters(r, op)
	if op.RequestBody == nil {
		if err := refuseBody(r); err != nil {
			WriteError(w, err)
			return
		}
	}
	if op.RequestBody != nil && op.RequestBody.Content[jsonType] != nil {
		data, err := io.ReadAll(io.LimitReader(r.Body, op.MaxBodyBytes))
		if err != nil {
			WriteError(w, Errorf(http.StatusBadRequest, CodeInvalidRequest, "cannot read the request body: %v", err))
			return
		}
		if err := checkSize(data); err != nil {
			WriteError(w, err)
			return
		}
		r.Body = io.NopCloser(io.MultiReader(bytes.NewReader(data), r.Body))
		var body any
		mayHaveNull := bytes.Contains(data, []byte("null"))
		if mayHaveNull && json.Unmarshal(data, &body) == nil { // else huma reports the syntax or the size
			failures = append(failures, nullFields(a.OpenAPI().Components.Schemas, op.RequestBody.Content[jsonType].Schema, body, "body")...)
		}
	}
	if len(failures) > 0 {
		WriteError(w, invalid(failures))
		return
	}
	next(ctx)
}

// refuseBody refuses a body on a route that reads none: a DELETE with {"dryRun": true}
// must not delete. Some clients always send {}, which is accepted.
func refuseBody(r *http.Request) error {
	if !hasBody(r) {
		return nil
	}
	return Errorf(http.StatusUnprocessableEntity, CodeUnknownField, "this route takes no request body: send its options as query parameters")
}

// hasBody consumes the start of the body and reports whether it is more than an empty object.
func hasBody(r *http.Request) bool {
	const peekMax = 64
	if r.Body == nil {
		return false
	}
	data, err := io.ReadAll(io.LimitReader(r.Body, peekMax))
	text := string(bytes.Join(bytes.Fields(data), nil))
	empty := text == "" || text == "{}"
	return err != nil || len(data) == peekMax || !empty
}

// blankParameters reports malformed, repeated and empty query parameters. They would count
// as absent, so that "?dryRun" or an unset shell variable would delete unconditionally.
func blankParameters(r *http.Request, op *huma.Operation) []error {
	query, err := url.ParseQuery(r.URL.RawQuery)
	if err != nil {
		return []error{&huma.ErrorDetail{Location: "query", Message: err.Error()}}
	}
	var failures []error
	for _, p := range op.Parameters {
		if p.In != "query" {
			continue
		}
		values, s := query[p.Name], p.Schema
		if s.Type == huma.TypeArray {
			s = s.Items
		} else if len(values) > 1 {
			failures = append(failures, &huma.ErrorDetail{Location: "query." + p.Name, Message: "given more than once"})
		}
		if anyText := s.Type == huma.TypeString && s.Format == "" && s.Enum == nil && s.MinLength == nil; !anyText && slices.Contains(values, "") {
			failures = append(failures, &huma.ErrorDetail{Location: "query." + p.Name, Message: "expected a value"})
		}
	}
	return failures
}

// nullFields reports the fields of a request that are null and may not be.
func nullFields(r huma.Registry, s *huma.Schema, value any, location string) []error {
	if s.Ref != "" {
		s = r.SchemaFromRef(s.Ref)
	}
	if value == nil && s.Type != "" && !s.Nullable {
		return []error{&huma.ErrorDetail{Location: location, Message: "must not be null: omit it instead"}}
	}
	var failures []error
	object, _ := value.(map[string]any)
	for _, name := range slices.Sorted(maps.Keys(object)) {
		if field := s.Properties[name]; field != nil {
			failures = append(failures, nullFields(r, field, object[name], location+"."+name)...)
		}
	}
	return failures
}
