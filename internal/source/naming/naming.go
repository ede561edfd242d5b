// Package naming matches the names of columns, which people and programs spell in many ways.
package naming

import (
	"slices"
	"strings"
	"unicode"
)

// Plain returns a column's name in lower case and without separators, so that user_id,
// userId and "User ID" are the same.
func Plain(name string) string {
	return strings.Map(func(r rune) rune {
		if r == '_' || r == '-' || unicode.IsSpace(r) {
			return -1
		}
		return unicode.ToLower(r)
	}, name)
}

// Index finds a column by its exact name or, failing that, by the only name that differs
// from it in case, or else in case and separators. It returns -1 if there is none.
func Index(columns []string, name string) int {
	if name == "" {
		return -1
	}
	if i := slices.Index(columns, name); i >= 0 {
		return i
	}
	alike := func(column string) bool { return strings.EqualFold(column, name) }
	if plain := Plain(name); plain != "" && !Has(columns, name) {
		alike = func(column string) bool { return Plain(column) == plain }
	}
	i := slices.IndexFunc(columns, alike)
	if slices.ContainsFunc(columns[i+1:], alike) {
		return -1
	}
	return i
}

// Has reports whether a column has the name, in any case.
func Has(columns []string, name string) bool {
	return slices.ContainsFunc(columns, func(column string) bool { return strings.EqualFold(column, name) })
}
