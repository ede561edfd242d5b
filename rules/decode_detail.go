package rules

import (
	"strings"
	"unicode/utf8"
)

// describeNonObject says what a body is, given that it does not begin with an object or with white space.
func describeNonObject(body string) string {
	switch {
	case body == "":
		return "the body is empty: send a JSON object"
	case body[0] == '[':
		return "the body is an array: send each object as its own message"
	case body[0] == '"':
		return "the body is a string: encode the object as JSON only once"
	case strings.HasPrefix(body, "\xef\xbb\xbf"):
		return "the body begins with a byte order mark: send UTF-8 without one"
	case strings.HasPrefix(body, "\x1f\x8b"):
		return "the body is compressed with gzip: send it uncompressed"
	case body[0] < ' ' || !utf8.ValidString(body):
		return "the body is binary: send a JSON object in UTF-8, or a MessagePack map"
	default:
		return "the body does not begin with {: send a JSON object"
	}
}
