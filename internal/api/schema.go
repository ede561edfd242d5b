package api

import (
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

// markNullable allows null where encoding/json writes it and huma does not expect it:
// for maps and struct pointers that are never omitted. The tag nullable:"false" opts out.
func markNullable(r huma.Registry) {
	for name, s := range r.Map() {
		for _, f := range reflect.VisibleFields(structOf(r.TypeFromRef(schemaPrefix + name))) {
			field, options, _ := strings.Cut(f.Tag.Get("json"), ",")
			p := s.Properties[field]
			switch {
			case p == nil || f.Tag.Get("nullable") != "":
			case strings.Contains(options, "omitempty"):
			case f.Type.Kind() == reflect.Map:
				p.Nullable = true
			case f.Type.Kind() == reflect.Pointer && p.Ref != "" && !strings.Contains(options, "omitzero"):
				s.Properties[field] = &huma.Schema{Description: p.Description, AnyOf: []*huma.Schema{{Ref: p.Ref}, {Type: "null"}}}
				s.Properties[field].PrecomputeMessages()
			}
		}
	}
}

func structOf(t reflect.Type) reflect.Type {
	for t.Kind() == reflect.Pointer {
		t = t.Elem()
	}
	return t
}
