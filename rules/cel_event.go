package rules

import (
	"encoding/json"
	"maps"
	"slices"

	"cel.dev/cel-go/cel"
	"cel.dev/cel-go/common/types"
	"cel.dev/cel-go/common/types/ref"
	"cel.dev/cel-go/common/types/traits"

	"github.com/usher-audiences/usher/rules/audience"
)

// celVars exposes an event to CEL. Its objects are built on first use, because most events meet no
// expression.
type celVars struct {
	ev    *Event
	at    int64 // its event time
	built map[string]map[string]any
}

// reset switches to another event, which may be nil.
func (v *celVars) reset(ev *Event, at int64) {
	v.ev, v.at = ev, at
	clear(v.built)
}

// Parent returns nil: there are no other variables.
func (v *celVars) Parent() cel.Activation { return nil }

// ResolveName returns a variable.
func (v *celVars) ResolveName(name string) (any, bool) {
	switch name {
	case "event":
		return v.ev.Name, true
	case "time":
		return float64(v.at), true
	case "properties", "context", "traits":
		return v.object(name), true
	}
	return nil, false
}

// object returns a top-level member of the event, or nil if that is not an object. CEL reads nil as an empty map.
func (v *celVars) object(name string) map[string]any {
	if found, ok := v.built[name]; ok {
		return found
	}
	if v.built == nil {
		v.built = make(map[string]map[string]any, 3)
	}
	if name == "traits" && v.ev.Call == audience.Identify {
		v.built[name] = v.ev.Traits
	} else {
		v.built[name] = objectAt(memberAt(v.ev.body, name))
	}
	return v.built[name]
}

// celAdapter turns the plain values of JSON into CEL's values.
type celAdapter struct{}

// NativeToValue implements [types.Adapter].
func (a celAdapter) NativeToValue(x any) ref.Val {
	switch x := x.(type) {
	case json.Number: // a large integer; CEL sees all numbers as doubles
		f, _ := x.Float64()
		return types.Double(f)
	case map[string]any:
		return &celObject{types.NewStringInterfaceMap(a, x), x}
	case []any:
		return types.NewDynamicList(a, x)
	}
	return types.DefaultTypeAdapter.NativeToValue(x)
}

// celObject is a map that iterates in key order. The order must be deterministic, because it shows in lists
// built from the map and in the cost of expressions that stop early. It is used by pointer: CEL puts values
// in sets, where a struct that holds a map cannot be a key.
type celObject struct {
	traits.Mapper
	names map[string]any
}

// Iterator visits the names in the order of their bytes.
func (o *celObject) Iterator() traits.Iterator {
	names := slices.Sorted(maps.Keys(o.names))
	return types.NewStringList(celAdapter{}, names).Iterator()
}
