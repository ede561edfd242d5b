package source

import (
	"errors"
	"fmt"
	"io/fs"
	"math"
	"net/url"
	"os"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/go-json-experiment/json/jsontext"

	"github.com/usher-audiences/usher/internal/source/jsonvalue"
)

// ErrResponse marks a response that does not follow a warehouse's API reference.
var ErrResponse = errors.New("unexpected response")

// Getenv returns a variable from Table.Env, or "".
func Getenv(t Table, name string) (value string) {
	if t.Env != nil {
		value, _ = t.Env(name)
	}
	return value
}

// WarehouseOptions returns the options of a URL. An error does not quote them: a secret
// that is not percent-encoded can end up in any part.
func WarehouseOptions(u *url.URL, known ...string) (url.Values, error) {
	options, err := url.ParseQuery(u.RawQuery)
	valid := err == nil && u.Fragment == ""
	for name := range options {
		valid = valid && slices.Contains(known, name)
	}
	if !valid {
		return nil, fmt.Errorf("invalid %s option: expected %s, with percent-encoded values", u.Scheme, strings.Join(known, ", "))
	}
	return options, nil
}

// ParseEndpoint returns the base URL of an API, without a trailing slash.
func ParseEndpoint(endpoint string) (string, error) {
	u, err := url.Parse(endpoint)
	isHTTP := err == nil && (u.Scheme == "https" || u.Scheme == "http")
	if !isHTTP || u.Host == "" || u.User != nil || u.RawQuery != "" {
		return "", errors.New("invalid endpoint: expected https://HOST")
	}
	return strings.TrimSuffix(u.String(), "/"), nil
}

// ReadKeyFile leaves the path out of its error, in case the key itself was given as the path.
func ReadKeyFile(path string) ([]byte, error) {
	key, err := os.ReadFile(path)
	if failed, ok := errors.AsType[*fs.PathError](err); ok {
		return nil, fmt.Errorf("read the key file: %w", failed.Err)
	}
	return key, err
}

// WarehouseSQL is [SelectSQL] for a session whose time zone is not ours to set. since is the
// comparison with a time cursor, as a format for the column and a literal with an offset.
func WarehouseSQL(t Table, quote func(string) string, since string) string {
	if t.Cursor == nil || ParsePosition(t.Cursor.From).Kind != TimePosition {
		return SelectSQL(t, quote)
	}
	column, literal := quote(t.Cursor.Column), strings.TrimSuffix(t.Cursor.literal(), "'")+"+00:00'"
	t.Cursor = nil
	return SelectSQL(t, quote) + " WHERE (" + fmt.Sprintf(since, column, literal) + " OR " + column + " IS NULL)"
}

// cellFormat appends the JSON form of a cell that is not null.
type cellFormat func(to []byte, cell jsontext.Value) ([]byte, error)

func (f cellFormat) append(to []byte, cell jsontext.Value) ([]byte, error) {
	if len(cell) == 0 || cell.Kind() == 'n' {
		return jsonvalue.AppendNull(to), nil
	}
	return f(to, cell)
}

// scalar makes a cellFormat of a function that converts the text of a JSON string.
func scalar(convert func(to []byte, text string) ([]byte, error)) cellFormat {
	return func(to []byte, cell jsontext.Value) ([]byte, error) {
		if cell.Kind() != '"' {
			return to, errors.New("the value is not a JSON string")
		}
		return convert(to, string(jsonvalue.Unquoted(cell)))
	}
}

// TextCell appends a cell as a string.
func TextCell(to []byte, text string) ([]byte, error) {
	return jsonvalue.AppendText(to, []byte(text)), nil
}

// BooleanCell appends a cell that holds a boolean.
func BooleanCell(to []byte, text string) ([]byte, error) {
	value, err := strconv.ParseBool(text)
	return strconv.AppendBool(to, value), err
}

