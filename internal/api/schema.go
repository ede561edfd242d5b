package api

import (
	"maps"
	"path"
	"reflect"
	"strings"

	"github.com/danielgtaylor/huma/v2"

	"github.com/usher-audiences/usher/rules/membership"
)

const schemaPrefix = "#/components/schemas/"

func newRegistry() huma.Registry {
	r := huma.NewMapRegistry(schemaPrefix, schemaName)
	r.RegisterTypeAlias(reflect.TypeFor[membership.Published](), membership.Published{}.JSONType())
	return r
}

// schemaName prefixes a type's name with its package's, so that names stay unique and
// do not depend on the order of registration.
func schemaName(t reflect.Type, hint string) string {
	name := huma.DefaultSchemaNamer(t, hint)
	t = structOf(t)
	pkg := path.Base(t.PkgPath())
	switch {
	case t.Name() == "", pkg == "v2", pkg == "api", pkg == "node", pkg == "routes", strings.HasPrefix(strings.ToLower(name), pkg):
		return name
	case pkg == "membership" && name == "WireTransition":
		return "Transition"
	case pkg == "actors" && name == "AudienceCounts": // its name in the first release
		return name
	default:
		return strings.ToUpper(pkg[:1]) + pkg[1:] + name
	}
}

// correctSchemas makes huma's new schemas agree with encoding/json and [Marshal], and adds their names to corrected.
func correctSchemas(r huma.Registry, corrected map[string]bool) {
	for len(corrected) < len(r.Map()) { // a correction may add schemas
		for name, s := range maps.Clone(r.Map()) {
			if corrected[name] {
				continue
			}
			corrected[name] = true
			if t := structOf(r.TypeFromRef(schemaPrefix + name)); t != reflect.TypeFor[huma.ErrorModel]() { // as in the first release
				for _, f := range reflect.VisibleFields(t) {
					correctField(r, s, &f)
				}
			}
		}
	}
}

// correctField adds a field of an unexported embedded struct, which huma skips. Unless the
// tag nullable says otherwise, a list is never null, and a struct pointer may be.
func correctField(r huma.Registry, s *huma.Schema, f *reflect.StructField) {
	name, options, _ := strings.Cut(f.Tag.Get("json"), ",")
	always := !strings.Contains(options, "omit")
	if s.Properties[name] == nil && len(f.Index) > 1 && name != "" && name != "-" {
		s.Properties[name] = huma.SchemaFromField(r, *f, "")
		if always {
			s.Required = append(s.Required, name)
		}
		s.PrecomputeMessages()
	}
	p := s.Properties[name]
	if p == nil || f.Tag.Get("nullable") != "" {
		return
	}
	switch f.Tag.Get("raw") { // the content of a json.RawMessage, or of a list of them
	case "object":
		p.Type, p.AdditionalProperties = huma.TypeObject, true
	case "transitions":
		p.Items = r.Schema(reflect.TypeFor[membership.Published](), true, "")
	}
	forbidNullLists(p)
	if f.Type.Kind() == reflect.Pointer && p.Ref != "" && always {
		s.Properties[name] = &huma.Schema{Description: p.Description, AnyOf: []*huma.Schema{{Ref: p.Ref}, {Type: "null"}}}
		s.PrecomputeMessages()
	}
}

func forbidNullLists(s *huma.Schema) {
	if s.Type == huma.TypeArray {
		s.Nullable = false
		forbidNullLists(s.Items)
	}
	if values, ok := s.AdditionalProperties.(*huma.Schema); ok {
		forbidNullLists(values)
	}
}

func structOf(t reflect.Type) reflect.Type {
	for t.Kind() == reflect.Pointer {
		t = t.Elem()
	}
	return t
}
