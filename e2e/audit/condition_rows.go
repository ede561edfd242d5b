package audit

import "github.com/usher-audiences/usher/rules/audience"

// descend follows a path through objects. In a list it follows the path in every row, and flattens the
// results.
func descend(v any, names []string) any {
	if len(names) == 0 {
		return v
	}
	if fields, isObject := v.(map[string]any); isObject {
		return descend(fields[names[0]], names[1:])
	}
	var found []any
	for _, row := range rowsOf(v) {
		for _, member := range members(descend(row, names)) {
			if member != missing {
				found = append(found, member)
			}
		}
	}
	if len(found) == 0 {
		return missing
	}
	return found
}

// rowsOf lists the objects among the members of a value.
func rowsOf(v any) []any {
	var out []any
	for _, member := range members(v) {
		if _, isObject := member.(map[string]any); isObject {
			out = append(out, member)
		}
	}
	return out
}

// matchingRows lists the rows that satisfy every field of a some.
func matchingRows(v any, rows *audience.Rows, now int64) []any {
	var out []any
	for _, row := range rowsOf(v) {
		all := true
		for i := range rows.Where {
			all = all && holds(at(row, rows.Where[i].Path), &rows.Where[i], now)
		}
		if all {
			out = append(out, row)
		}
	}
	return out
}

// selectRows is a value, or with some its matching rows.
func (k *keyAudit) selectRows(v any, ops []audience.Operator) any {
	if len(ops) == 0 {
		return v
	}
	some := k.zoned(&audience.Comparison{Operators: ops}).Operators[0]
	if rows := matchingRows(v, some.Operand.(*audience.Rows), k.now); rows != nil { //nolint:forcetypeassert // the parser's promise
		return rows
	}
	return missing
}

// someHolds evaluates some with its count.
func someHolds(v any, rows *audience.Rows, now int64) bool {
	return enoughRows(len(matchingRows(v, rows, now)), rows)
}

// enoughRows reports whether a number of matching rows satisfies the count of a some.
func enoughRows(n int, rows *audience.Rows) bool {
	if rows.Count == nil {
		return n >= 1
	}
	return holds(float64(n), &audience.Comparison{Operators: rows.Count}, 0)
}

// canonicalRows returns the canonical form of the operand of some.
func canonicalRows(rows *audience.Rows) string {
	return digest(text(canonicalMatch(&audience.Match{Where: rows.Where}, nil), canonicalOperators(rows.CountOperators(), nil)))
}
