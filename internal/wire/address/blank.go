package address

import (
	"slices"
	"strings"
)

// emptyHash is sha256(""), which would pass for an address that all users without one share.
const emptyHash = "e3b0c44298fc1c149afbf4c8996fb92427ae41e4649b934ca495991b7852b855"

// IsBlank reports whether a value is null, white space, the hash of empty text, or a list of those.
func IsBlank(value any) bool {
	switch value := value.(type) {
	case string:
		return strings.TrimSpace(value) == "" || value == emptyHash
	case []any:
		return !slices.ContainsFunc(value, func(item any) bool { return !IsBlank(item) })
	}
	return value == nil
}
