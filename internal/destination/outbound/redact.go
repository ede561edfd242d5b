package outbound

import (
	"cmp"
	"encoding/base64"
	"encoding/json"
	"html"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"unicode"
)

// Redacted stands for a secret in text that is shown.
const Redacted = "[redacted]"

// redactor removes secrets from responses and network errors. It matches whole values and their long parts,
// never arbitrary substrings: those would let an editor guess a secret one character at a time, through a
// receiver that echoes the guess.
type redactor struct {
	forms []string // longest first
}

// partMin is the length from which a part of a secret is a secret too, such as
// the token in a URL or after "Bearer".
const partMin = 8

func newRedactor(values []string) redactor {
	var forms []string
	for _, value := range values {
		forms = appendForms(forms, value)
		for _, part := range strings.FieldsFunc(value, func(r rune) bool { return unicode.IsSpace(r) || strings.ContainsRune(`/?&=:@#",`, r) }) {
			if len(part) >= partMin && part != value {
				forms = appendForms(forms, part)
			}
		}
	}
	forms = slices.DeleteFunc(forms, func(form string) bool { return form == "" })
	slices.SortFunc(forms, func(a, b string) int { return cmp.Or(len(b)-len(a), strings.Compare(a, b)) })
	return redactor{slices.Compact(forms)}
}

// appendForms appends the usual encodings of value.
func appendForms(forms []string, value string) []string {
	unquote := func(quoted string) string { return quoted[1 : len(quoted)-1] }
	asJSON, _ := json.Marshal(value) // a string always encodes
	decoded, _ := url.QueryUnescape(value)
	forms = append(forms, value, decoded, strings.ToLower(value), strings.ToUpper(value),
		url.QueryEscape(value), url.PathEscape(value), html.EscapeString(value),
		base64.StdEncoding.EncodeToString([]byte(value)), unquote(strconv.Quote(value)), unquote(string(asJSON)), strings.ReplaceAll(value, "/", `\/`))
	// In base64 the form depends on the value's offset within a group of three.
	for skip := range min(3, len(value)) {
		rest := value[skip:]
		rest = rest[:len(rest)/3*3]
		if len(rest) >= partMin-2 {
			forms = append(forms, base64.StdEncoding.EncodeToString([]byte(rest)), base64.URLEncoding.EncodeToString([]byte(rest)))
		}
	}
	return forms
}

// text returns text without secrets. If text was cut short, its end may be the
// start of a secret, and is dropped.
func (r redactor) text(text string, cut bool) string {
	hidden := make([]bool, len(text))
	for _, form := range r.forms {
		for from := 0; ; from += len(form) {
			at := strings.Index(text[from:], form)
			if at < 0 {
				break
			}
			from += at
			for i := range len(form) {
				hidden[from+i] = true
			}
		}
	}
	if cut && len(r.forms) > 0 {
		text = text[:max(0, len(text)-len(r.forms[0]))]
	}
	var out strings.Builder
	for i := range len(text) {
		if !hidden[i] {
			out.WriteByte(text[i])
		} else if i == 0 || !hidden[i-1] {
			out.WriteString(Redacted)
		}
	}
	return out.String()
}

// printable returns at most limit bytes of text, on one line and without control
// characters.
func printable(text string, limit int) string {
	if len(text) > limit {
		text = text[:limit] + "..."
	}
	return strings.Join(strings.FieldsFunc(strings.ToValidUTF8(text, ""), func(r rune) bool { return r == ' ' || !unicode.IsPrint(r) }), " ")
}
