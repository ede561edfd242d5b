// Package spelling says which texts a person takes for the same value or name. Evaluation never uses it.
package spelling

import (
	"strings"
	"unicode"

	"golang.org/x/text/unicode/norm"

	"github.com/usher-audiences/usher/internal/base/percent"
)

// Key returns the same text for all spellings of one value of the property or trait at path.
//
// It ignores outer spaces, Unicode composition, letter case, and the difference between a space, _ and - that join
// two words. A sign joins no words. An e-mail address and an id keep their separators, and see [KeepsCase].
// For a URL or its path, it ignores only percent-encoding, composition and a final slash.
func Key(path, text string) string {
	text = strings.TrimSpace(text)
	if IsURL(text) {
		return URLKey(text)
	}
	text = norm.NFC.String(text)
	if KeepsCase(path, text) {
		return text
	}
	runes := []rune(fold(text))
	if !keepsSeparators(path, text) {
		for i := range runes {
			if joins(runes, i) {
				runes[i] = ' '
			}
		}
	}
	return string(runes)
}

// NameKey is [Key] for the name of an event, page or screen. It also drops all separators between words, including
// dots and colons, because SDKs turn Order Completed into orderCompleted.
func NameKey(name string) string {
	name = strings.TrimSpace(name)
	if IsURL(name) {
		return URLKey(name)
	}
	return strings.ReplaceAll(NameWords(name), " ", "")
}

// NameWords returns a name, or its beginning, in lower case and with a space for each separator. It drops the
// separator between two words only in [NameKey], so that a prefix keeps the end of its word.
func NameWords(name string) string {
	runes := []rune(fold(norm.NFC.String(name)))
	for i, r := range runes {
		beforeDigit := i+1 < len(runes) && unicode.IsDigit(runes[i+1])
		sign := r == '-' && beforeDigit && !joins(runes, i)
		inNumber := beforeDigit && i > 0 && unicode.IsDigit(runes[i-1])
		switch {
		case sign, inNumber:
		case unicode.IsSpace(r), strings.ContainsRune("_-.:", r):
			runes[i] = ' '
		}
	}
	return string(runes)
}

// IsURL reports whether a text is a URL or its path.
func IsURL(text string) bool { return strings.HasPrefix(text, "/") || strings.Contains(text, "://") }

// URLKey is [Key] for a URL or its path.
func URLKey(text string) string {
	text = Decoded(text)
	if text == "/" {
		return text
	}
	return strings.TrimSuffix(text, "/")
}

// Decoded returns a URL, or a part of one, as an address bar shows it.
func Decoded(text string) string { return norm.NFC.String(percent.Decode(text)) }

// KeepsCase reports whether another case makes a text another value. That is so for a URL, and for a generated id:
// a text in mixed case at a path that [NamesID], or one like aB3xK9 anywhere.
func KeepsCase(path, text string) bool {
	if IsURL(text) {
		return true
	}
	if !strings.ContainsFunc(text, unicode.IsUpper) || !strings.ContainsFunc(text, unicode.IsLower) {
		return false
	}
	return NamesID(path) || looksGenerated(text)
}

// looksGenerated reports whether a text is one token with a digit, and with a capital inside a word. Names that end
// in their number, such as iPhone15, are not.
func looksGenerated(text string) bool {
	if strings.ContainsAny(text, " @") {
		return false
	}
	var innerCapital, innerDigit bool
	var previous rune
	for _, r := range text {
		innerCapital = innerCapital || (unicode.IsUpper(r) && inWord(previous))
		innerDigit = innerDigit || (unicode.IsLetter(r) && unicode.IsDigit(previous))
		previous = r
	}
	return innerCapital && innerDigit
}

// keepsSeparators reports whether another separator makes a text another value.
func keepsSeparators(path, text string) bool {
	return strings.Contains(text, "@") || NamesID(path) || KeepsCase(path, text)
}

// NamesID reports whether a path ends in a word for an id, as video_id and sessionToken do.
func NamesID(path string) bool {
	name := path[strings.LastIndexAny(path, "._- ")+1:]
	for _, word := range []string{"Id", "ID", "Ids", "IDs", "Token", "Hash"} {
		camel := strings.HasSuffix(name, word) && name != strings.ToUpper(name)
		if camel || strings.EqualFold(name, word) {
			return true
		}
	}
	return false
}

// joins reports whether the character at i is a space, _ or - between two words.
func joins(text []rune, i int) bool {
	separator := text[i] == ' ' || text[i] == '_' || text[i] == '-'
	return separator && i > 0 && i+1 < len(text) && inWord(text[i-1]) && inWord(text[i+1])
}

func inWord(r rune) bool { return unicode.IsLetter(r) || unicode.IsDigit(r) }

// Composed returns a text with each accent as a part of its letter.
func Composed(text string) string { return norm.NFC.String(text) }

// fold gives the same text for two that [strings.EqualFold] takes as equal.
func fold(text string) string {
	return strings.Map(func(r rune) rune { return unicode.ToLower(unicode.ToUpper(r)) }, text)
}
