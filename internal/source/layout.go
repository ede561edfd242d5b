package source

import (
	"bytes"
	"fmt"
	"slices"
	"strings"

	"github.com/go-json-experiment/json/jsontext"

	"github.com/usher-audiences/usher/internal/source/jsonvalue"
	"github.com/usher-audiences/usher/internal/source/naming"
)

// Layout maps a table's columns to the key and the fields of a row, and builds rows in one piece of memory.
type Layout struct {
	Key    int      // the key's column, or -1 if the table has none
	Names  []string // of the fields
	labels [][]byte // `"name":`, nil for a column that is not wanted
	buffer []byte
	// ofModel is [Table.OfModel].
	ofModel bool
	table   *Table
	times   []timeColumn // by column
}

// timeColumn says how a wanted column's times are written.
type timeColumn struct {
	Column
	kind      string // the declared type, or ""
	zoneless  bool
	suggested bool
}

// NewLayout finds the key and the wanted columns among those that the source has.
func NewLayout(t Table, columns []string) (Layout, error) {
	l := Layout{Key: naming.Index(columns, t.Key), labels: make([][]byte, len(columns)), ofModel: t.OfModel}
	l.table, l.times = &t, make([]timeColumn, len(columns))
	if l.Key < 0 && t.Key != "" {
		return l, missing(t.Key, columns)
	}
	wanted := t.Columns
	if len(wanted) == 0 {
		for i, name := range columns {
			if i != l.Key && name != "" { // a row may end in a comma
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
		l.labels[i] = append(jsonvalue.AppendText(nil, []byte(c.As)), ':')
		l.times[i] = timeColumn{Column: c, kind: t.typeAmong(columns, columns[i])}
		l.Names = append(l.Names, c.As)
	}
	for i, name := range columns {
		if l.Reads(i) && slices.Contains(columns[i+1:], name) {
			t.warn("twice "+name, "column %q appears twice, and only the first is read: rename one of them", name)
		}
	}
	return l, nil
}

func missing(name string, columns []string) error {
	return fmt.Errorf("%w: %q; available columns: %s", ErrColumn, name, strings.Join(columns, ", "))
}

// Reads reports whether a column is the key or is wanted.
func (l *Layout) Reads(column int) bool { return column == l.Key || l.labels[column] != nil }

// SetZoneless says whether the source has no zone for a column's times, which the reader writes as UTC.
// It applies to the following rows.
func (l *Layout) SetZoneless(column int, zoneless bool) { l.times[column].zoneless = zoneless }

// utcSuffix ends the JSON of a time in UTC.
const utcSuffix = `Z"`

func endsInUTC(value []byte) bool { return bytes.HasSuffix(value, []byte(utcSuffix)) }

// localize takes an object that ends in such a time, and removes the zone if the column has a local type.
func (l *Layout) localize(object []byte, c *timeColumn) []byte {
	if IsLocalType(c.kind) {
		return append(object[:len(object)-len(utcSuffix)], '"')
	}
	if !c.suggested {
		c.suggested = true
		l.table.suggest(c.Column, localTypeFor(c.kind))
	}
	return object
}

// Row builds a row, calling value for each selected column.
func (l *Layout) Row(key []byte, value func(to []byte, column int) []byte) Row {
	if len(key) == 0 && l.Key >= 0 {
		return Row{Bad: ErrNoKey}
	}
	if l.ofModel && l.Key >= 0 && mayBeLongerNumber(key) && jsontext.Value(value(nil, l.Key)).Kind() == '0' {
		key = shortestNumber(key)
	}
	b := l.buffer[:0]
	b = append(b, '{')
	for i, label := range l.labels {
		if label == nil {
			continue
		}
		if len(b) > 1 {
			b = append(b, ',')
		}
		b = value(append(b, label...), i)
		if l.times[i].zoneless && endsInUTC(b) {
			b = l.localize(b, &l.times[i])
		}
	}
	b = append(b, '}')
	l.buffer = b
	return Row{Key: key, Object: l.buffer}
}

// KeyOf returns the key column of a row, or the zero value if the table has no key.
func KeyOf[T any](l *Layout, values []T) (key T) {
	if l.Key >= 0 {
		key = values[l.Key]
	}
	return key
}

// KeyOfValue returns the key that a JSON value stands for, or nil for null.
func KeyOfValue(value []byte, inexact bool) ([]byte, error) {
	switch kind := jsontext.Value(value).Kind(); {
	case value == nil || kind == 'n':
		return nil, nil
	case kind == '[' || kind == '{':
		return nil, fmt.Errorf("the key is neither text nor a number: %.60s", value)
	case inexact:
		return nil, fmt.Errorf("the key %s is a floating-point number too large to hold every digit", value)
	}
	return jsonvalue.Unquoted(value), nil
}
