// Package eventlog reads recorded events for replays and backtests: JSON Lines, event
// tables, folders of either, or standard input.
package eventlog

import (
	"bufio"
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"sync"
	"time"

	"github.com/usher-audiences/usher"
	"github.com/usher-audiences/usher/actors/dryrun"
	"github.com/usher-audiences/usher/internal/source"
	"github.com/usher-audiences/usher/internal/wire/sdkevent"
	"github.com/usher-audiences/usher/rules"
	"github.com/usher-audiences/usher/rules/membership"
)

// lineMax bounds one line of a recording. It is more than an event may have,
// so that a long one is named as too large and not cut.
const lineMax = 1 << 20

// Line is one event or trait update.
type Line struct {
	Kind      rules.InputKind
	Key       usher.UserKey
	Timestamp time.Time // zero if it has none
	Payload   []byte
}

// BadLine is the error for a line that is not a valid event or trait update.
type BadLine struct {
	Place string // file and line number
	Why   string
}

func (b *BadLine) Error() string { return b.Place + ": " + b.Why }

// Reader reads an event log. Use either [Reader.Next] or [Reader.Lines].
type Reader struct {
	Name         string
	Size         int64                   // bytes of the file, compressed or not; 0 if unknown
	Placeholders membership.Placeholders // ids that Next treats as missing

	number int // of the line read last
	lines  *bufio.Reader
	log    *source.Log
	order  disorder
	warn   func(string)

	mu       sync.Mutex
	warnings []string
}

// bufferSize is less than one read of dryrun.Lines, so that its reads bypass the buffer.
const bufferSize = 1 << 14

// Open opens a file, a folder, an S3 prefix, or standard input for "-". With sorted, it
// sorts the events by time first. Warnings are held back, so that they do not disturb a
// progress bar, and passed to warn by [Reader.FlushWarnings] and [Reader.Close].
func Open(ctx context.Context, t source.Table, format source.EventFormat, sorted bool, warn func(string)) (*Reader, error) {
	s := &Reader{warn: warn}
	t.Warn = func(message string) {
		s.mu.Lock()
		defer s.mu.Unlock()
		s.warnings = append(s.warnings, "warning: "+message)
	}
	log, err := source.OpenLog(ctx, t, format, source.LogOrder{Time: lineTime, Always: sorted})
	if err != nil {
		return nil, err
	}
	s.Name, s.Size, s.log, s.lines = t.String(), log.Size, log, bufio.NewReaderSize(log, bufferSize)
	return s, nil
}

// Close closes the log and flushes the warnings.
func (s *Reader) Close() {
	_ = s.log.Close() // it was only read
	s.FlushWarnings()
}

// Consumed returns how many bytes of the file have been read. It is safe for concurrent use.
func (s *Reader) Consumed() int64 { return s.log.Consumed.Load() }

// Lines returns the undecoded lines.
func (s *Reader) Lines() *dryrun.Lines { return dryrun.NewLines(s.lines) }

// ObserveTime records the time of an event from [Reader.Lines], for the warning about
// events that are out of order.
func (s *Reader) ObserveTime(at int64) { s.order.see(at) }

// FlushWarnings reports the warnings that have not been reported yet.
func (s *Reader) FlushWarnings() {
	s.mu.Lock()
	defer s.mu.Unlock()
	if text := s.order.warning(s.Name); text != "" {
		s.warnings = append(s.warnings, text)
	}
	for _, text := range s.warnings {
		s.warn(text)
	}
	s.warnings, s.order = nil, disorder{}
}

// Place returns the file and number of the line that Next read last.
func (s *Reader) Place() string { return fmt.Sprintf("%s:%d", s.Name, s.number) }

func (s *Reader) bad(format string, args ...any) error {
	return &BadLine{s.Place(), fmt.Sprintf(format, args...)}
}

// Next returns the next event or trait update, io.EOF after the last, or a
// *[BadLine], after which reading can continue. It skips empty lines and ticks.
func (s *Reader) Next() (Line, error) {
	for {
		line, err := s.line()
		if err != nil {
			return Line{}, err
		}
		if len(bytes.TrimSpace(line)) == 0 {
			continue
		}
		if why, ok := bytes.CutPrefix(line, []byte(source.BadRowPrefix)); ok {
			return Line{}, s.bad("%s", why)
		}
		m, err := dryrun.ReadLine(line, s.Placeholders)
		switch {
		case err != nil:
			return Line{}, s.bad("%v", err)
		case m.Kind != rules.TickInput:
			return s.parse(m)
		}
	}
}

// line returns one line, in memory of its own.
func (s *Reader) line() ([]byte, error) {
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
			return nil, fmt.Errorf("%s: %w", s.Place(), err)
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

// parse decodes a line's message. If it has an ingestion time but no event time, the first serves as both.
func (s *Reader) parse(m dryrun.Message) (Line, error) {
	key, err := keyOf(m)
	if err != nil {
		if syntax := json.Unmarshal(m.Body, new(json.RawMessage)); syntax != nil {
			return Line{}, s.bad("not a JSON event: %v", syntax)
		}
		return Line{}, s.bad("%v", err)
	}
	e := Line{Kind: m.Kind, Key: key, Payload: m.Body}
	switch text := sdkevent.Timestamp(m.Body); {
	case text != "":
		at, err := membership.ParseTime(text)
		if err != nil {
			return Line{}, s.bad("timestamp is %v", err)
		}
		e.Timestamp = time.UnixMilli(at)
		if m.At == dryrun.FromTimestamp {
			s.order.see(at)
		}
	case m.At != dryrun.FromTimestamp:
		e.Timestamp = time.UnixMilli(m.At)
		if e.Payload, err = WithTimestamp(m.Body, e.Timestamp); err != nil {
			return Line{}, s.bad("%v", err)
		}
	}
	if len(e.Payload) > usher.MessageMax {
		return Line{}, s.bad("%d bytes; the limit for an event is %d", len(e.Payload), usher.MessageMax)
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

// WithTimestamp returns the event or trait update with another timestamp.
func WithTimestamp(event []byte, at time.Time) ([]byte, error) {
	var fields map[string]json.RawMessage
	if err := json.Unmarshal(event, &fields); err != nil {
		return nil, err
	}
	fields["timestamp"] = json.RawMessage(`"` + membership.FormatTime(at.UnixMilli()) + `"`)
	return json.Marshal(fields)
}

// lineTime returns the time by which a line of a log is sorted.
func lineTime(line []byte) (int64, bool) {
	m, err := dryrun.ReadLine(line, membership.Placeholders{})
	if m.At != dryrun.FromTimestamp {
		return m.At, true
	}
	if err != nil {
		return 0, false
	}
	at, err := membership.ParseTime(sdkevent.Timestamp(m.Body))
	return at, err == nil
}

// disorderMin is how far an event must lag behind an earlier line to count as out of order.
const disorderMin = time.Minute

// disorder counts the events that are out of order. Lines with their own ingestion time
// are not passed to it: their lateness was recorded on purpose.
type disorder struct {
	latest       int64
	events, late int
}

func (d *disorder) see(at int64) {
	d.events++
	if at < d.latest-disorderMin.Milliseconds() {
		d.late++
	}
	d.latest = max(d.latest, at)
}

// warning returns a message if any event was out of order, and "" otherwise.
func (d *disorder) warning(name string) string {
	if d.late == 0 {
		return ""
	}
	return fmt.Sprintf("warning: %s: %d of %d events are over a minute older than an earlier line and count as late; if the file is not in arrival order, pass --sort",
		name, d.late, d.events)
}
