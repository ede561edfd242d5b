package source

import (
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"strings"
	"time"
)

// Table says where rows are, and which part of them is wanted.
type Table struct {
	// From is the URL of a database, the path of a file or a folder, an s3:// URL, or
	// "-" for standard input.
	From string
	// Name is the table's in the database, with its schema if need be, and Query
	// an SQL query in place of it. A file has neither.
	Name, Query string
	// Key is the column that says whose row it is. If it is empty, rows have no key.
	Key string
	// UserColumn stands in for Key in finding the header, a total row and rounded ids in an
	// event table. If both are empty, the latter two are found by the column user_id.
	UserColumn string
	// OfModel says that the keys are a model's ids, which events name. A key that is a number is then written as
	// rules write an event's number: 7 for 7.0.
	OfModel bool
	// Columns are those wanted. None means all but the key.
	Columns []Column
	// Types declares the types of columns, by their names in the source.
	Types map[string]string
	// Format and Encoding override the detection for files.
	Format, Encoding string
	// Sheet names the worksheet of a workbook. The default is the first visible one.
	Sheet string
	// Warn receives each warning about values that may be misread. It may be nil.
	Warn func(message string)
	// OnTexts, if set beside Warn, receives a sample of each column that has text, after the last row.
	OnTexts func(column string, texts []string)
	// OnSuggestion, if set, receives a type that a column may need, depending on the rules that read it. name is the
	// column's in the rows, and column its name in a declaration.
	OnSuggestion func(name, column, kind string)
	// Stdin is read when From is "-". If it is nil, that source is refused.
	Stdin io.Reader
	// Env looks up credentials that From does not contain. If it is nil, none are used.
	Env func(name string) (string, bool)
	// Root confines file access: if it is set, From is a path inside it.
	Root *os.Root
	// Accept allows gaps in the numbers of a folder's part files.
	Accept bool
	// OnParts receives the number of parts of a folder or S3 prefix, and whether a
	// _SUCCESS file or a manifest marks it as complete. It may be nil.
	OnParts func(count int, marked bool)
	// Cursor selects the rows that changed recently. It may be nil.
	Cursor *Cursor
	// IdleTimeout ends a read with [ErrIdle] if no row arrives for that long. Zero means no limit.
	IdleTimeout time.Duration
	// ReadOnly has the database refuse a query that writes.
	ReadOnly bool
	// Confined restricts a database client to the settings in From: it uses no environment
	// variable, no file that From does not name, and no default credentials.
	Confined bool
	// Dial, if set, makes every connection to PostgreSQL, MySQL, Snowflake or S3. It gets the
	// host's name, and no proxy is used.
	Dial func(ctx context.Context, network, address string) (net.Conn, error)

	events *EventColumns            // set for an event table
	unread func(column string) bool // reports that a column's values do not matter; may be nil
	warned map[string]bool          // the subjects of one read's warnings
}

// warn reports a message once for each subject.
func (t *Table) warn(subject, format string, args ...any) {
	t.warnAt(Place{}, subject, format, args...)
}

func (t *Table) warnAt(at Place, subject, format string, args ...any) {
	if t.Warn != nil && !t.warned[subject] {
		t.warned[subject] = true
		t.Warn(at.In(t) + ": " + fmt.Sprintf(format, args...))
	}
}

// suggest reports a type once for each column.
func (t *Table) suggest(c Column, kind string) {
	if subject := "type of " + c.As; t.OnSuggestion != nil && kind != "" && !t.warned[subject] {
		t.warned[subject] = true
		t.OnSuggestion(c.As, flagName(c.Name), kind)
	}
}

// Route makes an HTTP transport connect with Table.Dial.
func Route(t Table, transport *http.Transport) {
	if t.Dial != nil {
		transport.DialContext, transport.Proxy = t.Dial, nil
	}
}

// Column is one column of a table, and its name in the result.
type Column struct{ Name, As string }

// Row is one row. It may be kept only until the function that it was given to
// returns.
type Row struct {
	// Key is the text of the key column.
	Key []byte
	// Object is a JSON object of the selected columns. A null in the table is null in it.
	Object []byte
	// Bad says why the row cannot be used. The others go on.
	Bad error
	// Cursor is the value of the column that Table.Cursor names.
	Cursor Position
	// Place is where the row begins.
	Place Place
	// Unended is set for the last row of delimited text, if no line break follows it. Its last cell may be cut off.
	Unended bool

	fromJSON  bool // it may be a call instead of a table's row
	unescaped bool // its cells have lost an export's apostrophes
}

