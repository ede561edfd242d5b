package source

import (
	"bufio"
	"bytes"
	"cmp"
	"compress/gzip"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/usher-audiences/usher/internal/source/extsort"
)

// RowMax bounds one row of a file, in bytes, so that an unclosed quote cannot take the
// rest of the file into memory.
const RowMax = 1 << 20

// sampleSize is how much of a file is inspected to detect its format and header.
const sampleSize = 1 << 16

const zipMark = "PK\x03\x04"

// ErrLong is returned for a row beyond [RowMax].
var ErrLong = errors.New("a row is longer than 1 MB; in CSV, a quote may not be closed")

var errSheet = errors.New("only an .xlsx workbook has sheets")

var errIrregular = errors.New("not a regular file")

const (
	formatCSV     = "csv"
	formatTSV     = "tsv"
	formatLines   = "jsonl"
	formatJSON    = "json"
	formatParquet = "parquet"
	formatXLSX    = "xlsx"
)

func formats() []string {
	return []string{formatCSV, formatTSV, formatLines, formatJSON, formatParquet, formatXLSX}
}

func extensionOf(name string) string {
	return strings.TrimPrefix(filepath.Ext(strings.TrimSuffix(strings.ToLower(name), ".gz")), ".")
}

// isTableFile reports whether a file's name suggests a table. Unless it implies a format, the content decides.
func isTableFile(name string) bool {
	return formatOf(name) != "" || slices.Contains([]string{"txt", "tab", "psv", "xlsm"}, extensionOf(name))
}

// formatOf returns the format that a file's name implies, or "".
func formatOf(name string) string {
	extension := extensionOf(name)
	if extension == "ndjson" {
		return formatLines
	}
	if slices.Contains(formats(), extension) {
		return extension
	}
	return ""
}

// Schemaless reports whether the rows may name their own fields, as JSON objects do, so
// that a selected column can be absent without an error.
func (t Table) Schemaless() bool {
	format := cmp.Or(t.Format, formatOf(t.From))
	return !t.Database() && (format == "" || format == formatLines || format == formatJSON)
}

// fileReader returns the reader for a file, a folder, standard input or an S3 prefix.
func fileReader(t Table) (Reader, error) {
	if t.Format != "" && !slices.Contains(formats(), t.Format) {
		return nil, fmt.Errorf("unknown format %q: expected one of %s", t.Format, strings.Join(formats(), ", "))
	}
	if _, err := encodingOf(t.Encoding); err != nil {
		return nil, err
	}
	switch {
	case t.From == "-" && t.Stdin == nil:
		return nil, errors.New("standard input is not available here")
	case t.inS3():
		if _, err := linkedBucket(t); err != nil {
			return nil, err
		}
	case t.From == "" || !t.namesFiles():
		return nil, fmt.Errorf("%q: %w", t, ErrSource)
	}
	return readFiles, nil
}

// namesFiles reports whether a source is standard input, a file of a declared or known format, or a folder.
func (t Table) namesFiles() bool {
	return t.From == "-" || t.Format != "" || isTableFile(t.From) || t.isFolder() || strings.HasSuffix(t.From, "/")
}

// input is one open file.
type input struct {
	Table
	name      string
	bytes     io.Reader
	random    *io.SectionReader // nil for a stream
	constants []constant        // columns that the file's path supplies
	// unverified is set for a part of a folder that has no completion marker.
	unverified bool
	// at is the place of the next row. A reader sets its line, unless it is one more than the previous.
	at Place
	// unended is the [Row.Unended] of the next row.
	unended bool
}

// constant is a column with one value for a whole file.
type constant struct{ name, value string }

func readFiles(ctx context.Context, t Table, each func(Row) error) (names []string, err error) {
	var fixed []string // the columns of the first part that declares them
	err = t.eachFile(ctx, func(in *input) error {
		format, err := in.detect()
		if err != nil {
			return err
		}
		found, err := in.rows(ctx, format, each)
		if err != nil {
			return err
		}
		if sorted := slices.Sorted(slices.Values(found)); format != formatLines && format != formatJSON {
			if fixed != nil && !slices.Equal(fixed, sorted) {
				return fmt.Errorf("its columns (%s) differ from those of earlier parts (%s)", strings.Join(sorted, ", "), strings.Join(fixed, ", "))
			}
			fixed = sorted
		}
		for _, name := range found {
			if !slices.Contains(names, name) {
				names = append(names, name)
			}
		}
		return nil
	})
	return names, err
}

// eachFile opens the files of the source one after another.
func (t Table) eachFile(ctx context.Context, read func(*input) error) error {
	in := &input{Table: t, name: t.From, at: Place{line: 1}}
	switch {
	case t.From == "-":
		in.bytes = t.Stdin
		return read(in)
	case t.inS3():
		bucket, err := linkedBucket(t)
		if err != nil {
			return err
		}
		return readBucket(ctx, bucket, in, read)
	case t.isFolder():
		return readParts(ctx, folder{t}, in, read)
	default:
		return t.withFile(t.From, in, read)
	}
}

