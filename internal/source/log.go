package source

import (
	"bufio"
	"bytes"
	"cmp"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"sync/atomic"

	"github.com/usher-audiences/usher/internal/source/extsort"
	"github.com/usher-audiences/usher/internal/source/naming"
	"github.com/usher-audiences/usher/rules/membership"
)

// Log is recorded events as JSON Lines, read from a file source of any format.
type Log struct {
	// Size is the length of a single local file, and 0 for other sources.
	Size int64
	// Consumed counts the bytes read from the source.
	Consumed atomic.Int64

	// The channel has no buffer, so once a batch is received, the memory of the previous one is free.
	batches chan []logLine
	err     error // set before batches is closed
	current logLine
	unread  []logLine
	cancel  context.CancelFunc
}

// logLine is one line of a [Log].
type logLine struct {
	number int
	at     Place
	text   []byte
}

// LogOrder says how to sort a log.
type LogOrder struct {
	// Time returns the time of a line. A line without one stays behind the line before it.
	Time func(line []byte) (ms int64, ok bool)
	// Always sorts a single JSON Lines file, too. Tables and folders are sorted in any
	// case, since they have no order of their own.
	Always bool
}

// OpenLog starts to read a file, folder, S3 prefix or standard input as an event log.
// The caller must close the log.
func OpenLog(ctx context.Context, t Table, f EventFormat, order LogOrder) (*Log, error) {
	l := &Log{batches: make(chan []logLine)}
	if t.Database() {
		return nil, errors.New("an event log is a file, a folder, an s3:// prefix or standard input")
	}
	if err := t.checkTypes(); err != nil {
		return nil, err
	}
	if t.From != "-" && !t.inS3() {
		info, err := t.stat(t.From)
		if err != nil {
			return nil, err
		}
		if info.Mode().IsRegular() {
			l.Size = info.Size()
		} else if info.IsDir() {
			if entries, err := (folder{t}).list(ctx); err == nil && len(entries) == 0 {
				return nil, fmt.Errorf("%s is a directory without files", t)
			}
		}
	}
	ctx, l.cancel = context.WithCancel(ctx)
	go func() {
		l.err = cmp.Or(l.write(ctx, t, f, order), io.EOF)
		close(l.batches)
	}()
	return l, nil
}

// Next returns the next line that is not blank, or io.EOF. The line is valid until the next call. For one
// that is too long, the error is a *[membership.Rejection] and reading can continue.
func (l *Log) Next() ([]byte, error) {
	for len(l.unread) == 0 {
		batch, more := <-l.batches
		if !more {
			return nil, l.err
		}
		l.unread = batch
	}
	l.current, l.unread = l.unread[0], l.unread[1:]
	if len(l.current.text) >= RowMax {
		return nil, &membership.Rejection{Reason: membership.ReasonTooLarge, Detail: fmt.Sprintf("longer than %d bytes", RowMax)}
	}
	return bytes.TrimSpace(l.current.text), nil
}

// Number returns the position of the current line in the log, from 1. In an unsorted file, that is its line.
func (l *Log) Number() int { return l.current.number }

// Place returns where the source has the current line.
func (l *Log) Place() Place { return l.current.at }

// Close stops reading the source.
func (l *Log) Close() { l.cancel() }

// logWriter passes lines to the reader of a [Log], in two batches that take turns.
type logWriter struct {
	to         chan<- []logLine
	next, sent struct {
		lines []logLine
		text  []byte
	}
}

func (w *logWriter) add(ctx context.Context, number int, at Place, line []byte) error {
	b := &w.next
	b.text = append(b.text, line...)
	b.lines = append(b.lines, logLine{number, at, b.text[len(b.text)-len(line):]})
	if len(b.text) < sampleSize {
		return nil
	}
	return w.flush(ctx)
}

func (w *logWriter) flush(ctx context.Context) error {
	select {
	case w.to <- w.next.lines:
	case <-ctx.Done():
		return context.Cause(ctx)
	}
	w.next, w.sent = w.sent, w.next
	w.next.lines, w.next.text = w.next.lines[:0], w.next.text[:0]
	return nil
}

type countingReader struct {
	from io.Reader
	n    *atomic.Int64
}

func (c countingReader) Read(p []byte) (int, error) {
	n, err := c.from.Read(p)
	c.n.Add(int64(n))
	return n, err
}

