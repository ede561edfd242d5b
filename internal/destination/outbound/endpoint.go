package outbound

import (
	"crypto/rand"
	"errors"
	"fmt"
	"maps"
	"net/url"
	"regexp"
	"slices"
	"strings"

	"github.com/usher-audiences/usher/internal/destination/preset"
)

// placeholderPattern matches {name}, and ${NAME} so that it can be told apart.
var placeholderPattern = regexp.MustCompile(`\$?\{\w+\}`)

// Placeholders returns the names of the {name} placeholders in a URL.
func Placeholders(template string) []string {
	var names []string
	for _, match := range placeholderPattern.FindAllString(template, -1) {
		if match[0] != '$' {
			names = append(names, match[1:len(match)-1])
		}
	}
	return names
}

// endpoint is a URL in its final encoding, with a marker for each parameter.
// Filling in an encoded URL matters: package url re-encodes a path that has any
// unescaped character, and would turn a value's %2F into a slash.
type endpoint struct {
	url     *url.URL
	markers map[string]string // by parameter
}

func newEndpoint(template, defaultPath string, params []string, values secrets) (*endpoint, error) {
	e := &endpoint{markers: map[string]string{}}
	for _, name := range params {
		e.markers[name] = "x" + rand.Text() // not a hex digit, so that it cannot complete a % escape
	}
	marked := placeholderPattern.ReplaceAllStringFunc(template, func(match string) string {
		if marker, ok := e.markers[match[1:len(match)-1]]; ok {
			return marker
		}
		return match
	})
	var err error
	if e.url, err = parseURL(values.expand(marked)); err != nil {
		return nil, &preset.FieldError{Path: []string{"url"}, Err: err}
	}
	if defaultPath != "" && strings.Trim(e.url.Path, "/") == "" {
		e.url.Path, e.url.RawPath = defaultPath, ""
	}
	request := e.url.RequestURI()
	for _, name := range params {
		marker := e.markers[name]
		if n := strings.Count(request, marker); n == 0 || n != strings.Count(marked, marker) {
			return nil, preset.Invalid("url", "{%s} must appear in the path or query, and nowhere else", name)
		}
	}
	return e, nil
}

// escapeSecrets percent-encodes each secret that is a query parameter's value or
// part of the user and password. One elsewhere is left to be expanded as it is,
// since it may be a whole URL, path or query.
func escapeSecrets(template string, values secrets) string {
	// The path of a file may contain a URL's delimiters.
	masked := referencePattern.ReplaceAllStringFunc(template, func(reference string) string { return strings.Repeat("x", len(reference)) })
	var out strings.Builder
	done := 0
	for _, at := range referencePattern.FindAllStringIndex(template, -1) {
		before, value := masked[:at[0]], values.expand(template[at[0]:at[1]])
		switch {
		case inQueryValue.MatchString(before):
			value = url.QueryEscape(value)
		case inAuthority.MatchString(before) && beforeHost.MatchString(masked[at[1]:]):
			value = strings.ReplaceAll(escapeParam(value), "%3A", ":") // it may be USER:PASSWORD
		default:
			continue
		}
		out.WriteString(template[done:at[0]] + value)
		done = at[1]
	}
	return out.String() + template[done:]
}

// These match the text before or after a position in a URL.
var (
	inQueryValue = regexp.MustCompile(`\?.*=[^&]*$`)
	inAuthority  = regexp.MustCompile(`^\w+://[^/?#]*$`)
	beforeHost   = regexp.MustCompile(`^[^/?#]*@`)
)

// fill returns the URL with the values of its parameters.
func (e *endpoint) fill(values map[string]string) string {
	text := e.url.String()
	for name, marker := range e.markers {
		text = strings.ReplaceAll(text, marker, escapeParam(values[name]))
	}
	return text
}

// escapeParam encodes every byte but letters, digits and -._~, which suits both
// a path and a query.
func escapeParam(value string) string {
	return strings.ReplaceAll(url.QueryEscape(value), "+", "%20")
}

// paramMax bounds the bytes of a mapped value in a URL or header.
const paramMax = 2048

// checkParam refuses a value that would remove a path segment.
func checkParam(value string) error {
	if strings.Trim(value, ".") == "" {
		return errors.New("a value in the URL must not be empty or only dots")
	}
	return nil
}

// showURL returns the URL as configured, with its references and without the
// secrets that the operator's own file may hold literally.
func showURL(template, defaultPath string, values map[string]string) string {
	scheme, rest, ok := strings.Cut(template, "://")
	if ok {
		host, path, _ := strings.Cut(rest, "/")
		if at := strings.LastIndexByte(host, '@'); at >= 0 && !strings.Contains(host[:at], "${") {
			template = scheme + "://" + Redacted + rest[at:]
		}
		if path == "" && !strings.Contains(host, "?") {
			template = strings.TrimSuffix(template, "/") + defaultPath
		}
	}
	return placeholderPattern.ReplaceAllStringFunc(template, func(match string) string {
		if value, ok := values[match[1:len(match)-1]]; ok {
			return escapeParam(value)
		}
		return match
	})
}

// checkURL checks as much of a URL as is possible without its secrets.
func checkURL(template string, params map[string]any) error {
	if template == "" {
		return preset.Invalid("url", "is required")
	}
	standIn := referencePattern.ReplaceAllString(template, "1")
	if at := referencePattern.FindStringIndex(template); len(at) > 0 && !strings.Contains(template[:at[0]], "://") {
		if len(params) == 0 {
			return nil // the scheme and host are in the secret
		}
		standIn = "https://host/" + standIn
	}
	for _, name := range Placeholders(template) {
		if _, ok := params[name]; !ok && len(params) > 0 {
			return &preset.FieldError{Path: []string{"url"}, Err: fmt.Errorf("{%s} is not defined in params", name)}
		}
	}
	_, err := newEndpoint(standIn, "", slices.Sorted(maps.Keys(params)), nil)
	return err
}
