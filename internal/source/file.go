package source

import (
	"bufio"
	"bytes"
	"compress/gzip"
	"context"
	"encoding/csv"
	"errors"
	"fmt"
	"io"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/go-json-experiment/json"
	"github.com/go-json-experiment/json/jsontext"
)

// rowMax bounds one row of a file, in bytes: a quote that nobody closes would
// else take the rest of the file into memory.
const rowMax = 1 << 20

// namesMax bounds the names that rows of JSON lines may have together.
const namesMax = 1000

var errLong = errors.New("a row is longer than 1 MB; in CSV, a quote may not be closed")

// opened gives a file to read, and wants it to be the same at the end.
func opened(t Table, read func(*os.File, os.FileInfo) error) error {
	file, err := os.Open(t.From)
	if err != nil {
		return err
	}
	defer func() { _ = file.Close() }() // it was only read
	before, err := file.Stat()
	if err != nil {
		return err
	}
	if err := read(file, before); err != nil {
		return err
	}
	after, err := file.Stat()
	if err == nil && (after.Size() != before.Size() || !after.ModTime().Equal(before.ModTime())) {
		return ErrChanged
	}
	return err
}

// unzipped reads through gzip if the name says so.
func unzipped(t Table, file io.Reader) (io.Reader, error) {
	if !strings.HasSuffix(strings.ToLower(t.From), ".gz") {
		return file, nil
	}
	return gzip.NewReader(bufio.NewReader(file))
}

// leash ends the reading of a row that is too long.
type leash struct {
	from io.Reader
	read int // since the row before
}

func (l *leash) Read(p []byte) (int, error) {
	if l.read > rowMax {
		return 0, errLong
	}
	n, err := l.from.Read(p)
	l.read += n
	return n, err
}

// readCSV reads a file whose first row names the columns. An empty field is null.
func readCSV(ctx context.Context, t Table, each func(Row) error) (names []string, err error) {
	err = opened(t, func(file *os.File, _ os.FileInfo) error {
		text, err := unzipped(t, file)
		if err != nil {
			return err
		}
		held := &leash{from: text}
		r, err := t.csvReader(held)
		if err != nil {
			return err
		}
		names, err = t.csvRows(ctx, r, held, each)
		return err
	})
	return names, err
}

// csvReader finds out what stands between the fields: where a comma is the decimal
// sign, spreadsheets save .csv with semicolons, and some begin with a line that says so.
func (t Table) csvReader(from io.Reader) (*csv.Reader, error) {
	text := bufio.NewReaderSize(from, 1<<16)
	start, err := text.Peek(1 << 16)
	if err != nil && !errors.Is(err, io.EOF) {
		return nil, err
	}
	first, _, ended := bytes.Cut(bytes.TrimPrefix(start, []byte("\ufeff")), []byte("\n"))
	if !ended && bytes.IndexByte(bytes.TrimRight(first, "\r"), '\r') >= 0 {
		return nil, errors.New("its lines end in a carriage return alone: save it as CSV with line feeds")
	}
	r := csv.NewReader(text)
	r.ReuseRecord = true
	said, declared := bytes.CutPrefix(bytes.TrimRight(first, "\r"), []byte("sep="))
	declared = declared && len(said) == 1
	switch {
	case t.extension() == ".tsv":
		r.Comma = '\t'
	case declared:
		r.Comma = rune(said[0])
	default:
		for _, other := range ";\t|" {
			if bytes.Count(first, []byte(string(other))) > bytes.Count(first, []byte(string(r.Comma))) {
				r.Comma = other
			}
		}
	}
	r.TrimLeadingSpace = r.Comma != '\t' // else empty fields would go, too
	if declared {
		if _, err = r.Read(); err != nil {
			return nil, err
		}
		r.FieldsPerRecord = 0 // as many as the next has
	}
	return r, nil
}

