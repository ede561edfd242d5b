package mapping

import (
	"encoding/json"
	"errors"
	"fmt"
	"math"
	"strconv"
	"time"

	"cel.dev/cel-go/common/types"
	"cel.dev/cel-go/common/types/ref"
	"cel.dev/cel-go/common/types/traits"
)

// SizeMax bounds the bytes that the formulas of one Template produce for one
// transition.
const SizeMax = 256 << 10

var errSize = errors.New("the mapped values exceed 256 KB")

// plain converts a formula's result to a JSON value.
func (e *evaluation) plain(value ref.Val) (any, error) {
	const overhead = 4 // of punctuation, so that empty values count too
	e.budget -= overhead
	if text, ok := value.(types.String); ok {
		e.budget -= len(text)
	}
	if e.budget < 0 {
		return nil, errSize
	}
	switch value := value.(type) {
	case types.Null:
		return nil, nil
	case types.Bool, types.String, types.Int, types.Uint:
		return value.Value(), nil
	case types.Double:
		if f := float64(value); math.IsNaN(f) || math.IsInf(f, 0) {
			return nil, errors.New("the result is not a finite number")
		}
		return float64(value), nil
	case types.Timestamp:
		return value.UTC().Format(time.RFC3339Nano), nil
	case *types.Optional:
		if !value.HasValue() {
			return nil, nil
		}
		return e.plain(value.GetValue())
	case traits.Lister:
		return e.plainList(value)
	case traits.Mapper:
		return e.plainMap(value)
	default:
		return nil, fmt.Errorf("a value of type %s cannot be sent as JSON", value.Type().TypeName())
	}
}

func (e *evaluation) plainList(items traits.Lister) (any, error) {
	out := []any{}
	for it := items.Iterator(); it.HasNext() == types.True; {
		value, err := e.plain(it.Next())
		if err != nil {
			return nil, err
		}
		out = append(out, value)
	}
	return out, nil
}

func (e *evaluation) plainMap(fields traits.Mapper) (any, error) {
	out := map[string]any{}
	for it := fields.Iterator(); it.HasNext() == types.True; {
		key := it.Next()
		name, ok := key.(types.String)
		if !ok {
			return nil, fmt.Errorf("an object's keys must be text, not %s", key.Type().TypeName())
		}
		e.budget -= len(name)
		value, err := e.plain(fields.Get(key))
		if err != nil {
			return nil, err
		}
		out[string(name)] = value
	}
	return out, nil
}

// Text returns a string, number or boolean as text.
func Text(value any) (text string, ok bool) {
	switch value := value.(type) {
	case string:
		return value, true
	case float64:
		return strconv.FormatFloat(value, 'f', -1, 64), true
	case bool, int64, uint64, json.Number:
		return fmt.Sprint(value), true
	default:
		return "", false
	}
}
