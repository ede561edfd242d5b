package main

import (
	"bufio"
	"bytes"
	"compress/gzip"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"strings"
	"sync/atomic"
	"time"

	"github.com/usher-audiences/usher"
	"github.com/usher-audiences/usher/actors/dryrun"
	"github.com/usher-audiences/usher/rules"
	"github.com/usher-audiences/usher/rules/membership"
)

// lineMax bounds one line of a recording. It is more than an event may have,
// so that a long one is named as too large and not cut.
const lineMax = 1 << 20

// recordedLine is one line of a recording: an event or a trait update.
type recordedLine struct {
	kind      rules.InputKind
	key       usher.UserKey
	timestamp time.Time // zero if it has none
	payload   []byte
}

// recordingWanted is the remedy for what is no recording.
const recordingWanted = "pass a JSON Lines file, optionally gzipped, or - for standard input"

// badLine is a line that is no usable event or trait update.
type badLine struct {
	place string
	why   string
}

func (b *badLine) Error() string { return b.place + ": " + b.why }

// source reads a recording line by line.
type source struct {
	name   string
	number int // of the line read last
	lines  *bufio.Reader
	size   int64 // bytes of the file, compressed or not; 0 if unknown
	read   atomic.Int64
	close  func()

	placeholders membership.Placeholders // ids that next treats as missing
}

// sourceBuffer is less than dryrun.Lines asks for at a time, so that what it
// reads is not copied through the buffer.
const sourceBuffer = 1 << 14

// openSource opens a file, or standard input for "-". Gzip is told by its
// first bytes, whatever the name.
func openSource(con *console, name string) (*source, error) {
	s := &source{name: name, close: func() {}}
	input := con.in
	if name != "-" {
		file, err := os.Open(name)
		if err != nil {
			return nil, &problem{err, recordingWanted}
		}
		s.close = func() { _ = file.Close() } // it was only read
		if info, err := file.Stat(); err == nil {
			if info.IsDir() {
				s.close()
				return nil, &problem{fmt.Errorf("%s is a directory", name), recordingWanted}
			}
			s.size = info.Size()
		}
		input = file
	} else {
		s.name = "standard input"
	}
	buffered := bufio.NewReaderSize(&counted{input, &s.read}, sourceBuffer)
	if magic, err := buffered.Peek(2); err == nil && magic[0] == 0x1f && magic[1] == 0x8b {
		unzipped, err := gzip.NewReader(buffered)
		if err != nil {
			s.close()
			return nil, fmt.Errorf("%s: invalid gzip file: %w", s.name, err)
		}
		buffered = bufio.NewReaderSize(unzipped, sourceBuffer)
	}
	s.lines = buffered
	return s, nil
}

// counted counts what is read through it.
type counted struct {
	io.Reader
	n *atomic.Int64
}

func (c *counted) Read(p []byte) (int, error) {
	n, err := c.Reader.Read(p)
	c.n.Add(int64(n))
	return n, err
}

func (s *source) place() string { return fmt.Sprintf("%s:%d", s.name, s.number) }

func (s *source) bad(format string, args ...any) error {
	return &badLine{s.place(), fmt.Sprintf(format, args...)}
}

// next returns the next event or trait update, io.EOF after the last, or a
// *badLine after which reading can go on. Empty lines and ticks are passed over.
func (s *source) next() (recordedLine, error) {
	for {
		line, err := s.line()
		if err != nil {
			return recordedLine{}, err
		}
		if len(bytes.TrimSpace(line)) == 0 {
			continue
		}
		m, err := dryrun.ReadLine(line, s.placeholders)
		switch {
		case err != nil:
			return recordedLine{}, s.bad("%v", err)
		case m.Kind != rules.TickInput:
			return s.parse(m)
		}
	}
}

// line returns one line, in memory of its own.
func (s *source) line() ([]byte, error) {
	var line []byte
	s.number++
	for {
		part, err := s.lines.ReadSlice('\n')
		if len(line) <= lineMax {
			line = append(line, part...)
		}
		switch {
		case errors.Is(err, bufio.ErrBufferFull):
			continue
		case errors.Is(err, io.EOF) && len(line) == 0:
			return nil, io.EOF
		case err != nil && !errors.Is(err, io.EOF):
			return nil, fmt.Errorf("%s: %w", s.place(), err)
		case len(line) > lineMax:
			return nil, s.bad("longer than 1 MB")
		case s.number == 1:
			line = bytes.TrimPrefix(line, []byte("\ufeff")) // a byte order mark
			fallthrough
		default:
			return bytes.TrimRight(line, "\r\n"), nil
		}
	}
}

// parse reads what a line carries. One that says when it entered the log and not
// when it happened, happened then.
func (s *source) parse(m dryrun.Message) (recordedLine, error) {
	var head struct {
		Timestamp json.RawMessage `json:"timestamp"`
	}
	if err := json.Unmarshal(m.Body, &head); err != nil {
		return recordedLine{}, s.bad("not a JSON event: %v", err)
	}
	key, err := keyOf(m)
	if err != nil {
		return recordedLine{}, s.bad("%v", err)
	}
	e := recordedLine{kind: m.Kind, key: key, payload: m.Body}
	text := strings.Trim(string(head.Timestamp), `"`)
	switch {
	case text != "" && text != "null":
		at, err := membership.ParseTime(text)
		if err != nil {
			return recordedLine{}, s.bad("timestamp is %v", err)
		}
		e.timestamp = time.UnixMilli(at)
	case m.At != dryrun.FromTimestamp:
		e.timestamp = time.UnixMilli(m.At)
		if e.payload, err = withTimestamp(m.Body, e.timestamp); err != nil {
			return recordedLine{}, s.bad("%v", err)
		}
	}
	if len(e.payload) > usher.MessageMax {
		return recordedLine{}, s.bad("%d bytes; the limit for an event is %d", len(e.payload), usher.MessageMax)
	}
	return e, nil
}

func keyOf(m dryrun.Message) (usher.UserKey, error) {
	if m.Kind == rules.EventInput {
		return rules.KeyOf(m.Body, membership.JSON)
	}
	update, err := rules.DecodeTraits(m.Body, membership.JSON)
	if err != nil {
		return "", err
	}
	return update.Key, nil
}

// withTimestamp returns the event or trait update with another timestamp.
func withTimestamp(event []byte, at time.Time) ([]byte, error) {
	var fields map[string]json.RawMessage
	if err := json.Unmarshal(event, &fields); err != nil {
		return nil, err
	}
	fields["timestamp"] = json.RawMessage(`"` + membership.FormatTime(at.UnixMilli()) + `"`)
	return json.Marshal(fields)
}
