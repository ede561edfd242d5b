package source

import (
	"bufio"
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/go-json-experiment/json"
	"github.com/go-json-experiment/json/jsontext"

	"github.com/usher-audiences/usher/internal/source/jsonvalue"
	"github.com/usher-audiences/usher/internal/source/naming"
)

// namesMax bounds the distinct field names of all rows together.
const namesMax = 1000

// isLine reports whether the first line of a text is a whole JSON value and more follow.
func isLine(start []byte) bool {
	line, _, more := bytes.Cut(start, []byte("\n"))
	return more && jsontext.Value(line).IsValid()
}

// isDocument reports whether trimmed text starts an array of objects or an indented object.
func isDocument(start []byte) bool {
	line, _, _ := bytes.Cut(start, []byte("\n"))
	rest, isArray := bytes.CutPrefix(start, []byte("["))
	startsArrayOfObjects := isArray && bytes.IndexAny(bytes.TrimSpace(rest), "{]") == 0
	return startsArrayOfObjects || string(bytes.TrimSpace(line)) == "{"
}

// readLines reads a file with one JSON object on each line.
func (in *input) readLines(ctx context.Context, each func(Row) error) ([]string, error) {
	o := objects{in: in, names: make(map[string]bool), each: each}
	lines := bufio.NewScanner(in.bytes)
	lines.Buffer(make([]byte, sampleSize), RowMax)
	number, whole := 0, true
	for ; ctx.Err() == nil && lines.Scan(); number++ {
		line := bytes.TrimPrefix(bytes.TrimSpace(lines.Bytes()), []byte(byteOrderMark))
		if len(line) == 0 {
			continue
		}
		if !utf8.Valid(line) && jsontext.Value(line).IsValid(jsontext.AllowInvalidUTF8(true)) {
			line = []byte(in.legacyText(string(line)))
		}
		row := o.row(line)
		whole = row.Bad == nil || jsontext.Value(line).IsValid()
		if err := o.deliver(row, number+1); err != nil {
			return nil, err
		}
	}
	if errors.Is(lines.Err(), bufio.ErrTooLong) {
		return nil, fmt.Errorf("line %d: %w", number+1, ErrLong)
	}
	if in.unverified && !whole {
		return nil, errCut
	}
	return slices.Sorted(maps.Keys(o.names)), errors.Join(lines.Err(), context.Cause(ctx))
}

// limitedReader fails when one row takes too much input.
type limitedReader struct {
	from  io.Reader
	read  int // since the previous row
	lines int // line feeds in all that was read
}

func (l *limitedReader) Read(p []byte) (int, error) {
	if l.read > RowMax {
		return 0, ErrLong
	}
	n, err := l.from.Read(p[:min(len(p), sampleSize)])
	l.read += n
	l.lines += countLines(p[:n])
	return n, err
}

func countLines(text []byte) int { return bytes.Count(text, []byte("\n")) }

// readJSON streams an array of objects, or a sequence of indented objects.
func (in *input) readJSON(ctx context.Context, each func(Row) error) ([]string, error) {
	o := objects{in: in, names: make(map[string]bool), each: each}
	held := &limitedReader{from: in.bytes}
	d := jsontext.NewDecoder(held, jsontext.AllowDuplicateNames(true)) // o.row refuses such a row alone
	for ctx.Err() == nil {
		held.read = 0
		kind := d.PeekKind()
		opensOuterArray := kind == '[' && d.StackDepth() == 0
		if opensOuterArray || kind == ']' {
			if _, err := d.ReadToken(); err != nil {
				return nil, err
			}
			continue
		}
		value, err := d.ReadValue()
		if errors.Is(err, io.EOF) && d.StackDepth() == 0 {
			return slices.Sorted(maps.Keys(o.names)), nil
		}
		line := 1 + held.lines - countLines(d.UnreadBuffer()) - countLines(value)
		if err != nil {
			return nil, fmt.Errorf("from line %d: %w", line, err)
		}
		if err := o.deliver(o.row(value), line); err != nil {
			return nil, err
		}
	}
	return nil, context.Cause(ctx)
}

// objects turns JSON objects into rows. It sorts their members by name, so that
// another order is no change.
type objects struct {
	in      *input
	each    func(Row) error
	names   map[string]bool
	members members // of the current row
	buffer  []byte
}

func (o *objects) deliver(row Row, line int) error {
	o.in.at.line = line
	row.fromJSON = true
	if len(o.names) > namesMax {
		return fmt.Errorf("the rows have more than %d different field names: select some with --columns", namesMax)
	}
	return o.each(row)
}

// memberName returns the name under which an object has a column; see naming.Index.
func memberName(members map[string]jsontext.Value, column string) string {
	if _, ok := members[column]; ok {
		return column
	}
	names := slices.Collect(maps.Keys(members))
	if i := naming.Index(names, column); i >= 0 {
		return names[i]
	}
	return column
}

func (o *objects) row(line []byte) Row {
	clear(o.members)
	if err := json.Unmarshal(line, &o.members); err != nil {
		return Row{Bad: fmt.Errorf("not a JSON object: %w", err)}
	}
	if o.members == nil {
		return Row{Bad: ErrNoKey}
	}
	for _, c := range o.in.constants {
		if _, ok := o.members[c.name]; !ok && c.value != "" {
			o.members[c.name] = jsonvalue.AppendText(nil, []byte(c.value))
		}
	}
	if o.in.Key == "" {
		return o.assemble(nil, "")
	}
	name := memberName(o.members, o.in.Key)
	key := o.members[name]
	switch {
	case len(key) == 0 || key.Kind() == 'n':
		return Row{Bad: ErrNoKey}
	case key.Kind() == '"':
		key = jsonvalue.Unquoted(key)
	case key.Kind() != '0':
		return Row{Bad: fmt.Errorf("the key is neither text nor a number: %s", key)}
	case o.in.OfModel && mayBeLongerNumber(key):
		key = shortestNumber(key)
	}
	return o.assemble(key, name)
}

func (o *objects) assemble(key []byte, keyName string) Row {
	wanted := o.in.Columns
	if len(wanted) == 0 {
		wanted = make([]Column, 0, 32) // a constant size stays on the stack
		delete(o.members, keyName)
		for name := range o.members {
			wanted = append(wanted, Column{name, name})
		}
		slices.SortFunc(wanted, func(a, b Column) int { return strings.Compare(a.Name, b.Name) })
	}
	b := o.buffer[:0]
	b = append(b, '{')
	for i, c := range wanted {
		if i > 0 {
			b = append(b, ',')
		}
		b = append(jsonvalue.AppendText(b, []byte(c.As)), ':')
		v := o.members[memberName(o.members, c.Name)]
		switch v.Kind() {
		case 0:
			b = jsonvalue.AppendNull(b)
			continue
		case '{', '[':
			b = jsonvalue.AppendJSON(b, v)
		default:
			b = append(b, v...)
		}
		o.names[c.As] = true
	}
	b = append(b, '}')
	o.buffer = b
	return Row{Key: key, Object: o.buffer}
}
