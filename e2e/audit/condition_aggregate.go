package audit

import (
	"encoding/json"
	"fmt"
	"math"
	"math/big"
	"slices"
	"strconv"

	"cel.dev/cel-go/common/types"
	"cel.dev/cel-go/common/types/ref"
	"cel.dev/cel-go/common/types/traits"

	"github.com/usher-audiences/usher/rules/audience"
)

// aggregate computes sum, avg, min, max, distinct, first or last of a
// property over events.
func aggregate(c *audience.Aggregate, events list) any {
	var values []any // without the missing ones
	for _, e := range events {
		if v := e.source(c); v != missing {
			values = append(values, v)
		}
	}
	return aggregateOf(c.Kind, values)
}

// aggregateOf computes an aggregate of values that are not missing.
func aggregateOf(kind audience.AggregateKind, values []any) any {
	switch {
	case len(values) > 0 && kind == audience.First:
		return values[0]
	case len(values) > 0 && kind == audience.Last:
		return values[len(values)-1]
	case kind == audience.Distinct:
		return float64(distinct(values))
	}
	var numbers []float64
	for _, v := range values {
		for _, member := range members(v) {
			if n, isNumber := number(member); isNumber {
				numbers = append(numbers, n)
			}
		}
	}
	switch {
	case kind == audience.Sum:
		return exactSum(numbers, 1)
	case len(numbers) == 0:
		return missing
	case kind == audience.Avg:
		return exactSum(numbers, len(numbers))
	case kind == audience.Min:
		return slices.Min(numbers)
	}
	return slices.Max(numbers)
}

// aggregable reports whether a value contributes to an aggregate.
func aggregable(kind audience.AggregateKind, v any) bool {
	if kind == audience.First || kind == audience.Last {
		return v != missing
	}
	return slices.ContainsFunc(members(v), func(member any) bool {
		_, isNumber := number(member)
		return isNumber || (kind == audience.Distinct && member != missing)
	})
}

// exactSum adds the shortest decimals exactly, divides, and rounds once. A fractional result is rounded to 15 digits.
func exactSum(values []float64, by int) float64 {
	times := make(map[float64]int64)
	for _, v := range values {
		times[v]++
	}
	sum := new(big.Rat)
	for v, n := range times { // exact, so the order does not matter
		written, _ := new(big.Rat).SetString(fmt.Sprint(v))
		sum.Add(sum, written.Mul(written, big.NewRat(n, 1)))
	}
	out, _ := sum.Quo(sum, new(big.Rat).SetInt64(int64(by))).Float64()
	if out == math.Floor(out) {
		return out
	}
	out, err := strconv.ParseFloat(strconv.FormatFloat(out, 'g', 15, 64), 64)
	if err != nil {
		panic(fmt.Sprintf("audit: a sum of %v: %v", values, err))
	}
	return out
}

// distinct counts distinct values by their text. An object or a nested list counts by its JSON.
func distinct(values []any) int {
	known := make(map[string]bool)
	for _, v := range values {
		for _, member := range members(v) {
			text, isText := textOf(member)
			if !isText && member != missing {
				written, err := json.Marshal(member)
				if err != nil {
					panic(fmt.Sprintf("audit: %v cannot be written: %v", member, err))
				}
				text = string(written)
			}
			if member != missing {
				known[text] = true
			}
		}
	}
	return len(known)
}

// source returns an aggregate's input from an event: the value at its path, or the result of its formula. The
// auditor does not model the size limit of a result.
func (e *entry) source(c *audience.Aggregate) any {
	if c.Formula == "" {
		return e.field(c.Property)
	}
	out, _, err := e.exprs[c.Formula].Eval(e.celVariables())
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

// resultNumber rounds a finite number to nine places if it is that near, and to 15 digits unless it is integral.
func resultNumber(n float64) (any, bool) {
	switch {
	case math.IsNaN(n) || math.IsInf(n, 0):
		return nil, false
	case n == 0:
		return 0.0, true
	case n == math.Floor(n):
		return n, true
	}
	if near, err := strconv.ParseFloat(fmt.Sprintf("%.9f", n), 64); err == nil && near != 0 && math.Abs(near-n) <= 1e-12 {
		n = near
	}
	rounded, err := strconv.ParseFloat(strconv.FormatFloat(n, 'g', 15, 64), 64)
	return rounded, err == nil
}
