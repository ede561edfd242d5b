package source

import (
	"bufio"
	"bytes"
	"context"
	"encoding/csv"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"unicode"
)

// csvColumnsMax bounds the header of delimited text. A spreadsheet has at most 16,384 columns.
const csvColumnsMax = 1 << 16

// csvScanner splits delimited text into records. Unlike encoding/csv, it takes a quote
// inside an unquoted field as text and still detects a quote that is never closed.
type csvScanner struct {
	text   *bufio.Reader
	comma  byte
	line   int // the number of lines read
	start  int // the first line of the current record
	size   int // bytes of the current record
	ended  bool
	long   []byte
	fields []string
	// usual is the number of fields that the first rows have, if it differs from the header's
	// only by delimiters at the end of each line.
	usual int
}

// readLine returns the next line without its ending.
func (s *csvScanner) readLine() (string, error) {
	line, err := s.text.ReadSlice('\n')
	if errors.Is(err, bufio.ErrBufferFull) {
		s.long = append(s.long[:0], line...)
		for errors.Is(err, bufio.ErrBufferFull) && len(s.long) <= RowMax {
			line, err = s.text.ReadSlice('\n')
			s.long = append(s.long, line...)
		}
		line = s.long
	}
	s.size += len(line)
	if s.size > RowMax {
		return "", fmt.Errorf("line %d: %w", s.start, ErrLong)
	}
	if err != nil && (len(line) == 0 || !errors.Is(err, io.EOF)) {
		return "", err
	}
	s.line++
	line, s.ended = bytes.CutSuffix(line, []byte("\n"))
	return string(bytes.TrimSuffix(line, []byte("\r"))), nil
}

// next returns the next record, valid until the following call. After a
// *csv.ParseError, reading can continue.
func (s *csvScanner) next() ([]string, error) {
	var rest string
	var err error
	for rest == "" {
		s.size, s.start = 0, s.line+1
		if rest, err = s.readLine(); err != nil {
			return nil, err
		}
	}
	s.fields = s.fields[:0]
	for more := true; more; {
		if s.comma != '\t' {
			rest = strings.TrimLeftFunc(rest, unicode.IsSpace)
		}
		field, after, found := strings.Cut(rest, string(rune(s.comma)))
		if strings.HasPrefix(rest, `"`) {
			quoted, tail, err := s.quoted(rest[1:])
			tail = strings.TrimLeft(tail, " ")
			switch {
			case err != nil:
				return nil, err
			case tail == "" || tail[0] == s.comma:
				field, found = quoted, tail != ""
				after = tail[min(1, len(tail)):]
			case s.line > s.start:
				return nil, s.unclosed()
			case s.comma != '\t': // TSV need not be quoted, so there the field is text as written
				return nil, &csv.ParseError{StartLine: s.start, Line: s.line, Column: s.size - len(tail) - 1, Err: csv.ErrQuote}
			}
		}
		s.fields = append(s.fields, field)
		rest = after
		more = found
	}
	return s.fields, nil
}

// quoted reads a field after its opening quote, and also returns the text after the closing one.
func (s *csvScanner) quoted(rest string) (field, tail string, err error) {
	var b strings.Builder
	for {
		text, after, found := strings.Cut(rest, `"`)
		if found && !strings.HasPrefix(after, `"`) {
			if b.Len() == 0 {
				return text, after, nil
			}
			return b.String() + text, after, nil
		}
		b.WriteString(text)
		if found {
			b.WriteByte('"')
			rest = after[1:]
			continue
		}
		b.WriteByte('\n')
		rest, err = s.readLine()
		switch {
		case errors.Is(err, io.EOF) && s.line == s.start:
			return "", "", &csv.ParseError{StartLine: s.start, Line: s.line, Column: s.size, Err: csv.ErrQuote}
		case errors.Is(err, io.EOF):
			return "", "", s.unclosed()
		case err != nil:
			return "", "", err
		}
	}
}

func (s *csvScanner) unclosed() error {
	return fmt.Errorf("line %d: a quote is not closed, which hides the rows up to line %d", s.start, s.line)
}

// delimiterOf returns the most frequent delimiter of a line, preferring those outside quotes.
func delimiterOf(line string) byte {
	var unquoted strings.Builder
	for i, part := range strings.Split(line, `"`) {
		if i%2 == 0 {
			unquoted.WriteString(part)
		}
	}
	comma := byte(',')
	for _, other := range []byte(";\t|") {
		if strings.Count(unquoted.String(), string(rune(other))) > strings.Count(unquoted.String(), string(rune(comma))) {
			comma = other
		}
	}
	return comma
}

