package source

import (
	"encoding/hex"
	"fmt"
	"regexp"
	"strconv"
	"strings"
	"time"

	"github.com/go-json-experiment/json/jsontext"
)

type snowflakeColumn struct {
	Name string `json:"name"`
	Type string `json:"type"`
}

// snowflakeColumns lowercases the names that Snowflake uppercased because they had no quotes.
func snowflakeColumns(described []snowflakeColumn) []resultColumn {
	columns := make([]resultColumn, len(described))
	taken := make(map[string]bool)
	for _, c := range described {
		taken[c.Name] = true
	}
	for i, c := range described {
		if lower := strings.ToLower(c.Name); snowflakeName(lower) == c.Name && !taken[lower] {
			c.Name = lower
		}
		kind := strings.ToLower(c.Type)
		columns[i] = resultColumn{name: c.Name, format: snowflakeFormat(kind), float: kind == "real"}
	}
	return columns
}

func snowflakeFormat(kind string) cellFormat {
	switch kind {
	case "fixed", "decfloat":
		return scalar(decimalCell)
	case "real":
		return scalar(floatCell)
	case "boolean":
		return scalar(booleanCell)
	case "binary":
		return scalar(func(to []byte, text string) ([]byte, error) {
			_, err := hex.DecodeString(text)
			return appendText(to, []byte(strings.ToLower(text))), err
		})
	case "date":
		return timeCell(time.DateOnly, func(text string) (time.Time, error) {
			days, err := strconv.ParseInt(text, 10, 32)
			return time.Unix(days*86400, 0), err
		})
	case "time":
		return timeCell(timeOfDay, snowflakeInstant)
	case "timestamp_ntz", "timestamp_ltz", "timestamp_tz":
		return timeCell(time.RFC3339Nano, snowflakeInstant)
	case "variant", "object", "array", "map", "vector":
		return scalar(variantCell)
	}
	return scalar(textCell)
}

// epochSeconds matches seconds since 1970 in UTC. The zone that may follow does not change
// the instant. The API reference also shows nanoseconds without a decimal point.
var epochSeconds = regexp.MustCompile(`^(-?)(?:(\d{1,12})(?:\.(\d{1,9}))?|(\d{4,12})(\d{9}))(?: \d+)?$`)

func snowflakeInstant(text string) (time.Time, error) {
	m := epochSeconds.FindStringSubmatch(text)
	if m == nil {
		return time.Time{}, fmt.Errorf("%q is not a number of seconds", text)
	}
	// The pattern has checked both numbers.
	seconds, _ := strconv.ParseInt(m[1]+m[2]+m[4], 10, 64)
	nanos, _ := strconv.ParseInt(m[1]+(m[3] + m[5] + "000000000")[:9], 10, 64)
	return time.Unix(seconds, nanos), nil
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
		return textCell(to, text)
	}
	return append(to, value...), nil
}