func (l *Log) write(ctx context.Context, t Table, f EventFormat, order LogOrder) error {
	out := &logWriter{to: l.batches}
	sorted := &lineSorter{Sorter: extsort.New("", extsort.Memory), time: order.Time}
	defer sorted.Close()
	write := sorted.add
	events := newEventStream(t, f, func(at Place, line []byte, bad error) error {
		if bad != nil { // no decoder accepts this line, so it is counted as invalid
			line = fmt.Appendf(nil, "%s%v", BadRowPrefix, strings.ReplaceAll(bad.Error(), "\n", " "))
		}
		return write(at, line)
	})
	defer events.close()
	events.isLog = true
	idle := func() error { return nil }
	growable := false // JSON Lines may grow while it is read
	err := events.table.eachFile(ctx, func(in *input) error {
		in.bytes = countingReader{in.bytes, &l.Consumed}
		format, err := in.logFormat()
		if err != nil {
			return err
		}
		growable = format == formatLines
		if growable && !order.Always && in.name == t.From && f.Items == "" {
			write = func(at Place, line []byte) error { return out.add(ctx, at.line, at, line) }
			idle = func() error { return cmp.Or(events.advance(0), out.flush(ctx)) }
		}
		events.oneFile = in.name == t.From
		return in.readLog(ctx, format, events, idle)
	})
	if errors.Is(err, ErrChanged) && l.Size > 0 && growable {
		err = nil
	}
	if err == nil {
		err = events.finish()
	}
	if err == nil {
		number := 0
		err = sorted.Each(func(_, record []byte) error {
			number++
			at, line := cutPlace(record)
			return out.add(ctx, number, at, line)
		})
	}
	return cmp.Or(err, idle(), out.flush(ctx))
}

// readLog adds the rows of one file to events. It calls idle before it waits for JSON Lines.
func (in *input) readLog(ctx context.Context, format string, events *eventStream, idle func() error) error {
	read := bound(func(ctx context.Context, _ Table, each func(Row) error) ([]string, error) {
		if format != formatLines {
			return in.rows(ctx, format, each)
		}
		return nil, in.copyLines(ctx, each, idle)
	})
	_, err := read(ctx, in.Table, events.add)
	if err == nil && events.rows == 0 && format != formatLines && in.name == in.From {
		return errors.New("it has no events: expected JSON Lines, or a table with a row for each event")
	}
	return err
}

// logFormat is detect, except that unnamed text is JSON Lines unless it has the
// header of an event table. It waits for only the first bytes of standard input.
func (in *input) logFormat() (string, error) {
	if in.Format != "" {
		return in.detect()
	}
	if in.random == nil {
		stream := bufio.NewReaderSize(in.bytes, sampleSize)
		in.bytes = stream
		if start, _ := stream.Peek(2); string(start) == `{"` && formatOf(in.name) == "" { // later reads report the error
			return formatLines, nil
		}
	}
	format, err := in.detect()
	if err != nil || format != formatCSV || formatOf(in.name) != "" {
		return format, err
	}
	start, err := in.sample()
	header, _, _ := bytes.Cut(start, []byte("{")) // a table has its header before any JSON
	lines := strings.SplitN(strings.NewReplacer("_", "", " ", "", "-", "").Replace(strings.ToLower(string(header))), "\n", titlesMax+1)
	isHeader := func(line string) bool {
		return strings.ContainsAny(line, ",;|\t") && slices.ContainsFunc([]string{"timestamp", "userid", "anonymousid", naming.Plain(in.UserColumn)},
			func(column string) bool { return column != "" && strings.Contains(line, column) })
	}
	if !slices.ContainsFunc(lines[:min(len(lines), titlesMax)], isHeader) {
		format = formatLines
	}
	return format, err
}

// BadRowPrefix starts the line of a [Log] that stands for an unreadable row. The reason follows.
const BadRowPrefix = "unreadable row: "

// copyLines passes on each line that is not blank, and calls idle before it waits for input. A line over
// the limit is cut to a length that is still over it.
func (in *input) copyLines(ctx context.Context, each func(Row) error, idle func() error) error {
	lines := bufio.NewReaderSize(in.bytes, RowMax+16)
	for cut := false; ctx.Err() == nil; {
		if unread, _ := lines.Peek(lines.Buffered()); in.random == nil && bytes.IndexByte(unread, '\n') < 0 { // cannot fail
			if err := idle(); err != nil {
				return err
			}
		}
		line, err := lines.ReadSlice('\n')
		full := errors.Is(err, bufio.ErrBufferFull)
		if err != nil && !full && !errors.Is(err, io.EOF) {
			return err
		}
		line = bytes.TrimSuffix(bytes.TrimPrefix(line, []byte(byteOrderMark)), []byte("\n"))
		if !cut && len(bytes.TrimSpace(line)) > 0 {
			if err := each(Row{Object: line, Place: in.at, fromJSON: true}); err != nil {
				return err
			}
		}
		if !full {
			in.at.line++
		}
		cut = full
		if errors.Is(err, io.EOF) {
			return nil
		}
	}
	return context.Cause(ctx)
}

// lineSorter sorts lines by time, stably. A line without a time takes that of the line before it.
type lineSorter struct {
	*extsort.Sorter
	time func(line []byte) (int64, bool)
	last int64
}

func (s *lineSorter) add(at Place, line []byte) error {
	if ms, ok := s.time(line); ok {
		s.last = ms
	}
	var key [8]byte
	binary.BigEndian.PutUint64(key[:], uint64(s.last)^1<<63) // the flipped sign bit puts negative times first
	return s.Add(key[:], at.appendTo(nil), line)
}
