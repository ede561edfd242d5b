package source

import (
	"encoding/hex"
	"time"
	"unicode/utf8"

	"github.com/go-json-experiment/json/jsontext"
)

// appendText appends a JSON string. Text that is not UTF-8 is written in hexadecimal, because such columns
// hold binary identifiers.
func appendText(to, text []byte) []byte {
	if !utf8.Valid(text) {
		return append(hex.AppendEncode(append(to, '"'), text), '"')
	}
	to, _ = jsontext.AppendQuote(to, text) // fails only for invalid UTF-8
	return to
}

func appendNull(to []byte) []byte { return append(to, "null"...) }

// appendNumber appends a number as it is written, or null if it is not a JSON number, such as NaN.
func appendNumber(to, text []byte) []byte {
	if len(text) == 0 || text[0] != '-' && (text[0] < '0' || text[0] > '9') || !jsontext.Value(text).IsValid() {
		return appendNull(to)
	}
	return append(to, text...)
}

// appendJSON appends a JSON value without blanks, or the text if it is none.
func appendJSON(to, text []byte) []byte {
	v := jsontext.Value(append([]byte(nil), text...))
	if v.Compact() != nil {
		return appendText(to, text)
	}
	return append(to, v...)
}

// appendInstant appends an instant that is written in one of the layouts, in UTC
// if it says no offset. Another text, such as infinity, stays one.
func appendInstant(to, text []byte, layouts ...string) []byte {
	for _, layout := range layouts {
		if at, err := time.Parse(layout, string(text)); err == nil {
			return appendTime(to, at)
		}
	}
	return appendText(to, text)
}

func appendTime(to []byte, at time.Time) []byte {
	return append(at.UTC().AppendFormat(append(to, '"'), time.RFC3339Nano), '"')
}
