package audit

import (
	"encoding/json"
	"fmt"
	"math"
	"math/big"
	"slices"
	"strconv"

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

// exactSum adds exactly, divides, and rounds once. A fractional result is rounded to 15 digits.
func exactSum(values []float64, by int) float64 {
	sum := new(big.Rat)
	for _, v := range values {
		sum.Add(sum, new(big.Rat).SetFloat64(v))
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
