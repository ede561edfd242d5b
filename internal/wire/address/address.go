// Package address gives e-mail addresses and phone numbers the form in which they are compared.
package address

import (
	"encoding/json"
	"errors"
	"regexp"
	"strconv"
	"strings"
	"unicode"

	"golang.org/x/net/idna"
	"golang.org/x/text/unicode/norm"
)

const (
	emailMax             = 320 // bytes
	digitsMin, digitsMax = 5, 20
)

// ErrInvalid is returned for text that is no address. It does not repeat the text, which may be personal data.
var ErrInvalid = errors.New("this is not an e-mail address or a phone number")

var withExtension = regexp.MustCompile(`^([^a-z#,;]+)[,; ]*(?:extension|ext|x|#)[.:= ]*(\d{1,10})$`)

// Normalize returns an e-mail address in lower case and NFC, with its domain in Unicode. It returns a phone number as
// its leading plus sign, its digits, and any extension after an x. It runs for live events, so it leaves country
// codes and trunk prefixes to [Spellings].
func Normalize(text string) (string, error) {
	text = unwrap(strings.ToLower(norm.NFC.String(strings.TrimFunc(text, isBlank))))
	at := strings.LastIndexByte(text, '@')
	if at < 0 {
		return phone(text)
	}
	// Stray punctuation is refused: a search with it would report that nobody has the address.
	if at == 0 || len(text) > emailMax || strings.ContainsFunc(text, isBlank) || strings.ContainsAny(text[:at], "<>,;:@") || !isDomain(text[at+1:]) {
		return "", ErrInvalid
	}
	if domain, err := idna.ToUnicode(text[at+1:]); err == nil && domain != text[at+1:] {
		text = text[:at+1] + domain
	}
	return text, nil
}

// CutExtension separates a normalized address from its extension, if it is a phone number with one.
func CutExtension(normal string) (base, extension string) {
	if strings.Contains(normal, "@") {
		return normal, ""
	}
	base, extension, _ = strings.Cut(normal, "x")
	return base, extension
}

// unwrap removes what surrounds an address that was copied from a mail header or a link.
func unwrap(text string) string {
	if strings.HasPrefix(text, "<") && strings.HasSuffix(text, ">") {
		text = text[1 : len(text)-1]
	}
	return strings.TrimPrefix(strings.TrimPrefix(text, "mailto:"), "tel:")
}

func isDomain(text string) bool {
	return text != "" && !strings.HasSuffix(text, ".") && !strings.ContainsFunc(text, func(r rune) bool {
		return !unicode.IsLetter(r) && !unicode.IsDigit(r) && !unicode.IsMark(r) && !strings.ContainsRune(".-_", r)
	})
}

// withoutZeroFraction undoes the export of a whole number as a float, whose zeros would make it another number.
func withoutZeroFraction(text string) string {
	if whole, fraction, _ := strings.Cut(text, "."); (fraction == "0" || fraction == "00") && strings.Trim(whole, "0123456789") == "" {
		return whole
	}
	return text
}

// isBlank includes the invisible marks that come with copied text.
func isBlank(r rune) bool { return unicode.IsSpace(r) || unicode.Is(unicode.Cf, r) }

func phone(text string) (string, error) {
	extension := ""
	if strings.ContainsAny(text, "x#") {
		if parts := withExtension.FindStringSubmatch(text); parts != nil {
			text, extension = parts[1], "x"+parts[2]
		}
	}
	number, digits := make([]byte, 0, digitsMax+1), 0
	for _, r := range withoutZeroFraction(text) {
		switch {
		case '0' <= r && r <= '9':
			number, digits = append(number, byte(r)), digits+1
		case r == '+' && len(number) == 0:
			number = append(number, '+')
		case !isBlank(r) && !unicode.Is(unicode.Pd, r) && !strings.ContainsRune("()./", r):
			return "", ErrInvalid
		}
	}
	if digits < digitsMin || digits > digitsMax {
		return "", ErrInvalid
	}
	return string(number) + extension, nil
}

// Of returns the normalized address in a trait's value, or "" if it holds none. A whole number counts as a
// phone number, because tables often store one so.
func Of(value any) string {
	var text string
	switch v := value.(type) {
	case string:
		text = v
	case float64:
		return Of(json.Number(strconv.FormatFloat(v, 'f', -1, 64)))
	case json.Number:
		if !strings.ContainsAny(withoutZeroFraction(string(v)), "-.") {
			text = string(v)
		}
	}
	normal, _ := Normalize(text) // empty after an error
	return normal
}
