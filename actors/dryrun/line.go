package dryrun

import (
	"bufio"
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"strings"

	"github.com/usher-audiences/usher/internal/tracker/sdkevent"
	"github.com/usher-audiences/usher/rules"
	"github.com/usher-audiences/usher/rules/membership"
)

// ParseLine parses one line of a recorded log. A line with a field kind and no field type is an envelope,
// {"t": TIME, "kind": "event"|"traits"|"tick", "body": {...}}. Any other line is a bare Segment event, whose
// body is the line itself and whose time is [FromTimestamp].
//
// The error is a [*membership.Rejection] for a malformed envelope; [Run.Apply] validates the body. If t is
// valid, the message carries that time even with an error, so that the caller can advance time.
func ParseLine(line []byte) (Message, error) {
	bare := Message{Kind: rules.EventInput, At: FromTimestamp, Body: line}
	if isBare(string(line)) {
		return bare, nil
	}
	var e map[string]json.RawMessage
	_ = json.Unmarshal(line, &e) // a non-object leaves e empty, and the event decoder rejects it
	_, typed := e["type"]
	hasTimeAndBody := e["t"] != nil && e["body"] != nil
	mayBeEnvelope := e["kind"] != nil || hasTimeAndBody
	switch {
	case typed || !mayBeEnvelope:
		return bare, nil
	case e["kind"] == nil:
		return bare, rejection(membership.ReasonUnknownType, "the line has t and body but no kind: expected event, traits or tick")
	default:
		return envelope(e["t"], e["kind"], e["body"])
	}
}

// ReadLine is [ParseLine] followed by the gateway's normalization: it fills in the fields that SDKs put
// elsewhere, and treats placeholder ids as missing.
func ReadLine(line []byte, placeholders membership.Placeholders) (Message, error) {
	m, err := ParseLine(line)
	if err != nil || m.Kind == rules.TickInput {
		return m, err
	}
	if m.Kind == rules.EventInput {
		m.Body = sdkevent.NormalizeLine(m.Body)
	}
	if text := rules.IgnorePlaceholders(string(m.Body), placeholders); text != string(m.Body) {
		m.Body = []byte(text)
	}
	return m, nil
}

// isBare reports whether a line is certainly not an envelope. Most are not, and searching for two words is
// much cheaper than parsing a line twice.
func isBare(line string) bool {
	// Without the opening quote: a search stops at each occurrence of its first byte.
	return !strings.Contains(line, `kind"`) && !strings.Contains(line, `body"`)
}

// envelope builds a message from the fields of an envelope.
func envelope(t, kind, body json.RawMessage) (Message, error) {
	m := Message{Kind: rules.TickInput, At: FromTimestamp, Body: body}
	if t == nil {
		return m, rejection(membership.ReasonBadTimestamp, "the line has a kind but no t")
	}
	at, err := membership.ParseTime(cmp.Or(jsonString(t), string(t)))
	if err != nil {
		return m, rejection(membership.ReasonBadTimestamp, "t must be a time in the years 1970 to 9999, such as 2026-01-31T09:30:00Z: %s", t)
	}
	m.At = at
	switch strings.ToLower(jsonString(kind)) {
	case "event":
		m.Kind = rules.EventInput
	case "traits":
		m.Kind = rules.TraitsInput
	case "tick":
		return m, nil
	default:
		return m, rejection(membership.ReasonUnknownType, "unknown kind %s: expected event, traits or tick", kind)
	}
	if body == nil {
		m.Kind = rules.TickInput
		return m, rejection(membership.ReasonNotJSON, "a line of kind %s needs a body", kind)
	}
	return m, nil
}

func rejection(reason, format string, args ...any) error {
	return &membership.Rejection{Reason: reason, Detail: fmt.Sprintf(format, args...)}
}

// jsonString reads a JSON string; anything else gives "".
func jsonString(value json.RawMessage) (s string) {
	_ = json.Unmarshal(value, &s) // stays empty
	return s
}

// lineMax bounds a line, including its terminator. It far exceeds the message limit, so that an oversized
// message is reported as too large rather than truncated.
const lineMax = 1 << 20

// Lines reads the lines of a log.
type Lines struct {
	reader *bufio.Reader
	number int
}

// NewLines returns a reader of the lines in r.
func NewLines(r io.Reader) *Lines { return &Lines{reader: bufio.NewReaderSize(r, lineMax)} }

// Number returns the number of the line read last, counted from 1.
func (l *Lines) Number() int { return l.number }

// Next returns the next non-blank line without surrounding space, or io.EOF after the last. The line is valid
// until the next call. For a line that is too long, the error is a *[membership.Rejection] and reading can
// continue.
func (l *Lines) Next() ([]byte, error) {
	for {
		line, err := l.reader.ReadSlice('\n')
		if errors.Is(err, io.EOF) && len(line) == 0 {
			return nil, io.EOF
		}
		l.number++
		switch {
		case errors.Is(err, bufio.ErrBufferFull):
			return nil, l.skip()
		case err != nil && !errors.Is(err, io.EOF):
			return nil, fmt.Errorf("line %d: %w", l.number, err)
		}
		if l.number == 1 {
			line = bytes.TrimPrefix(line, []byte("\ufeff")) // the byte order mark that some programs write
		}
		line = bytes.TrimSpace(line)
		if len(line) > 0 {
			return line, nil
		}
	}
}

// skip discards the rest of a line that is too long, and returns its rejection.
func (l *Lines) skip() error {
	for {
		if _, err := l.reader.ReadSlice('\n'); !errors.Is(err, bufio.ErrBufferFull) {
			return rejection(membership.ReasonTooLarge, "longer than %d bytes", lineMax)
		}
	}
}

// AppendTransition appends a transition as one JSON object: key, audience, n,
// type, at and cause first, then the other fields of a published transition except its id.
func AppendTransition(dst []byte, p *membership.Published) []byte { return p.AppendJSONKeyFirst(dst) }