// FloatCell appends a cell that holds a floating-point number.
func FloatCell(to []byte, text string) ([]byte, error) {
	value, err := strconv.ParseFloat(text, 64)
	return jsonvalue.AppendFloat(to, value), err
}

var decimalText = regexp.MustCompile(`^-?(0|[1-9]\d*)(\.\d+)?([eE][-+]?\d+)?$`)

// DecimalCell keeps every digit, but no trailing zeros: the key 42.00 is the user 42.
func DecimalCell(to []byte, text string) ([]byte, error) {
	if !decimalText.MatchString(text) {
		return to, fmt.Errorf("%q is not a number", text)
	}
	if strings.Contains(text, ".") && !strings.ContainsAny(text, "eE") {
		text = strings.TrimSuffix(strings.TrimRight(text, "0"), ".")
	}
	return append(to, text...), nil
}

func jsonCell(to []byte, text string) ([]byte, error) {
	value := jsontext.Value(text)
	err := value.Compact()
	return append(to, value...), err
}

// timeCell returns the format of cells in which parse finds a time, written in a layout.
func timeCell(layout string, parse func(string) (time.Time, error)) cellFormat {
	return scalar(func(to []byte, text string) ([]byte, error) {
		at, err := parse(text)
		return jsonvalue.AppendFormatted(to, at.UTC(), layout), err
	})
}

// ResultColumn is a column of a query's result.
type ResultColumn struct {
	Name   string
	Format cellFormat
	Float  bool
	// Zoneless is for [Layout.SetZoneless].
	Zoneless bool
}

// ResultRows converts the rows of a query's result and counts them.
type ResultRows struct {
	Layout
	columns []ResultColumn
	each    func(Row) error
	Count   int64
	keyText []byte
}

// NewResultRows returns a converter that passes each row to each.
func NewResultRows(t Table, columns []ResultColumn, each func(Row) error) (*ResultRows, error) {
	if len(columns) == 0 {
		return nil, fmt.Errorf("%w: the result has no columns", ErrResponse)
	}
	names := make([]string, len(columns))
	for i, c := range columns {
		names[i] = c.Name
	}
	l, err := NewLayout(t, names)
	for i, c := range columns {
		l.SetZoneless(i, c.Zoneless)
	}
	return &ResultRows{Layout: l, columns: columns, each: each}, err
}

// Add delivers one row. A cell that does not fit its column's type ends the read.
func (r *ResultRows) Add(cells []jsontext.Value) (err error) {
	r.Count++
	if len(cells) != len(r.columns) {
		return fmt.Errorf("%w: row %d has %d values for %d columns", ErrResponse, r.Count, len(cells), len(r.columns))
	}
	value := func(to []byte, i int) []byte {
		longer, invalid := r.columns[i].Format.append(to, cells[i])
		if invalid != nil {
			err = fmt.Errorf("%w: row %d, column %s: %w", ErrResponse, r.Count, r.columns[i].Name, invalid)
			return jsonvalue.AppendNull(to)
		}
		return longer
	}
	var key []byte
	var row Row
	if r.Key >= 0 {
		r.keyText = value(r.keyText[:0], r.Key)
		key, row.Bad = KeyOfValue(r.keyText, r.columns[r.Key].inexact(r.keyText))
	}
	if row.Bad == nil {
		row = r.Row(key, value)
	}
	if err != nil {
		return err
	}
	return r.each(row)
}

// inexact reports whether a floating-point value is too large to tell whole numbers apart.
func (c ResultColumn) inexact(value []byte) bool {
	if !c.Float {
		return false
	}
	n, _ := strconv.ParseFloat(string(value), 64) // AppendFloat wrote it
	return math.Abs(n) >= 1<<53
}

// finish returns the column names if as many rows arrived as the warehouse announced.
func (r *ResultRows) finish(total int64) ([]string, error) {
	if r.Count != total {
		return nil, fmt.Errorf("%w: received %d of %d rows", ErrResponse, r.Count, total)
	}
	return r.Names, nil
}
