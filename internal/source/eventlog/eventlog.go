// Package eventlog reads recorded events for replays and backtests: JSON Lines, event
// tables, folders of either, or standard input.
package eventlog

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"strings"
	"sync"
	"time"

	"github.com/usher-audiences/usher"
	"github.com/usher-audiences/usher/actors/dryrun"
	"github.com/usher-audiences/usher/internal/source"
	"github.com/usher-audiences/usher/internal/tracker/sdkevent"
	"github.com/usher-audiences/usher/rules"
	"github.com/usher-audiences/usher/rules/membership"
)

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

// LacksColumn reports whether the line is a row without a key, a name or a time. Many rows may have the same reason.
func (b *BadLine) LacksColumn() bool { return strings.Contains(b.Why, "; the row has ") }

// UnusableError says that lines of a log were rejected, and none was used.
type UnusableError struct{ Name string }

func (e *UnusableError) Error() string { return "no line of " + e.Name + " is valid" }

// Reader reads an event log. Use either [Reader.Next] or [Reader.Lines].
type Reader struct {
	Name         string
	Size         int64                   // bytes of the file, compressed or not; 0 if unknown
	Placeholders membership.Placeholders // ids that Next treats as missing

	table source.Table
	log   *source.Log
	order disorder
	warn  func(string)

	mu       sync.Mutex
	warnings []string
}

// Open opens a file, a folder, an S3 prefix, or standard input for "-". With sorted, it
// sorts the events by time first. Warnings are held back, so that they do not disturb a
// progress bar, and passed to warn by [Reader.FlushWarnings] and [Reader.Close].
func Open(ctx context.Context, t source.Table, format source.EventFormat, sorted bool, warn func(string)) (*Reader, error) {
	s := &Reader{Name: t.String(), table: t, warn: warn}
	t.Warn = func(message string) {
		s.mu.Lock()
		defer s.mu.Unlock()
		s.warnings = append(s.warnings, "warning: "+message)
	}
	log, err := source.OpenLog(ctx, t, format, source.LogOrder{Time: lineTime, Always: sorted})
	if err != nil {
		return nil, err
	}
	s.Size, s.log = log.Size, log
	return s, nil
}

// Close closes the log and flushes the warnings.
func (s *Reader) Close() {
	s.log.Close()
	s.FlushWarnings()
}

// Consumed returns how many bytes of the file have been read. It is safe for concurrent use.
func (s *Reader) Consumed() int64 { return s.log.Consumed.Load() }

// Lines returns the undecoded lines.
func (s *Reader) Lines() *source.Log { return s.log }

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
func (s *Reader) Place() string { return s.Describe(s.log.Place()) }

// Describe returns the file and line of a place.
func (s *Reader) Describe(at source.Place) string { return at.In(&s.table) }

// Rejected describes a line from [Reader.Lines] that could not be used.
func (s *Reader) Rejected(at source.Place, line string, reason error) *BadLine {
	why, isRow := strings.CutPrefix(line, source.BadRowPrefix)
	if !isRow {
		why = reason.Error()
	}
	return &BadLine{Place: s.Describe(at), Why: why}
}

// CheckUsed returns an *[UnusableError] if only bad lines were read.
func (s *Reader) CheckUsed(used, bad int) error {
	if used == 0 && bad > 0 {
		return &UnusableError{Name: s.Name}
	}
	return nil
}

func (s *Reader) bad(format string, args ...any) error {
	return &BadLine{s.Place(), fmt.Sprintf(format, args...)}
}

// Next returns the next event or trait update, io.EOF after the last, or a
// *[BadLine], after which reading can continue. It skips empty lines and ticks.
// A line that is only too large is returned with its error, if its withdrawals of consent may count.
func (s *Reader) Next() (Line, error) {
	for {
		line, err := s.log.Next()
		var long *membership.Rejection
		switch {
		case errors.Is(err, io.EOF):
			return Line{}, io.EOF
		case errors.As(err, &long):
			return Line{}, s.bad("longer than 1 MB")
		case err != nil:
			return Line{}, fmt.Errorf("%s: %w", s.Name, err)
		}
		if why, ok := bytes.CutPrefix(line, []byte(source.BadRowPrefix)); ok {
			return Line{}, s.bad("%s", why)
		}
		m, err := dryrun.ReadLine(bytes.Clone(line), s.Placeholders)
		switch {
		case err != nil:
			return Line{}, s.bad("%v", err)
		case m.Kind != rules.TickInput:
			return s.parse(m)
		}
	}
}

// parse decodes a line's message. If it has an ingestion time but no event time, the first serves as both.
func (s *Reader) parse(m dryrun.Message) (Line, error) {
	key, err := keyOf(m)
	oversized := rules.OversizedKey(m.Kind, m.Body)
	if oversized != "" {
		key = oversized
	} else if err != nil {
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
		bad := s.bad("%d bytes; the limit for an event is %d", len(e.Payload), usher.MessageMax)
		if rules.OversizedKey(e.Kind, e.Payload) != "" {
			return e, bad
		}
		return Line{}, bad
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
