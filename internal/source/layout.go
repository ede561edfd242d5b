package source

import (
	"encoding/hex"
	"fmt"
	"slices"
	"strings"
	"time"
	"unicode"
	"unicode/utf8"

	"github.com/go-json-experiment/json/jsontext"
)

// layout maps a table's columns to the key and the fields of a row.
type layout struct {
	key    int      // -1 if the table has no key
	labels [][]byte // `"name":`, nil for a column that is not wanted
	names  []string
}

func (t Table) layout(columns []string) (layout, error) {
	l := layout{key: indexOf(columns, t.Key), labels: make([][]byte, len(columns))}
	if l.key < 0 && t.Key != "" {
		return l, missing(t.Key, columns)
	}
	wanted := t.Columns
	if len(wanted) == 0 {
		for i, name := range columns {
			if i != l.key && name != "" { // a row may end in a comma
				wanted = append(wanted, Column{name, name})
			}
		}
	}
	for _, c := range wanted {
		i := indexOf(columns, c.Name)
		if i < 0 {
			return l, missing(c.Name, columns)
		}
		if l.labels[i] != nil {
			return l, fmt.Errorf("column %q appears twice", c.Name)
		}
		l.labels[i] = append(appendText(nil, []byte(c.As)), ':')
		l.names = append(l.names, c.As)
	}
	return l, nil
}

func missing(name string, columns []string) error {
	return fmt.Errorf("%w: %q; available columns: %s", ErrColumn, name, strings.Join(columns, ", "))
}

// object puts rows together, in one piece of memory.
type object struct {
	layout
	buffer []byte
}

// row builds a row, calling value for each selected column.
func (o *object) row(key []byte, value func(to []byte, column int) []byte) Row {
	if len(key) == 0 && o.key >= 0 {
		return Row{Bad: ErrNoKey}
	}
	b := o.buffer[:0]
	b = append(b, '{')
	for i, label := range o.labels {
		if label == nil {
			continue
		}
		if len(b) > 1 {
			b = append(b, ',')
		}
		b = value(append(b, label...), i)
	}
	b = append(b, '}')
	o.buffer = b
	return Row{Key: key, Object: o.buffer}
}

// keyOf returns the key column of a row, or the zero value if the table has no key.
func keyOf[T any](l *layout, values []T) (key T) {
	if l.key >= 0 {
		key = values[l.key]
	}
	return key
}

// plainName returns a column's name in lower case and without separators, so that user_id,
// userId and "User ID" are the same.
func plainName(name string) string {
	return strings.Map(func(r rune) rune {
		if r == '_' || r == '-' || unicode.IsSpace(r) {
			return -1
		}
		return unicode.ToLower(r)
	}, name)
}

// indexOf finds a column by its exact name or, failing that, by the only name that differs
// from it in case, or else in case and separators. It returns -1 if there is none.
func indexOf(columns []string, name string) int {
	if name == "" {
		return -1
	}
	if i := slices.Index(columns, name); i >= 0 {
		return i
	}
	alike := func(column string) bool { return strings.EqualFold(column, name) }
	if plain := plainName(name); plain != "" && !hasColumn(columns, name) {
		alike = func(column string) bool { return plainName(column) == plain }
	}
	i := slices.IndexFunc(columns, alike)
	if slices.ContainsFunc(columns[i+1:], alike) {
		return -1
	}
	return i
}

// hasColumn reports whether a column has the name, in any case.
func hasColumn(columns []string, name string) bool {
	return slices.ContainsFunc(columns, func(column string) bool { return strings.EqualFold(column, name) })
}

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
