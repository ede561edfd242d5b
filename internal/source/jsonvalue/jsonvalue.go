// Package jsonvalue writes the values of a row as JSON, in the same way for every source.
package jsonvalue

import (
	"bytes"
	"encoding/hex"
	"slices"
	"strconv"
	"time"

	"github.com/go-json-experiment/json"
	"github.com/go-json-experiment/json/jsontext"
)

// AppendText appends a JSON string. Text that is not UTF-8 is written in hexadecimal, because such columns
// hold binary identifiers.
func AppendText(to, text []byte) []byte {
	quoted, err := jsontext.AppendQuote(to, text)
	if err != nil {
		return append(hex.AppendEncode(append(to, '"'), text), '"')
	}
	return quoted
}

// AppendNull appends null.
func AppendNull(to []byte) []byte { return append(to, "null"...) }

// AppendNumber appends a number as it is written, or null if it is not a JSON number, such as NaN.
func AppendNumber(to, text []byte) []byte {
	if len(text) == 0 {
		return AppendNull(to)
	}
	startsWithDigit := text[0] >= '0' && text[0] <= '9'
	startsLikeNumber := startsWithDigit || text[0] == '-'
	if !startsLikeNumber || !jsontext.Value(text).IsValid() {
		return AppendNull(to)
	}
	return append(to, text...)
}

// AppendJSON appends a JSON value without blanks, or the text if it is none.
func AppendJSON(to, text []byte) []byte {
	v := jsontext.Value(append([]byte(nil), text...))
	if v.Compact() != nil {
		return AppendText(to, text)
	}
	return append(to, v...)
}

// AppendInstant appends an instant that is written in one of the layouts, in UTC
// if it says no offset. Another text, such as infinity, stays one.
func AppendInstant(to, text []byte, layouts ...string) []byte {
	for _, layout := range layouts {
		if at, err := time.Parse(layout, string(text)); err == nil {
			return AppendTime(to, at)
		}
	}
	return AppendText(to, text)
}

// AppendTime appends an instant as RFC 3339 in UTC.
func AppendTime(to []byte, at time.Time) []byte {
	return append(at.UTC().AppendFormat(append(to, '"'), time.RFC3339Nano), '"')
}

// TimeOfDay is the layout of a time without a date.
const TimeOfDay = "15:04:05.999999999"

// AppendFormatted appends a time as a string in a layout.
func AppendFormatted(to []byte, at time.Time, layout string) []byte {
	return append(at.AppendFormat(append(to, '"'), layout), '"')
}

// AppendFloat appends a number, or null for NaN and the infinities.
func AppendFloat[T float32 | float64](to []byte, f T) []byte {
	if double, ok := any(f).(float64); ok && double >= 1e-6 && double < 1e21 { // JSON has no exponent there
		return strconv.AppendFloat(to, double, 'f', -1, 64)
	}
	text, err := json.Marshal(f)
	if err != nil { // NaN or an infinity
		return AppendNull(to)
	}
	return append(to, text...)
}

// AppendSorted appends any value, with each map's keys in order.
func AppendSorted(to []byte, value any) ([]byte, error) {
	text, err := json.Marshal(value, json.Deterministic(true))
	return append(to, text...), err
}

// Unquoted returns the text of a JSON string, and any other value as it is written. It may share their memory.
func Unquoted(value []byte) []byte {
	switch {
	case len(value) < len(`""`) || value[0] != '"':
		return value
	case bytes.IndexByte(value, '\\') < 0:
		return slices.Clip(value[1 : len(value)-1])
	}
	value, _ = jsontext.AppendUnquote(nil, value) // callers pass valid JSON
	return value
}
