// Package shell writes the words of suggested commands.
package shell

import (
	"strings"
	"unicode"
)

// Quote quotes text for a POSIX shell, if it needs that.
func Quote(text string) string {
	if !strings.ContainsFunc(text, func(r rune) bool {
		return !unicode.IsLetter(r) && !unicode.IsDigit(r) && !strings.ContainsRune("_-./:=,+@", r)
	}) {
		return text
	}
	return "'" + strings.ReplaceAll(text, "'", `'\''`) + "'"
}
