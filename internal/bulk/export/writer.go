package export

import (
	"bufio"
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"strings"
	"time"
	"unicode"

	"github.com/usher-audiences/usher/internal/source/formula"
	"github.com/usher-audiences/usher/rules/membership"
)

// Format is the syntax of an export.
type Format string

// The formats.
const (
	CSV   Format = "csv"   // RFC 4180, with a header
	JSONL Format = "jsonl" // one object per line
)

// sinceLayout has a fixed width, so that the column sorts as text.
const sinceLayout = "2006-01-02T15:04:05.000Z"

type row struct {
	key    membership.UserKey
	since  time.Time
	traits map[string]any
}

// writer encodes rows.
type writer struct {
	out     *bufio.Writer
	request *Request
	rows    int
	found   []bool // by trait: some member has it
	line    []byte
	json    bytes.Buffer
	encoder *json.Encoder // into json
}

func newWriter(to io.Writer, r *Request) *writer {
	w := &writer{out: bufio.NewWriterSize(to, 64<<10), request: r, found: make([]bool, len(r.Traits))}
	w.encoder = json.NewEncoder(&w.json)
	w.encoder.SetEscapeHTML(false)
	if r.Format == CSV {
		header := []byte("key,since")
		for _, name := range r.Traits {
			if name == "key" || name == "since" {
				name = "traits." + name
			}
			header = appendText(append(header, ','), name)
		}
		_, _ = w.out.Write(append(header, '\n')) // Flush reports the error
	}
	return w
}

func (w *writer) write(r *row) error {
	encode := w.csvLine
	if w.request.Format == JSONL {
		encode = w.jsonLine
	}
	var err error
	if w.line, err = encode(w.line[:0], r); err != nil {
		return fmt.Errorf("encode the traits of %q: %w", r.key, err)
	}
	w.rows++
	_, err = w.out.Write(w.line)
	return err
}

// trait returns a row's value of the ith trait, or nil.
func (w *writer) trait(r *row, i int) any {
	v := lookup(r.traits, w.request.Traits[i])
	w.found[i] = w.found[i] || v != nil
	return v
}

// lookup follows a path whose dots may be part of a name or lead into an object.
func lookup(object map[string]any, path string) any {
	if v := object[path]; v != nil {
		return v
	}
	for dot := strings.LastIndexByte(path, '.'); dot >= 0; dot = strings.LastIndexByte(path[:dot], '.') {
		inner, _ := object[path[:dot]].(map[string]any)
		if inner == nil {
			continue
		}
		if v := lookup(inner, path[dot+1:]); v != nil {
			return v
		}
	}
	return nil
}

// marshal returns the JSON of v, which is valid until the next call.
func (w *writer) marshal(v any) ([]byte, error) {
	w.json.Reset()
	err := w.encoder.Encode(v)
	return bytes.TrimSuffix(w.json.Bytes(), []byte("\n")), err
}

func (w *writer) csvLine(line []byte, r *row) ([]byte, error) {
	line = r.since.UTC().AppendFormat(append(appendText(line, string(r.key)), ','), sinceLayout)
	for i := range w.request.Traits {
		line = append(line, ',')
		switch v := w.trait(r, i).(type) {
		case nil:
		case string:
			line = appendText(line, v)
		default: // JSON begins with no formula character, except the sign of a number
			data, err := w.marshal(v)
			if err != nil {
				return nil, err
			}
			line = appendCell(line, string(data))
		}
	}
	return append(line, '\n'), nil
}

func (w *writer) jsonLine(line []byte, r *row) ([]byte, error) {
	object := struct {
		Key    membership.UserKey `json:"key"`
		Since  string             `json:"since"`
		Traits map[string]any     `json:"traits,omitzero"`
	}{Key: r.key, Since: r.since.UTC().Format(sinceLayout)}
	if len(w.request.Traits) > 0 {
		object.Traits = make(map[string]any, len(w.request.Traits))
	}
	for i, name := range w.request.Traits {
		if v := w.trait(r, i); v != nil {
			object.Traits[name] = v
		}
	}
	data, err := w.marshal(object)
	return append(append(line, data...), '\n'), err
}

// appendText appends a text cell that a spreadsheet does not run as a formula.
func appendText(line []byte, text string) []byte { return appendCell(line, formula.Escape(text)) }

// appendCell also quotes the separators that spreadsheets use besides the comma, and leading
// space, which readers trim.
func appendCell(line []byte, text string) []byte {
	if !strings.ContainsAny(text, ",;\t\"\r\n") && strings.TrimLeftFunc(text, unicode.IsSpace) == text {
		return append(line, text...)
	}
	return append(append(append(line, '"'), strings.ReplaceAll(text, `"`, `""`)...), '"')
}

// markIncomplete ends the output with a line that no parser takes for a row: an unclosed
// quote in CSV, and an unclosed object in JSON Lines.
func (w *writer) markIncomplete(cause error) {
	_, _ = w.out.WriteString(incompleteLine(w.request.Format, cause)) // the caller reports cause
}

// incompleteStart opens a string that is never closed, so no row is mistaken for it.
func incompleteStart(format Format) string {
	if format == JSONL {
		return `{"error": "the export is incomplete: `
	}
	return `"ERROR: the export is incomplete: `
}

func incompleteLine(format Format, cause error) string {
	return incompleteStart(format) + strings.Join(strings.Fields(strings.ReplaceAll(cause.Error(), `"`, "'")), " ") + "\n"
}

// Copy passes on an export that another process writes. It fails as [Export.Write] does if that process failed
// or the stream breaks: the output then ends with a line that is not a row.
func Copy(to io.Writer, from io.Reader, format Format) error {
	in, out := bufio.NewReader(from), bufio.NewWriter(to)
	var last string
	for {
		line, err := in.ReadString('\n')
		if err == nil {
			last = line
			if _, err := out.WriteString(line); err != nil {
				return err
			}
			continue
		}
		switch cause, marked := strings.CutPrefix(last, incompleteStart(format)); {
		case marked && !strings.Contains(cause, `"`):
			err = errors.New(strings.TrimSpace(cause))
		case errors.Is(err, io.EOF) && line == "":
			return out.Flush()
		default:
			_, _ = out.WriteString(incompleteLine(format, err)) // Flush reports the error
		}
		return errors.Join(err, out.Flush())
	}
}

func (w *writer) summary() Summary {
	s := Summary{Rows: w.rows}
	for i, name := range w.request.Traits {
		if !w.found[i] && w.rows > 0 {
			s.Empty = append(s.Empty, name)
		}
	}
	return s
}