// Place is where a row is in its source.
type Place struct {
	part string // the file, in a folder
	line int    // of text; elsewhere, the number of the row
}

// In names the place for a message. The zero value is the whole table.
func (p Place) In(t *Table) string {
	switch {
	case p.line == 0:
		return t.String()
	case t.Database():
		return fmt.Sprintf("%s, row %d", t, p.line)
	case p.part != "":
		return fmt.Sprintf("%s/%s:%d", strings.TrimSuffix(t.String(), "/"), p.part, p.line)
	}
	return fmt.Sprintf("%s:%d", t, p.line)
}

// appendTo encodes the place, so that it stays with a row that is sorted. [cutPlace] decodes it.
func (p Place) appendTo(to []byte) []byte {
	return append(append(binary.AppendUvarint(to, uint64(p.line)), p.part...), 0)
}

func cutPlace(record []byte) (at Place, rest []byte) {
	line, size := binary.Uvarint(record)
	part, rest, _ := bytes.Cut(record[size:], []byte{0})
	return Place{string(part), int(line)}, rest
}

var (
	// ErrSource is returned when From names nothing that can be read.
	ErrSource = errors.New("expected a database URL, such as postgres://user@host/name or mysql://user@host/name, a folder, an s3:// URL, or a file that ends in .csv, .tsv, .txt, .jsonl, .ndjson, .json (.gz too), .parquet or .xlsx; --format names the format of another file")
	// ErrPrivate is the refusal of a Table.Dial that guards against private addresses.
	ErrPrivate = errors.New("the connection has a private address")
	// ErrColumn is returned when a table has no column of a wanted name.
	ErrColumn = errors.New("no such column")
	// ErrNoKey marks a row whose key is empty or null.
	ErrNoKey = errors.New("the key is empty")
	// ErrChanged is returned when a file was written to while it was read.
	ErrChanged = errors.New("the file changed while it was read: write a new file and rename it")
)

// Reader reads one kind of source; see [Table.Read].
type Reader func(context.Context, Table, func(Row) error) ([]string, error)

// Open returns the reader for a table. It checks the description without reading
// anything, and a reader holds no resources between calls.
func Open(t Table) (Reader, error) {
	if t.Root != nil && (t.Database() || t.inS3()) {
		return nil, errors.New("expected a path inside the directory")
	}
	find := fileReader
	if t.Database() {
		find = databaseReader
	}
	read, err := find(t)
	switch {
	case err != nil:
		return nil, err
	case t.Database() && (t.Name == "") == (t.Query == ""):
		return nil, errors.New("a database source needs either a table or a query")
	case !t.Database() && t.Name+t.Query != "":
		return nil, errors.New("a file source takes no table or query")
	case t.Database() && t.Sheet != "":
		return nil, errSheet
	}
	if err := errors.Join(t.checkTypes(), t.checkCursor()); err != nil {
		return nil, err
	}
	return withCursor(bound(withIdleTimeout(read))), nil
}

// ReadError is the error of a [Reader]. It tells a source's connection errors from those of NATS.
type ReadError struct {
	source string
	err    error
}

func (e *ReadError) Error() string { return fmt.Sprintf("%s: %v", e.source, e.err) }
func (e *ReadError) Unwrap() error { return e.err }

// Read calls each for every row and stops at the first error that it returns. It
// returns the column names that the objects use. If Read fails, the rows delivered
// so far are not the whole source.
func (t Table) Read(ctx context.Context, each func(Row) error) ([]string, error) {
	read, err := Open(t)
	if err != nil {
		return nil, err
	}
	t.warned = make(map[string]bool)
	names, err := read(ctx, t, each)
	if err != nil {
		return nil, &ReadError{t.String(), err}
	}
	return names, nil
}

// Validate checks, without reading, that the table can be opened and has a key.
func (t Table) Validate() error {
	if _, err := Open(t); err != nil {
		return err
	}
	if t.Key == "" {
		return errors.New("no key: name the column that holds the user id")
	}
	return nil
}

// String names the table in messages, without its password.
func (t Table) String() string {
	switch {
	case t.Name != "":
		return t.Name
	case t.Query != "":
		return "query " + strings.Join(strings.Fields(t.Query), " ")
	case t.From == "-":
		return "standard input"
	case t.inS3():
		return s3Name(t.From)
	default:
		return t.From
	}
}
