// Package dotpath finds a value in decoded JSON by a path such as "account.tier". Unlike a condition, it does not
// look into lists.
package dotpath

import "strings"

// Lookup returns the member whose name is the whole path. If that is missing or null, it returns the [Nested] value.
func Lookup(object map[string]any, path string) any {
	if whole := object[path]; whole != nil {
		return whole
	}
	return Nested(object, path)
}

// Nested follows a path through nested objects, one name at a time. It returns nil if a name is missing.
func Nested(x any, path string) any {
	for name := range strings.SplitSeq(path, ".") {
		object, _ := x.(map[string]any)
		x = object[name]
	}
	return x
}

// IsBelow reports whether a path leads into the value at another.
func IsBelow(path, parent string) bool {
	rest, found := strings.CutPrefix(path, parent)
	return found && strings.HasPrefix(rest, ".")
}