func (t Table) stat(path string) (fs.FileInfo, error) {
	if t.Root != nil {
		return t.Root.Stat(path)
	}
	return os.Stat(path)
}

func (t Table) openFile(path string) (*os.File, error) {
	if t.Root == nil {
		return os.Open(path)
	}
	// Opening a named pipe blocks until it has a writer, and cannot be canceled.
	if info, err := t.Root.Stat(path); err == nil && !info.Mode().IsRegular() && !info.IsDir() {
		return nil, errIrregular
	}
	return t.Root.Open(path)
}

func (t Table) isFolder() bool {
	info, err := t.stat(t.From)
	return err == nil && info.IsDir()
}

// withFile reads a local file and fails if it changed meanwhile.
func (t Table) withFile(path string, in *input, read func(*input) error) error {
	file, err := t.openFile(path)
	if err != nil {
		return err
	}
	defer func() { _ = file.Close() }() // it was only read
	before, err := file.Stat()
	if err != nil {
		return err
	}
	in.bytes = file
	if !before.Mode().IsRegular() { // a pipe
		return read(in)
	}
	in.random = io.NewSectionReader(file, 0, before.Size())
	if err := read(in); err != nil {
		return err
	}
	after, err := file.Stat()
	if err == nil && (after.Size() != before.Size() || !after.ModTime().Equal(before.ModTime())) {
		return ErrChanged
	}
	return err
}

// sample returns the first bytes of the input without consuming them.
func (in *input) sample() ([]byte, error) {
	buffered := bufio.NewReaderSize(in.bytes, sampleSize)
	in.bytes = buffered
	start, err := buffered.Peek(sampleSize)
	if errors.Is(err, io.EOF) {
		return start, nil
	}
	return start, err
}

// detect removes compression, decodes text to UTF-8 and returns the format.
func (in *input) detect() (string, error) {
	start, err := in.sample()
	if err == nil && bytes.HasPrefix(start, []byte("\x1f\x8b")) {
		in.random = nil
		if in.bytes, err = gzip.NewReader(in.bytes); err == nil {
			start, err = in.sample()
		}
	}
	if err != nil {
		return "", err
	}
	format := cmp.Or(in.Format, formatOf(in.name))
	switch {
	case format == formatParquet, format == "" && bytes.HasPrefix(start, []byte("PAR1")):
		return formatParquet, nil
	case bytes.HasPrefix(start, []byte("\xd0\xcf\x11\xe0")):
		return "", errors.New("this is an .xls file or an encrypted workbook: save it as .xlsx or CSV")
	case format == formatXLSX || bytes.HasPrefix(start, []byte(zipMark)):
		return formatXLSX, nil
	}
	if in.bytes, err = decoded(in.bytes, start, in.Encoding); err == nil {
		start, err = in.sample()
	}
	if err == nil && endsInReturn(start) {
		in.bytes = &lineFeeds{from: in.bytes}
		start, err = in.sample()
	}
	start = bytes.TrimSpace(start)
	switch {
	case err != nil:
		return format, err
	case format != "" && format != formatJSON && format != formatLines:
		return format, nil
	case isDocument(start) && format != formatLines:
		return formatJSON, nil
	case isDocument(start) && start[0] == '[' && !isLine(start): // an array, although JSON Lines was expected
		return formatJSON, nil
	case format != "" || len(start) == 0 || start[0] == '{':
		return formatLines, nil
	default:
		return formatCSV, nil
	}
}

func (in *input) rows(ctx context.Context, format string, deliver func(Row) error) ([]string, error) {
	each := func(row Row) error {
		if row.Place.line == 0 {
			row.Place = in.at
			in.at.line++
		}
		row.Unended = in.unended
		return deliver(row)
	}
	if in.Sheet != "" && format != formatXLSX {
		return nil, errSheet
	}
	switch format {
	case formatCSV, formatTSV:
		return in.readCSV(ctx, format == formatTSV, each)
	case formatLines:
		return in.readLines(ctx, each)
	case formatJSON:
		return in.readJSON(ctx, each)
	}
	if in.random == nil { // both remaining formats keep their index at the end
		file, err := extsort.NewTemporary("")
		if err != nil {
			return nil, err
		}
		defer file.Discard()
		size, err := io.Copy(file, in.bytes)
		if err != nil {
			return nil, err
		}
		in.random = io.NewSectionReader(file, 0, size)
	}
	if format == formatXLSX {
		return in.readXLSX(ctx, each)
	}
	if linked.parquet == nil {
		return nil, fmt.Errorf("%w for Parquet", errNoDriver)
	}
	return linked.parquet(ctx, File{Table: in.Table, Bytes: in.random, WithConstants: in.withConstants}, each)
}

func (t Table) inS3() bool { return strings.HasPrefix(t.From, "s3://") }

// s3Name returns an S3 URL without credentials and options.
func s3Name(from string) string {
	u, err := url.Parse(from)
	if err != nil || strings.Contains(u.Host, ":") || u.Fragment != "" { // a secret that is not percent-encoded
		return "s3://"
	}
	return "s3://" + u.Host + u.Path
}
