package source

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/usher-audiences/usher/internal/source/jsonvalue"
)

// Cursor selects rows by a column that grows when a row changes.
type Cursor struct {
	Column string
	// From is the lowest value wanted, as [Position.String] writes it. Rows without a
	// value are always wanted. If it is empty, all rows are.
	From string
}

// Position is a value of a cursor column, rounded down. The zero value means none.
type Position struct {
	Kind  PositionKind
	Value int64 // a whole number, or Unix microseconds
}

// PositionKind is the type of a cursor column.
type PositionKind uint8

// The kinds of position.
const (
	NumberPosition PositionKind = iota + 1
	TimePosition
)

// cursorLabel names the cursor column in a row's object if it is not among the wanted columns.
const cursorLabel = "usher:cursor"

// ParsePosition reads a number, an ISO date, or an ISO time, which is in UTC unless it has an
// offset. It returns the zero value for any other text.
func ParsePosition(text string) Position {
	if len(text) >= len(time.DateOnly) && text[4] == '-' {
		text = strings.Replace(text, " ", "T", 1)
		for _, layout := range []string{time.RFC3339, "2006-01-02T15:04:05", "2006-01-02T15:04:05Z07", "2006-01-02T15:04:05 UTC", time.DateOnly} {
			if at, err := time.Parse(layout, text); err == nil {
				return Position{TimePosition, at.UnixMicro()}
			}
		}
		return Position{}
	}
	if n, err := strconv.ParseInt(text, 10, 64); err == nil {
		return Position{NumberPosition, n}
	}
	if f, err := strconv.ParseFloat(text, 64); err == nil && math.Abs(f) < 1<<53 {
		return Position{NumberPosition, int64(math.Floor(f))}
	}
	return Position{}
}

// String returns a decimal number or an RFC 3339 time in UTC, and "" for the zero value.
func (p Position) String() string {
	switch p.Kind {
	case NumberPosition:
		return strconv.FormatInt(p.Value, 10)
	case TimePosition:
		return time.UnixMicro(p.Value).UTC().Format(time.RFC3339Nano)
	}
	return ""
}

// literal returns From in SQL. A time has no offset, so the session must be in UTC.
func (c *Cursor) literal() string {
	from := ParsePosition(c.From)
	if from.Kind == TimePosition {
		return time.UnixMicro(from.Value).UTC().Format("'2006-01-02 15:04:05.000000'")
	}
	return from.String()
}

func (t Table) checkCursor() error {
	switch c := t.Cursor; {
	case c == nil:
	case c.Column == "":
		return errors.New("the cursor names no column")
	case c.From != "" && ParsePosition(c.From).Kind == 0:
		return fmt.Errorf("the cursor value %q is neither a number nor a time", c.From)
	case t.Database() && t.typeOf(c.Column) != "":
		return fmt.Errorf("the database compares the cursor column %s, so it takes no declared type: convert it in a query", c.Column)
	}
	return nil
}

// withCursor sets Row.Cursor and drops the rows before Cursor.From. A database has dropped
// them already.
func withCursor(read Reader) Reader {
	return func(ctx context.Context, t Table, each func(Row) error) ([]string, error) {
		if t.Cursor == nil {
			return read(ctx, t, each)
		}
		f := cursorField{name: t.Cursor.Column}
		isKey := strings.EqualFold(f.name, t.Key)
		if i := slices.IndexFunc(t.Columns, func(c Column) bool { return strings.EqualFold(c.Name, f.name) }); i >= 0 {
			f.name = t.Columns[i].As
		} else if len(t.Columns) > 0 && !isKey {
			t.Columns, f.name = append(slices.Clip(t.Columns), Column{f.name, cursorLabel}), cursorLabel
		}
		from := ParsePosition(t.Cursor.From)
		names, err := read(ctx, t, func(row Row) error {
			switch {
			case row.Bad != nil:
			case isKey:
				row.Cursor = ParsePosition(string(row.Key))
			default:
				row.Object, row.Cursor = f.take(row.Object)
			}
			if from.Kind != 0 && row.Cursor.Kind == from.Kind && row.Cursor.Value < from.Value {
				return nil
			}
			return each(row)
		})
		return slices.DeleteFunc(names, func(name string) bool { return name == cursorLabel }), err
	}
}

// cursorField finds the cursor's value in the objects of rows.
type cursorField struct {
	name   string
	buffer []byte
}

// take returns the value, and the object without the field if that is cursorLabel.
func (f *cursorField) take(object []byte) (rest []byte, at Position) {
	f.buffer = append(f.buffer[:0], '{')
	for name, value := range Members(object) {
		switch {
		case bytes.EqualFold(name, []byte(f.name)):
			at = ParsePosition(string(bytes.Trim(value, `"`)))
			if f.name != cursorLabel {
				return object, at
			}
		case f.name == cursorLabel:
			f.buffer = append(append(append(jsonvalue.AppendText(f.buffer, name), ':'), value...), ',')
		}
	}
	if f.name != cursorLabel {
		return object, at
	}
	return append(bytes.TrimSuffix(f.buffer, []byte(",")), '}'), at
}
