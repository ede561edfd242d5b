package table

import (
	"context"
	"errors"
	"fmt"
	"net/url"
	"path/filepath"
	"slices"
	"strings"
)

// Table says where rows are, and which part of them is wanted.
type Table struct {
	// From is the URL of a database (postgres redshift mysql mariadb), or the path
	// of a file whose name ends in .csv, .tsv, .jsonl, .ndjson or .parquet; all but
	// the last may be gzipped, with .gz after it.
	From string
	// Name is the table's in the database, with its schema if need be, and Query
	// an SQL query in place of it. A file has neither.
	Name, Query string
	// Key is the column that says whose row it is.
	Key string
	// Columns are those wanted. None means all but the key.
	Columns []Column
}

// Column is one column of a table, and what it is to be called.
type Column struct{ Name, As string }

// Row is one row. It may be kept only until the function that it was given to
// returns.
type Row struct {
	// Key is the text of the key column.
	Key []byte
	// Object is a JSON object of the wanted columns; what is null in the table is
	// null in it.
	Object []byte
	// Bad says why the row cannot be used. The others go on.
	Bad error
}

var (
	// ErrSource is returned when From names nothing that can be read.
	ErrSource = errors.New("expected a database URL, such as postgres://user@host/name or mysql://user@host/name, or a file that ends in .csv, .tsv, .jsonl, .ndjson (.gz too) or .parquet")
	// ErrColumn is returned when a table has no column of a wanted name.
	ErrColumn = errors.New("no such column")
	// ErrNoKey marks a row whose key is empty or null.
	ErrNoKey = errors.New("the key is empty")
	// ErrChanged is returned when a file was written to while it was read.
	ErrChanged = errors.New("the file changed while it was read: write a new file and rename it")
)

// Database reports whether the rows are in a database.
func (t Table) Database() bool { return strings.Contains(t.From, "://") }

// String names the table for a person, without its password.
func (t Table) String() string {
	switch {
	case t.Name != "":
		return t.Name
	case t.Query != "":
		return "query " + strings.Join(strings.Fields(t.Query), " ")
	default:
		return t.From
	}
}

// Read gives every row to each, which can end it by an error, and returns the
// names that the columns have in the objects, as far as the table itself names
// them: rows of JSON lines name their own.
func (t Table) Read(ctx context.Context, each func(Row) error) ([]string, error) {
	read, err := t.reader()
	if err != nil {
		return nil, err
	}
	names, err := read(ctx, t, each)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", t, err)
	}
	return names, nil
}

// Validate returns what can be seen to be wrong without reading.
func (t Table) Validate() error {
	_, err := t.reader()
	switch {
	case err != nil:
		return err
	case t.Key == "":
		return errors.New("no key: name the column that holds the user id")
	case t.Database() && (t.Name == "") == (t.Query == ""):
		return errors.New("a database source needs either a table or a query")
	case !t.Database() && t.Name+t.Query != "":
		return errors.New("a file source takes no table or query")
	}
	return nil
}

type reader func(context.Context, Table, func(Row) error) ([]string, error)

func (t Table) reader() (reader, error) {
	if t.Database() {
		u, err := url.Parse(t.From)
		if err != nil {
			return nil, fmt.Errorf("%w: %w", ErrSource, errors.Unwrap(err)) // the URL in it may hold a password
		}
		switch u.Scheme {
		case "postgres", "postgresql", "redshift":
			return readPostgres, nil
		case "mysql", "mariadb":
			return readMySQL, nil
		}
		return nil, fmt.Errorf("%s://: %w", u.Scheme, ErrSource)
	}
	switch t.extension() {
	case ".csv", ".tsv":
		return readCSV, nil
	case ".jsonl", ".ndjson":
		return readLines, nil
	case ".parquet":
		return readParquet, nil
	}
	return nil, fmt.Errorf("%q: %w", t.From, ErrSource)
}

// extension is that of a file's name, in small letters and without .gz.
func (t Table) extension() string {
	return filepath.Ext(strings.TrimSuffix(strings.ToLower(t.From), ".gz"))
}

// layout says what becomes of each column of a table.
type layout struct {
	key    int
	labels [][]byte // `"name":`, nil for a column that is not wanted
	names  []string
}

func (t Table) layout(columns []string) (layout, error) {
	l := layout{key: slices.Index(columns, t.Key), labels: make([][]byte, len(columns))}
	if l.key < 0 {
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
		i := slices.Index(columns, c.Name)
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

// row appends what value gives for each wanted column.
func (o *object) row(key []byte, value func(to []byte, column int) []byte) Row {
	if len(key) == 0 {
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
