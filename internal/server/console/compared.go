package console

import (
	"fmt"
	"strconv"
	"strings"

	"github.com/usher-audiences/usher/rules/audience"
)

// describeOperators describes the comparisons that a value must pass.
func compared(ops []audience.Operator) string {
	words := make([]string, len(ops))
	for i := range ops {
		words[i] = modified(&ops[i], operator(&ops[i]))
	}
	return strings.Join(words, " and ")
}

func operator(o *audience.Operator) string {
	if rows, ok := o.Operand.(*audience.Rows); ok {
		return hasRows(rows)
	}
	value := operand(o.Operand)
	if o.Ref != "" {
		value = "the value of " + o.Ref
	}
	form := map[audience.Op]string{
		audience.OpEq: "is %s", audience.OpNeq: "is not %s", audience.OpGt: "is greater than %s", audience.OpGte: "is %s or more",
		audience.OpLt: "is less than %s", audience.OpLte: "is %s or less", audience.OpBetween: "is between %s", audience.OpIn: "is %s",
		audience.OpNotIn: "is not %s", audience.OpContains: "contains %s", audience.OpNotContains: "does not contain %s",
		audience.OpStartsWith: "starts with %s", audience.OpEndsWith: "ends with %s", audience.OpMatches: "matches %s",
		audience.OpBefore: "is before %s", audience.OpAfter: "is after %s", audience.OpWithinLast: "is within the last %s",
		audience.OpMoreThanAgo: "is more than %s ago", audience.OpIncludes: "includes %s", audience.OpIncludesAny: "includes %s",
		audience.OpIncludesAll: "includes %s", audience.OpWithinNext: "is within the next %s",
	}[o.Op]
	list, many := o.Operand.([]any)
	switch {
	case o.Op == audience.OpExists:
		return map[bool]string{true: "is set", false: "is not set"}[o.Operand == true]
	case o.Op == audience.OpBetween && many, o.Op == audience.OpIncludesAll && many:
		value = alternatives(list, " and ")
	case many:
		value = alternatives(list, " or ")
	}
	if form == "" {
		return string(o.Op) + " " + value
	}
	return fmt.Sprintf(form, value)
}

// enumerate joins words as in "a, b or c".
func enumerated(words []string, last string) string {
	if n := len(words) - 1; n > 0 {
		return strings.Join(words[:n], ", ") + last + words[n]
	}
	return strings.Join(words, "")
}

func alternatives(of []any, last string) string {
	words := make([]string, len(of))
	for i, v := range of {
		words[i] = operand(v)
	}
	return enumerated(words, last)
}

func operand(v any) string {
	switch v := v.(type) {
	case float64:
		return strconv.FormatFloat(v, 'f', -1, 64)
	case audience.Millis:
		return span(v)
	default:
		return fmt.Sprint(v)
	}
}

// describeDuration returns a duration in words: "10 minutes", "1 day and 6 hours".
func span(d audience.Millis) string {
	var words []string
	for _, u := range []struct {
		ms   audience.Millis
		name string
	}{{86_400_000, "day"}, {3_600_000, "hour"}, {60_000, "minute"}, {1000, "second"}, {1, "millisecond"}} {
		n := d / u.ms
		if d %= u.ms; n == 1 {
			words = append(words, "1 "+u.name)
		} else if n > 0 {
			words = append(words, fmt.Sprintf("%d %ss", n, u.name))
		}
	}
	return enumerated(words, " and ")
}
