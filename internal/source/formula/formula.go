// Package formula escapes CSV cells that a spreadsheet would run as formulas, and undoes that.
package formula

import (
	"strings"
	"unicode"
)

// Escape puts an apostrophe before text that a spreadsheet would run. Text that looks escaped
// already gets one too, so that [Unescape] restores every text.
func Escape(text string) string {
	if isFormula(strings.TrimLeft(text, "'")) {
		return "'" + text
	}
	return text
}

// Unescape undoes [Escape]. Any other apostrophe stays.
func Unescape(text string) string {
	if strings.HasPrefix(text, "'") && isFormula(strings.TrimLeft(text, "'")) {
		return text[1:]
	}
	return text
}

// isFormula looks past invisible characters, which spreadsheets may strip, and includes the
// full-width signs that East Asian versions accept.
func isFormula(text string) bool {
	for _, r := range text {
		if strings.ContainsRune("=+-@\t\r\n＝＋－＠", r) {
			return true
		}
		if !unicode.IsSpace(r) && unicode.IsGraphic(r) {
			return false
		}
	}
	return false
}
