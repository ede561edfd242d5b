package mapping

import (
	"bytes"
	"encoding/json"
	"fmt"
	"math"
	"strconv"
	"strings"

	"cel.dev/cel-go/cel"

	"github.com/usher-audiences/usher"
)

// Input is the transition that formulas see. It is decoded once, when the first
// formula needs it.
type Input struct {
	ID         string
	Transition *usher.Transition
	// User has the recipient's attributes, or is nil.
	User usher.Values

	vars map[string]any
}

// variable is a name that formulas can use, and its value where the transition
// leaves it out.
type variable struct {
	name    string
	kind    *cel.Type
	missing any
}

func declared() []variable {
	object, items := cel.MapType(cel.StringType, cel.DynType), cel.ListType(cel.DynType)
	out := []variable{
		{"data", object, map[string]any{}},
		{"entered", cel.BoolType, false},
		{"live", cel.BoolType, false},
		{"event", object, map[string]any{}},
		{"because", items, []any{}},
		{"omitted", items, []any{}},
		{"transition", object, nil},
		{"user", object, map[string]any{}},
	}
	for _, name := range []string{"id", "audience", "key", "scope", "userId", "anonymousId", "sessionId", "position", "at", "cause", "mergedWith"} {
		out = append(out, variable{name, cel.StringType, ""})
	}
	return out
}

func (in *Input) variables() (map[string]any, error) {
	if in.vars != nil {
		return in.vars, nil
	}
	var fields map[string]any
	wire, err := in.Transition.MarshalJSON()
	if err == nil {
		decoder := json.NewDecoder(bytes.NewReader(wire))
		decoder.UseNumber()
		err = decoder.Decode(&fields)
	}
	if err != nil {
		return nil, fmt.Errorf("read the transition: %w", err)
	}
	numbers(fields)
	all := declared()
	in.vars = make(map[string]any, len(all))
	for _, v := range all {
		in.vars[v.name] = fields[v.name]
		if fields[v.name] == nil {
			in.vars[v.name] = v.missing
		}
	}
	in.vars["id"] = in.ID
	in.vars["entered"] = in.Transition.Type == usher.Entered
	in.vars["transition"] = fields
	if in.User != nil {
		in.vars["user"] = numbers(map[string]any(in.User))
	}
	return in.vars, nil
}

// numbers converts every json.Number to a double, as in audience formulas. An
// integer that a double would round keeps its digits: as an integer, or beyond
// 64 bits as text.
func numbers(value any) any {
	switch value := value.(type) {
	case map[string]any:
		for name, field := range value {
			value[name] = numbers(field)
		}
	case []any:
		for i, item := range value {
			value[i] = numbers(item)
		}
	case json.Number:
		if f, err := value.Float64(); err == nil && (math.Abs(f) < 1<<53 || strings.ContainsAny(value.String(), ".eE")) {
			return f
		}
		if i, err := value.Int64(); err == nil {
			return i
		}
		if u, err := strconv.ParseUint(value.String(), 10, 64); err == nil {
			return u
		}
		return value.String()
	}
	return value
}