// csvScanner returns a scanner at the header row, past a "sep=" line and title lines.
func (in *input) csvScanner(tabs bool) (*csvScanner, error) {
	start, err := in.sample()
	if err != nil {
		return nil, err
	}
	lines := strings.SplitN(string(start), "\n", titlesMax+1)
	var fixed byte
	skip := 0
	if said, ok := strings.CutPrefix(strings.TrimSpace(lines[0]), "sep="); ok && len(said) == 1 && len(lines) > 1 {
		fixed, skip = said[0], 1
	}
	if tabs {
		fixed = '\t'
	}
	var records [][]string
	var commas []byte
	for _, line := range lines[skip:min(len(lines), titlesMax)] {
		one := csvScanner{text: bufio.NewReader(strings.NewReader(line)), comma: fixed}
		if fixed == 0 {
			one.comma = delimiterOf(line)
		}
		record, _ := one.next() // a line that is no record is no header
		records, commas = append(records, record), append(commas, one.comma)
	}
	header := in.findHeader(records)
	for header < len(records)-1 && strings.TrimSpace(lines[skip+header]) == "" {
		header++
	}
	s := &csvScanner{text: bufio.NewReaderSize(in.bytes, sampleSize), comma: commas[header]}
	s.usual = usualWidth(strings.Join(lines[skip+header:], "\n"), s.comma)
	for range skip + header {
		if _, err := s.readLine(); err != nil {
			return nil, err
		}
	}
	return s, nil
}

// usualWidth returns the number of fields of most of the first rows, if they differ from the header
// only by empty fields at the end, or else 0. One such row proves nothing: it may have an unquoted
// delimiter in its text, which shifts its values.
func usualWidth(text string, comma byte) int {
	s := csvScanner{text: bufio.NewReader(strings.NewReader(text)), comma: comma}
	header, _ := s.next() // readCSV reports errors
	width, named := len(header), extent(header)
	rows, counts := 0, make(map[int]int)
	for range titlesMax {
		record, err := s.next()
		if err != nil {
			break
		}
		if len(record) > width && extent(record) > width {
			return 0
		}
		if !blank(record) {
			rows++
			counts[len(record)]++
		}
	}
	for n, count := range counts {
		if 2*count > rows && n >= named {
			return n
		}
	}
	return 0
}

// readCSV reads delimited text with a header row. An empty field is null.
func (in *input) readCSV(ctx context.Context, tabs bool, each func(Row) error) ([]string, error) {
	s, err := in.csvScanner(tabs)
	if err != nil {
		return nil, err
	}
	header, err := s.next()
	if errors.Is(err, io.EOF) {
		return nil, errors.New("the file is empty: expected a header row")
	}
	if err != nil {
		return nil, fmt.Errorf("cannot read the header row: %w", err)
	}
	if len(header) > csvColumnsMax {
		return nil, fmt.Errorf("the header row has %d columns: the limit is %d", len(header), csvColumnsMax)
	}
	g, err := in.newGrid(header, each)
	if err != nil {
		return nil, err
	}
	for ctx.Err() == nil {
		record, err := s.next()
		in.at.line, in.unended = s.start, !s.ended
		if len(record) != g.width && len(record) == s.usual && extent(record) <= g.width {
			record = append(record, make([]string, max(0, g.width-len(record)))...)[:g.width]
		}
		switch {
		case errors.Is(err, io.EOF) && in.unverified && !s.ended:
			return nil, errCut
		case errors.Is(err, io.EOF):
			return g.finish(), nil
		case err != nil && !errors.Is(err, csv.ErrQuote):
			return nil, err
		case err != nil && g.export: // a failed export ends with an unclosed quote
			return nil, fmt.Errorf("%w: line %d is not a row; export the audience again", ErrIncomplete, s.start)
		case err != nil:
			err = each(Row{Bad: err})
		case blank(record):
		case len(record) != g.width:
			err = each(Row{Bad: fmt.Errorf("%w: %d, and the header has %d", csv.ErrFieldCount, len(record), g.width)})
		case s.line > s.start && slices.ContainsFunc(record, func(field string) bool { return holdsRows(field, s.comma, g.width) }):
			err = each(Row{Bad: errors.New("a quoted field contains whole rows; is its quote closed?")})
		default:
			err = g.add(record, nil)
		}
		if err != nil {
			return nil, err
		}
	}
	return nil, context.Cause(ctx)
}

// swallowedMin is how many lines of one field must look like rows for the field to be
// taken for an unclosed quote that a later quote happens to end.
const swallowedMin = 5

// holdsRows reports whether every line of a field after its first has the width of a row.
func holdsRows(field string, comma byte, width int) bool {
	if width < 2 || strings.Count(field, "\n") < swallowedMin {
		return false
	}
	lines := strings.Split(field, "\n")
	return !slices.ContainsFunc(lines[1:len(lines)-1], func(line string) bool { return strings.Count(line, string(rune(comma))) != width-1 })
}
