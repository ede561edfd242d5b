package source

import (
	"regexp"
	"strings"
)

var languageName = regexp.MustCompile(`(?i)(^|[^a-z])lang($|[^a-z])|language|langue|locale|sprache|idioma`)

// isLanguage reports whether a [booleanWord] is a language code, in a column that is named like a language.
func isLanguage(column, text string) bool {
	return (strings.EqualFold(text, "ja") || strings.EqualFold(text, "no")) && languageName.MatchString(column)
}

// parseBoolean reads a boolean as programs write it, or as a [booleanWord].
func parseBoolean(text string) (truth, ok bool) {
	switch strings.ToLower(text) {
	case "true", "t", "on", "1":
		return true, true
	case "false", "f", "off", "0":
		return false, true
	}
	return booleanWord(text)
}

// booleanWord reads the words that people type, and those that spreadsheets save in their own language. Conditions
// take none of them for a boolean.
func booleanWord(text string) (truth, ok bool) {
	switch strings.ToLower(text) {
	case "yes", "y", "ja", "oui", "sí", "sì", "sim", "да",
		"wahr", "vrai", "verdadero", "verdadeiro", "vero", "waar", "sant", "sann", "sand", "tosi", "prawda", "pravda", "igaz", "doğru", "истина":
		return true, true
	case "no", "n", "nein", "nee", "nej", "nei", "non", "não", "нет",
		"falsch", "faux", "falso", "onwaar", "falskt", "usann", "falsk", "epätosi", "fałsz", "nepravda", "hamis", "yanliş", "yanlış", "ложь":
		return false, true
	}
	return false, false
}