func (t Table) csvRows(ctx context.Context, r *csv.Reader, held *leash, each func(Row) error) ([]string, error) {
	header, err := r.Read()
	if err != nil {
		return nil, fmt.Errorf("cannot read the header row: %w", err)
	}
	header = slices.Clone(header)
	header[0] = strings.TrimPrefix(header[0], "\ufeff")
	for i := range header {
		header[i] = strings.TrimSpace(header[i])
	}
	var o object
	if o.layout, err = t.layout(header); err != nil {
		return nil, err
	}
	var record []string
	var scratch []byte
	value := func(to []byte, i int) []byte {
		if record[i] == "" {
			return appendNull(to)
		}
		scratch = append(scratch[:0], record[i]...)
		return appendText(to, scratch)
	}
	for ctx.Err() == nil {
		held.read = 0
		record, err = r.Read()
		var wrong *csv.ParseError
		row := Row{Bad: err}
		switch {
		case errors.Is(err, io.EOF):
			return o.names, nil
		case err != nil && !errors.As(err, &wrong):
			return nil, err
		case err != nil && errors.Is(err, csv.ErrQuote) && wrong.Line > wrong.StartLine:
			// The rows in between were read as part of one field.
			return nil, fmt.Errorf("line %d: a quote is not closed, which hides the rows up to line %d", wrong.StartLine, wrong.Line)
		case err == nil && slices.ContainsFunc(record, func(field string) bool { return holdsRows(field, r.Comma, len(record)) }):
			line, _ := r.FieldPos(0)
			row.Bad = fmt.Errorf("line %d: a quoted field contains whole rows; is its quote closed?", line)
		case err == nil:
			row = o.row([]byte(keyOf(&o.layout, record)), value)
		}
		if err := each(row); err != nil {
			return nil, err
		}
	}
	return nil, context.Cause(ctx)
}

// swallowedMin is how many lines of one field must look like rows for the field to be
// taken for an unclosed quote that a later quote happens to end.
const swallowedMin = 5

// holdsRows reports whether every line of a field after its first has the width of a row.
func holdsRows(field string, comma rune, width int) bool {
	if width < 2 || strings.Count(field, "\n") < swallowedMin {
		return false
	}
	lines := strings.Split(field, "\n")
	return !slices.ContainsFunc(lines[1:len(lines)-1], func(line string) bool { return strings.Count(line, string(comma)) != width-1 })
}

// readLines reads a file of which each line is a JSON object.
func readLines(ctx context.Context, t Table, each func(Row) error) (names []string, err error) {
	err = opened(t, func(file *os.File, _ os.FileInfo) error {
		text, err := unzipped(t, file)
		if err != nil {
			return err
		}
		o := objects{Table: t, names: make(map[string]bool)}
		lines := bufio.NewScanner(text)
		lines.Buffer(make([]byte, 1<<16), rowMax)
		number := 0
		for ; ctx.Err() == nil && lines.Scan(); number++ {
			if len(lines.Bytes()) == 0 {
				continue
			}
			row := o.row(lines.Bytes())
			if row.Bad != nil {
				row.Bad = fmt.Errorf("line %d: %w", number+1, row.Bad)
			}
			if err := each(row); err != nil {
				return err
			}
			if len(o.names) > namesMax {
				return fmt.Errorf("the rows have more than %d different field names: select some with --columns", namesMax)
			}
		}
		names = slices.Sorted(maps.Keys(o.names))
		if errors.Is(lines.Err(), bufio.ErrTooLong) {
			return fmt.Errorf("line %d: %w", number+1, errLong)
		}
		return errors.Join(lines.Err(), context.Cause(ctx))
	})
	return names, err
}

// objects turns JSON objects into rows, with their members sorted by name, so
// that another order is no change.
type objects struct {
	Table
	names  map[string]bool
	buffer []byte
}

func (o *objects) row(line []byte) Row {
	var members map[string]jsontext.Value
	if err := json.Unmarshal(line, &members); err != nil {
		return Row{Bad: fmt.Errorf("not a JSON object: %w", err)}
	}
	key := members[o.Key]
	switch {
	case o.Key == "":
		key = nil
	case len(key) == 0 || key.Kind() == 'n':
		return Row{Bad: ErrNoKey}
	case key.Kind() == '"':
		key, _ = jsontext.AppendUnquote(nil, key) // it was read as JSON a moment ago
	case key.Kind() != '0':
		return Row{Bad: fmt.Errorf("the key is neither text nor a number: %s", key)}
	}
	return o.assemble(key, members)
}

func (o *objects) assemble(key []byte, members map[string]jsontext.Value) Row {
	wanted := o.Columns
	if len(wanted) == 0 {
		for _, name := range slices.Sorted(maps.Keys(members)) {
			if name != o.Key {
				wanted = append(wanted, Column{name, name})
			}
		}
	}
	b := o.buffer[:0]
	b = append(b, '{')
	for i, c := range wanted {
		if i > 0 {
			b = append(b, ',')
		}
		b = append(appendText(b, []byte(c.As)), ':')
		if v := members[c.Name]; len(v) > 0 {
			o.names[c.As] = true
			b = appendJSON(b, v)
		} else {
			b = appendNull(b)
		}
	}
	b = append(b, '}')
	o.buffer = b
	return Row{Key: key, Object: o.buffer}
}

func fileReader(t Table) (reader, error) {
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
