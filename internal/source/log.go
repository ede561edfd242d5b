package source

import (
	"bufio"
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"sync/atomic"

	"github.com/usher-audiences/usher/internal/source/extsort"
)

// Log is recorded events as JSON Lines, read from a file source of any format.
type Log struct {
	// Size is the length of a single local file, and 0 for other sources.
	Size int64
	// Consumed counts the bytes read from the source.
	Consumed atomic.Int64

	pipe   *io.PipeReader
	cancel context.CancelFunc
}

// LogOrder says how to sort a log.
type LogOrder struct {
	// Time returns the time of a line. A line without one stays behind the line before it.
	Time func(line []byte) (ms int64, ok bool)
	// Always sorts a single JSON Lines file, too. Tables and folders are sorted in any
	// case, since they have no order of their own.
	Always bool
}

// OpenLog starts to read a file, folder, S3 prefix or standard input as an event log. An
// unsorted JSON Lines file keeps its line numbers. The caller must close the log.
func OpenLog(ctx context.Context, t Table, f EventFormat, order LogOrder) (*Log, error) {
	l := &Log{}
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
	var out *io.PipeWriter
	l.pipe, out = io.Pipe()
	ctx, l.cancel = context.WithCancel(ctx)
	go func() { _ = out.CloseWithError(l.write(ctx, f.table(t), f, order, out)) }()
	return l, nil
}

func (l *Log) Read(p []byte) (int, error) { return l.pipe.Read(p) }

// Close stops reading the source.
func (l *Log) Close() error {
	l.cancel()
	return l.pipe.Close()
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

func (l *Log) write(ctx context.Context, t Table, f EventFormat, order LogOrder, to io.Writer) error {
	out := bufio.NewWriterSize(to, sampleSize)
	sorted := &lineSorter{Sorter: extsort.New("", extsort.Memory), time: order.Time}
	defer sorted.Close()
	write := sorted.add
	events := newEventStream(t, f, func(_ int, line []byte, bad error) error {
		if bad != nil { // no decoder accepts this line, so it is counted as invalid
			line = fmt.Appendf(nil, "%s%v", BadRowPrefix, strings.ReplaceAll(bad.Error(), "\n", " "))
		}
		return write(line)
	})
	defer events.close()
	growable := false // JSON Lines may grow while it is read
	err := t.eachFile(ctx, func(in *input) error {
		in.bytes = countingReader{in.bytes, &l.Consumed}
		format, err := in.logFormat()
		if err != nil {
			return err
		}
		if growable = format == formatLines; growable && !order.Always && in.name == t.From && f.Items == "" {
			write = func(line []byte) error { return writeLine(out, line) }
		}
		return in.readLog(ctx, format, events, out.Flush)
	})
	if errors.Is(err, ErrChanged) && l.Size > 0 && growable {
		err = nil
	}
	if err == nil {
		err = events.finish()
	}
	if err == nil {
		err = sorted.each(func(line []byte) error { return writeLine(out, line) })
	}
	return errors.Join(err, out.Flush())
}

// readLog adds the rows of one file to events. It calls idle before it waits for JSON Lines.
func (in *input) readLog(ctx context.Context, format string, events *eventStream, idle func() error) error {
	convert := events.row
	if format == formatLines || format == formatJSON {
		convert = func(line []byte) (event, error) { return events.line(line, true) }
	}
	read := typed(func(ctx context.Context, _ Table, each func(Row) error) ([]string, error) {
		if format != formatLines {
			return in.rows(ctx, format, each)
		}
		return nil, copyLines(ctx, in.bytes, func(line []byte) error {
			if len(bytes.TrimSpace(line)) == 0 {
				return events.add(&event{line: line}, nil) // it has a line number
			}
			return each(Row{Object: bytes.TrimPrefix(line, []byte(byteOrderMark))})
		}, idle)
	})
	_, err := read(ctx, in.Table, func(row Row) error {
		var e event
		if row.Bad == nil {
			e, row.Bad = convert(row.Object)
		}
		return events.add(&e, row.Bad)
	})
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
		return strings.ContainsAny(line, ",;|\t") && slices.ContainsFunc([]string{"timestamp", "userid", "anonymousid", plainName(in.UserColumn)},
			func(column string) bool { return column != "" && strings.Contains(line, column) })
	}
	if !slices.ContainsFunc(lines[:min(len(lines), titlesMax)], isHeader) {
		format = formatLines
	}
	return format, err
}

// BadRowPrefix starts the line of a [Log] that stands for an unreadable row. The reason follows.
const BadRowPrefix = "unreadable row: "

func writeLine(out *bufio.Writer, line []byte) error {
	_, _ = out.Write(line) // the next write repeats an error
	return out.WriteByte('\n')
}

// copyLines passes on each line, and calls idle before it waits for input. A line over
// the limit is cut to a length that is still over it.
func copyLines(ctx context.Context, from io.Reader, each func([]byte) error, idle func() error) error {
	lines := bufio.NewReaderSize(from, rowMax+16)
	for cut := false; ctx.Err() == nil; {
		if unread, _ := lines.Peek(lines.Buffered()); bytes.IndexByte(unread, '\n') < 0 { // cannot fail
			if err := idle(); err != nil {
				return err
			}
		}
		line, err := lines.ReadSlice('\n')
		full := errors.Is(err, bufio.ErrBufferFull)
		if err != nil && !full && !errors.Is(err, io.EOF) {
			return err
		}
		if !cut && len(line) > 0 {
			if err := each(bytes.TrimSuffix(line, []byte("\n"))); err != nil {
				return err
			}
		}
		if cut = full; errors.Is(err, io.EOF) {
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

func (s *lineSorter) add(line []byte) error {
	if at, ok := s.time(line); ok {
		s.last = at
	}
	var key [8]byte
	binary.BigEndian.PutUint64(key[:], uint64(s.last)^1<<63) // the flipped sign bit puts negative times first
	return s.Add(key[:], line)
}

// each calls emit with every line, in order.
func (s *lineSorter) each(emit func([]byte) error) error {
	lines, err := s.Sorted()
	for err == nil {
		var line []byte
		if _, line, err = lines.Next(); errors.Is(err, io.EOF) {
			return nil
		}
		if err == nil {
			err = emit(line)
		}
	}
	return err
}
