package dryrun

import (
	"bufio"
	"bytes"
	"errors"
	"fmt"
	"io"

	"github.com/usher-audiences/usher/rules/membership"
)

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
		if line = bytes.TrimSpace(line); len(line) > 0 {
			return line, nil
		}
	}
}

// skip discards the rest of a line that is too long, and returns its rejection.
func (l *Lines) skip() error {
	for {
		if _, err := l.reader.ReadSlice('\n'); !errors.Is(err, bufio.ErrBufferFull) {
			return unusable(membership.ReasonTooLarge, "longer than %d bytes", lineMax)
		}
	}
}
