package audit

import (
	"fmt"
	"math"
	"strconv"

	"cel.dev/cel-go/common/types"
	"cel.dev/cel-go/common/types/ref"
	"cel.dev/cel-go/common/types/traits"

	"github.com/usher-audiences/usher/rules/audience"
)

// source returns an aggregate's input from an event: the value at its path, or the result of its formula. The
// auditor does not model the size limit of a result.
func (e *entry) source(c *audience.Aggregate) any {
	if c.Formula == "" {
		return e.field(c.Property)
	}
	seen, err := each(map[string]any{"properties": e.properties, "context": e.context, "traits": e.traits, "event": e.name}, double)
	if err != nil {
		panic(fmt.Sprintf("audit: %v", err))
	}
	out, _, err := e.exprs[c.Formula].Eval(seen)
	if err != nil {
		return missing
	}
	if v, ok := resultJSON(out); ok {
		return v
	}
	return missing
}

// resultJSON converts a formula's result, if JSON can express it.
func resultJSON(v ref.Val) (any, bool) {
	switch v := v.(type) {
	case types.Null:
		return missing, true
	case types.Bool, types.String:
		return v.Value(), true
	case types.Int, types.Uint, types.Double:
		return resultNumber(v.ConvertToType(types.DoubleType).Value().(float64))
	case traits.Lister:
		list := []any{}
		for it := v.Iterator(); it.HasNext() == types.True; {
			member, ok := resultJSON(it.Next())
			if !ok {
				return nil, false
			}
			list = append(list, member)
		}
		return list, true
	case traits.Mapper:
		object := map[string]any{}
		for it := v.Iterator(); it.HasNext() == types.True; {
			name := it.Next()
			member, ok := resultJSON(v.Get(name))
			if !ok {
				return nil, false
			}
			object[fmt.Sprint(name.Value())] = member
		}
		return object, true
	}
	return nil, false
}

// resultNumber rounds a finite number to 15 digits, unless it is integral.
func resultNumber(n float64) (any, bool) {
	switch {
	case math.IsNaN(n) || math.IsInf(n, 0):
		return nil, false
	case n == 0:
		return 0.0, true
	case n == math.Floor(n):
		return n, true
	}
	rounded, err := strconv.ParseFloat(strconv.FormatFloat(n, 'g', 15, 64), 64)
	return rounded, err == nil
}
