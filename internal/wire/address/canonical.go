package address

import (
	"slices"
	"strings"
)

// Canonical returns the one form of the e-mail address or phone number in a value: normalized, or in E.164. It is ""
// for anything else, such as a push token, or a national number that the region does not complete.
func Canonical(value any, region string) string {
	normal := Of(value)
	if normal == "" || IsEmail(normal) {
		return normal
	}
	return E164(normal, region)
}

// CanonicalAll returns the distinct [Canonical] addresses in a value, which may be a list.
func CanonicalAll(value any, region string) (all []string) {
	for _, item := range Items(value) {
		if a := Canonical(item, region); a != "" && !slices.Contains(all, a) {
			all = append(all, a)
		}
	}
	return all
}

// Items returns the items of a list, or else the value alone.
func Items(value any) []any {
	if items, isList := value.([]any); isList {
		return items
	}
	return []any{value}
}

// IsEmail reports whether a normalized address is an e-mail address.
func IsEmail(normal string) bool { return strings.Contains(normal, "@") }
