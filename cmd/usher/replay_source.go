package main

import (
	"bufio"
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/usher-audiences/usher"
	"github.com/usher-audiences/usher/actors/dryrun"
	readers "github.com/usher-audiences/usher/internal/source"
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
const recordingWanted = "pass a JSON Lines file, optionally gzipped, an event table, a folder of those, or - for standard input"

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
	read   *atomic.Int64
	close  func()
	order  disorder

	mu       sync.Mutex
	warnings []string

	placeholders membership.Placeholders // ids that next treats as missing
}

// sourceBuffer is less than dryrun.Lines asks for at a time, so that what it
// reads is not copied through the buffer.
const sourceBuffer = 1 << 14

// openSource opens an event log with the default options.
func openSource(con *console, name string) (*source, error) {
	return openLog(context.Background(), con, name, &logFlags{})
}

// openLog opens a file, a folder, an S3 prefix, or standard input for "-".
func openLog(ctx context.Context, con *console, name string, flags *logFlags) (*source, error) {
	s := &source{}
	t := readers.Table{From: name, Warn: func(message string) {
		s.mu.Lock()
		defer s.mu.Unlock()
		s.warnings = append(s.warnings, "warning: "+message)
	}}
	flags.applyTo(&t, con)
	log, err := readers.OpenLog(ctx, t, readers.LogOrder{Time: lineTime, Always: flags.sort})
	if err != nil {
		return nil, &problem{err, recordingWanted}
	}
	s.name, s.size, s.read, s.lines = t.String(), log.Size, &log.Consumed, bufio.NewReaderSize(log, sourceBuffer)
	s.close = func() {
		_ = log.Close() // it was only read
		s.warn(con)
	}
	return s, nil
}

// warn prints the warnings that have not been printed yet.
func (s *source) warn(con *console) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if text := s.order.warning(s.name); text != "" {
		s.warnings = append(s.warnings, text)
	}
	for _, text := range s.warnings {
		con.say("%s", text)
	}
	s.warnings, s.order = nil, disorder{}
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
		if why, ok := bytes.CutPrefix(line, []byte(readers.BadRowPrefix)); ok {
			return recordedLine{}, s.bad("%s", why)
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
		if m.At == dryrun.FromTimestamp {
			s.order.see(at)
		}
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
