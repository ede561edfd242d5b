package source

import (
	"encoding/hex"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/go-json-experiment/json/jsontext"

	"github.com/usher-audiences/usher/internal/source/naming"
)

// layout maps a table's columns to the key and the fields of a row.
type layout struct {
	key    int      // -1 if the table has no key
	labels [][]byte // `"name":`, nil for a column that is not wanted
	names  []string
}

func (t Table) layout(columns []string) (layout, error) {
	l := layout{key: naming.Index(columns, t.Key), labels: make([][]byte, len(columns))}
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
		i := naming.Index(columns, c.Name)
		if i < 0 {
			return l, missing(c.Name, columns)
		}
		if l.labels[i] != nil {
			return l, fmt.Errorf("column %q appears twice", c.Name)
		}
		l.labels[i] = append(appendText(nil, []byte(c.As)), ':')
		l.names = append(l.names, c.As)
	}
	for i, name := range columns {
		if (i == l.key || l.labels[i] != nil) && slices.Contains(columns[i+1:], name) {
			t.warn("twice "+name, "column %q appears twice, and only the first is read: rename one of them", name)
		}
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

// appendText appends a JSON string. Text that is not UTF-8 is written in hexadecimal, because such columns
// hold binary identifiers.
func appendText(to, text []byte) []byte {
	quoted, err := jsontext.AppendQuote(to, text)
	if err != nil {
		return append(hex.AppendEncode(append(to, '"'), text), '"')
	}
	return quoted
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
