// Package textlist reads a list that an export has written as one text, such as "vip, wholesale".
package textlist

import (
	"slices"
	"strings"
)

// Types returns the column types that split a text.
func Types() []string { return []string{"list", "list-semicolon", "list-pipe", Quoted} }

// separators has the separator of each of [Types] before [Quoted].
const separators = ",;|"

// IsType reports whether a column type is one of [Types].
func IsType(kind string) bool { return slices.Contains(Types(), kind) }

// Split returns the trimmed items of a text under one of [Types]. It leaves out empty ones.
func Split(text, kind string) (items []string) {
	if kind == Quoted {
		return splitQuoted(text)
	}
	i := slices.Index(Types(), kind)
	for item := range strings.SplitSeq(text, separators[i:i+1]) {
		item = strings.TrimSpace(item)
		if item != "" {
			items = append(items, item)
		}
	}
	return items
}

// TypeOf returns the type that splits a text, or "" if the text is one plain item or JSON. The rarest separator
// wins, because an item may have a comma: "Toys, Games;Books" has two items.
func TypeOf(text string) string {
	if hasMarks(text) {
		return Quoted
	}
	if strings.HasPrefix(text, "[") || strings.HasPrefix(text, "{") {
		return ""
	}
	for i, kind := range slices.Backward(Types()[:len(separators)]) {
		if strings.IndexByte(text, separators[i]) >= 0 {
			return kind
		}
	}
	return ""
}

// IsExpected reports whether a comparison takes a trait for a list, by its operator or the trait's name.
// Other texts have commas too: {trait: city, eq: Paris} does not mean "Paris, Texas".
func IsExpected(path, operator string) bool {
	switch operator {
	case "includes", "includes_any", "includes_all":
		return true
	case "eq", "neq", "in", "not_in":
		name := strings.ToLower(path)
		return strings.HasSuffix(name, "tags") || strings.HasSuffix(name, "labels")
	}
	return false
}

// UpgradeCaveat follows the advice to declare a list type, whose authors do not know the installation's level.
func UpgradeCaveat(kind string) string {
	release := "0.8.0"
	if kind == Quoted {
		release = "0.9.0"
	}
	return "on an installation from " + release + " or older, a stored sync accepts that type only after `usher finalize`"
}

// FormulaCaveat follows that advice where the formulas are unknown.
const FormulaCaveat = "a formula that reads it as text, as with contains(), must change too"
