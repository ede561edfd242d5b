package api

import (
	"bytes"
	"encoding/json"
	"fmt"
	"maps"
	"reflect"
	"slices"
	"strings"

	"github.com/danielgtaylor/huma/v2"
	"github.com/danielgtaylor/huma/v2/adapters/humago"
)

// fieldsMax bounds the fields that a response warns of or complains about.
const fieldsMax = 20

// CodeIgnoredField is the warning of a known field that had no effect.
const CodeIgnoredField = "ignored_field"

// Warning reports a part of a request that was ignored.
type Warning struct {
	Code    string `json:"code" example:"unknown_field"`
	Field   string `json:"field" example:"userId"`
	Message string `json:"message"`
}

// unknownNames warns of the names that are not among the known ones.
func unknownNames(names, known []string, equal func(a, b string) bool) []Warning {
	isKnown := func(name string) bool {
		return slices.ContainsFunc(known, func(k string) bool { return equal(k, name) })
	}
	unknown := slices.DeleteFunc(names, isKnown)
	if len(unknown) == 0 {
		return nil
	}
	slices.Sort(unknown)
	slices.Sort(known)
	expected := "there are none"
	if len(known) > 0 {
		expected = "expected " + strings.Join(known, ", ")
	}
	var warnings []Warning
	for _, name := range unknown[:min(len(unknown), fieldsMax)] {
		warnings = append(warnings, Warning{CodeUnknownField, name, fmt.Sprintf("unknown field %q was ignored: %s", name, expected)})
	}
	return warnings
}

// withWarnings adds a warnings field to a response that is a JSON object.
func withWarnings(response any, warnings []Warning) (any, error) {
	if len(warnings) == 0 {
		return response, nil
	}
	object, err := Marshal(response)
	if err != nil {
		return nil, err
	}
	data, err := json.Marshal(map[string]any{"warnings": warnings})
	if err != nil {
		return nil, err
	}
	if fields, ok := bytes.CutPrefix(object, []byte("{")); ok && len(fields) > len("}") {
		data = slices.Concat(data[:len(data)-1], []byte(","), fields)
	}
	return json.RawMessage(data), nil
}

// warnOfParameters adds the unknown query parameters of a lenient route, and a body that
// it does not read, to its response.
func warnOfParameters(ctx huma.Context, status string, v any) (any, error) {
	u, op := ctx.URL(), ctx.Operation()
	if lenient := !op.RejectUnknownQueryParameters; !lenient || status != "200" {
		return v, nil
	}
	var warnings []Warning
	if r, _ := humago.Unwrap(ctx); op.RequestBody == nil && hasBody(r) {
		warnings = []Warning{{CodeUnknownField, "body", "the request body was ignored: this route takes none"}}
	}
	if u.RawQuery == "" {
		return withWarnings(v, warnings)
	}
	if ignored, _ := op.Metadata[ignoredKey].(func(huma.Context) []Warning); ignored != nil {
		warnings = append(warnings, ignored(ctx)...)
	}
	var known []string
	for _, p := range op.Parameters {
		if p.In == "query" {
			known = append(known, p.Name)
		}
	}
	unknown := unknownNames(slices.Collect(maps.Keys(u.Query())), known, func(a, b string) bool { return a == b })
	return withWarnings(v, append(warnings, unknown...))
}

// addWarnings adds the warnings field to the schema of a response, or of its alternatives.
func addWarnings(r huma.Registry, response *huma.Schema) {
	for _, s := range append([]*huma.Schema{response}, response.OneOf...) {
		if s.Ref != "" {
			r.SchemaFromRef(s.Ref).Properties["warnings"] = &huma.Schema{
				Type: huma.TypeArray, Items: r.Schema(reflect.TypeFor[Warning](), true, ""),
				Description: "Parts of the request that were ignored.",
			}
		}
	}
}
