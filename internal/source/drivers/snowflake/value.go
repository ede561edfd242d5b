package snowflake

import (
	"database/sql/driver"
	"encoding/hex"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/go-json-experiment/json/jsontext"

	"github.com/usher-audiences/usher/internal/source"
	"github.com/usher-audiences/usher/internal/source/jsonvalue"
)

// snowflakeColumns lowercases the names that Snowflake uppercased because they had no quotes.
// The cells of these columns come from appendSnowflake and need no further conversion.
func snowflakeColumns(names, kinds []string) []source.ResultColumn {
	unchanged := func(to []byte, cell jsontext.Value) ([]byte, error) { return append(to, cell...), nil }
	columns := make([]source.ResultColumn, len(names))
	for i, name := range names {
		if lower := strings.ToLower(name); snowflakeName(lower) == name && !slices.Contains(names, lower) {
			name = lower
		}
		columns[i] = source.ResultColumn{Name: name, Format: unchanged, Float: kinds[i] == "REAL"}
		columns[i].Zoneless = kinds[i] == "TIMESTAMP_NTZ"
	}
	return columns
}

// appendSnowflake appends the JSON form of a value from a column of the given type.
func appendSnowflake(to []byte, kind string, value driver.Value) ([]byte, error) {
	switch value := value.(type) {
	case nil:
		return jsonvalue.AppendNull(to), nil
	case bool:
		return strconv.AppendBool(to, value), nil
	case float64:
		return jsonvalue.AppendFloat(to, value), nil
	case []byte:
		return append(hex.AppendEncode(append(to, '"'), value), '"'), nil
	case time.Time:
		switch kind {
		case "DATE":
			return jsonvalue.AppendFormatted(to, value, time.DateOnly), nil
		case "TIME":
			return jsonvalue.AppendFormatted(to, value, jsonvalue.TimeOfDay), nil
		}
		return jsonvalue.AppendTime(to, value), nil
	case string:
		return appendSnowflakeText(to, kind, value)
	}
	return to, fmt.Errorf("cannot read a %s as %T", kind, value)
}

// appendSnowflakeText converts the values that the driver gives as text: exact numbers, semi-structured
// values and, if the account sends results as JSON, floating-point numbers and booleans.
func appendSnowflakeText(to []byte, kind, text string) ([]byte, error) {
	switch kind {
	case "FIXED":
		return source.DecimalCell(to, text)
	case "DECFLOAT":
		return source.DecimalCell(to, withoutExponent(text))
	case "REAL":
		return source.FloatCell(to, text)
	case "BOOLEAN":
		return source.BooleanCell(to, text)
	case "VARIANT", "OBJECT", "ARRAY", "MAP", "VECTOR":
		return variantCell(to, text)
	}
	return source.TextCell(to, text)
}

var smallExponent = regexp.MustCompile(`^-?\d+(\.\d+)?e-?[0-3]?\d$`)

// withoutExponent expands a number of ordinary size: the driver writes the key 42 as 4.2e1.
func withoutExponent(text string) string {
	if smallExponent.MatchString(text) {
		return source.DecimalOf(text)
	}
	return text
}

// beyondJSON matches a string, or a word that Snowflake adds to JSON. An SQL NULL in an
// array is "undefined".
var beyondJSON = regexp.MustCompile(`"(?:[^"\\]|\\.)*"|undefined|NaN|-?Infinity`)

// variantCell keeps a value that is no JSON, such as XML, as text.
func variantCell(to []byte, text string) ([]byte, error) {
	if value := jsontext.Value(text); value.Compact() == nil {
		return append(to, value...), nil
	}
	value := jsontext.Value(beyondJSON.ReplaceAllStringFunc(text, func(word string) string {
		if word[0] == '"' {
			return word
		}
		return "null"
	}))
	if value.Compact() != nil {
		return source.TextCell(to, text)
	}
	return append(to, value...), nil
}
