package source

import (
	"bufio"
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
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
func OpenLog(ctx context.Context, t Table, order LogOrder) (*Log, error) {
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
	go func() { _ = out.CloseWithError(l.write(ctx, t, order, out)) }()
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

func (l *Log) write(ctx context.Context, t Table, order LogOrder, to io.Writer) error {
	out := bufio.NewWriterSize(to, sampleSize)
	sorted := &lineSorter{Sorter: extsort.New("", extsort.Memory), time: order.Time}
	defer sorted.Close()
	growable := false // JSON Lines may grow while it is read
	err := t.eachFile(ctx, func(in *input) error {
		in.bytes = countingReader{in.bytes, &l.Consumed}
		format, err := in.logFormat()
		growable = format == formatLines
		switch {
		case err != nil:
			return err
		case format == formatLines && !order.Always && in.name == t.From:
			return copyLines(ctx, in.bytes, func(line []byte) error { return writeLine(out, line) }, out.Flush)
		case format == formatLines:
			return copyLines(ctx, in.bytes, sorted.add, func() error { return nil })
		}
		read := typed(func(ctx context.Context, _ Table, each func(Row) error) ([]string, error) {
			return in.rows(ctx, format, each)
		})
		rows := 0
		_, err = read(ctx, t, func(row Row) error {
			rows++
			return sorted.add(eventLine(row, format))
		})
		if err == nil && rows == 0 && in.name == t.From {
			return errors.New("it has no events: expected JSON Lines, or a table with a row for each event")
		}
		return err
	})
	if errors.Is(err, ErrChanged) && l.Size > 0 && growable {
		err = nil
	}
	if err == nil {
		err = sorted.each(func(line []byte) error { return writeLine(out, line) })
	}
	return errors.Join(err, out.Flush())
}

// logFormat is detect, except that unnamed text is JSON Lines unless it starts with the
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
	header, _, _ := bytes.Cut(bytes.ToLower(start), []byte("\n"))
	if !bytes.Contains(header, []byte("timestamp")) || bytes.Contains(header, []byte("{")) {
		format = formatLines
	}
	return format, err
}

// eventLine returns a row as an event. A bad row becomes a line that no decoder accepts,
// so that it is counted as invalid.
func eventLine(row Row, format string) []byte {
	line, err := row.Object, row.Bad
	if err == nil && format == formatJSON {
		return repaired(line)
	}
	if err == nil {
		line, err = Event(row.Object)
	}
	if err != nil {
		return fmt.Appendf(nil, "%s%q", BadRowPrefix, err)
	}
	return line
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
			if err := each(repaired(bytes.TrimSuffix(line, []byte("\n")))); err != nil {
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
