package console

import (
	"strings"

	"github.com/usher-audiences/usher/rules/audience"
)

// inZone names a time zone, unless it is the default.
func inZone(z audience.TimeZone) string {
	if z == (audience.TimeZone{}) {
		return ""
	}
	return " in " + z.String()
}

// describeModifiers adds version, yearly or tz to an operator's plain description.
func modified(o *audience.Operator, plain string) string {
	switch {
	case o.Version:
		return plain + " as a version"
	case o.Yearly:
		return "has an anniversary " + strings.TrimPrefix(plain, "is ") + inZone(o.Zone)
	}
	return plain + inZone(o.Zone)
}

// describeRows describes the operand of some.
func hasRows(rows *audience.Rows) string {
	text := "has a row"
	if ops := rows.Count; ops != nil {
		text = "has a number of rows that " + compared(ops)
		if _, none := times(ops); none {
			text = "has no row"
		} else if len(ops) == 1 && ops[0].Op == audience.OpGte {
			text = "has " + operand(ops[0].Operand) + " or more rows"
		}
	}
	if len(rows.Where) == 0 {
		return text
	}
	return text + " (" + strings.TrimPrefix(where(&audience.Match{Where: rows.Where}), " ") + ")"
}
