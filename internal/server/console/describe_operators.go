package console

import (
	"fmt"
	"strconv"
	"strings"

	"github.com/usher-audiences/usher/internal/campaign/schedule"
	"github.com/usher-audiences/usher/rules/audience"
)

// describeOperators describes the comparisons that a value must pass.
func describeOperators(ops []audience.Operator) string {
	words := make([]string, len(ops))
	for i := range ops {
		words[i] = describeModifiers(&ops[i], describeOperator(&ops[i]))
	}
	return strings.Join(words, " and ")
}

func describeOperator(o *audience.Operator) string {
	if rows, ok := o.Operand.(*audience.Rows); ok {
		return describeRows(rows)
	}
	value := describeOperand(o.Operand)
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
		return map[bool]string{true: "is present", false: "is missing"}[o.Operand == true]
	case o.Op == audience.OpBlank:
		return map[bool]string{true: "is not set", false: "is set"}[o.Operand == true]
	case o.Op == audience.OpBetween && many, o.Op == audience.OpIncludesAll && many:
		value = describeOperands(list, " and ")
	case many:
		value = describeOperands(list, " or ")
	}
	if form == "" {
		return string(o.Op) + " " + value
	}
	return fmt.Sprintf(form, value)
}

// enumerate joins words as in "a, b or c".
func enumerate(words []string, last string) string {
	if n := len(words) - 1; n > 0 {
		return strings.Join(words[:n], ", ") + last + words[n]
	}
	return strings.Join(words, "")
}

func describeOperands(of []any, last string) string {
	words := make([]string, len(of))
	for i, v := range of {
		words[i] = describeOperand(v)
	}
	return enumerate(words, last)
}

func describeOperand(v any) string {
	switch v := v.(type) {
	case float64:
		return strconv.FormatFloat(v, 'f', -1, 64)
	case audience.Millis:
		return describeDuration(v)
	default:
		return fmt.Sprint(v)
	}
}

// describeDuration returns a duration in words: "10 minutes", "1 day and 6 hours".
func describeDuration(d audience.Millis) string {
	var words []string
	for _, u := range []struct {
		ms   audience.Millis
		name string
	}{{86_400_000, "day"}, {3_600_000, "hour"}, {60_000, "minute"}, {1000, "second"}, {1, "millisecond"}} {
		n := d / u.ms
		d %= u.ms
		if n == 1 {
			words = append(words, "1 "+u.name)
		} else if n > 0 {
			words = append(words, fmt.Sprintf("%d %ss", n, u.name))
		}
	}
	return enumerate(words, " and ")
}

// describeZone names a time zone, unless it is the default.
func describeZone(z audience.TimeZone) string {
	if z == (audience.TimeZone{}) {
		return ""
	}
	if z.Trait != "" {
		return " (" + schedule.DescribeZone(z) + ")"
	}
	return " in " + z.String()
}

// describeModifiers adds version, yearly or tz to an operator's plain description.
func describeModifiers(o *audience.Operator, plain string) string {
	switch {
	case o.Version:
		return plain + " as a version"
	case o.Yearly:
		return "has an anniversary " + strings.TrimPrefix(plain, "is ") + describeZone(o.Zone)
	}
	return plain + describeZone(o.Zone)
}

// describeRows describes the operand of some.
func describeRows(rows *audience.Rows) string {
	text := "has a row"
	if ops := rows.Count; ops != nil {
		text = "has a number of rows that " + describeOperators(ops)
		if _, none := describeCount(ops); none {
			text = "has no row"
		} else if len(ops) == 1 && ops[0].Op == audience.OpGte {
			text = "has " + describeOperand(ops[0].Operand) + " or more rows"
		}
	}
	if len(rows.Where) == 0 {
		return text
	}
	return text + " (" + strings.TrimPrefix(describeFilter(&audience.Match{Where: rows.Where}), " ") + ")"
}
