package backupfile

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"strings"

	"github.com/usher-audiences/usher/bus/backup"
)

// ErrNoRoom is wrapped by the error of [Receive] if it cannot write its temporary file.
var ErrNoRoom = errors.New("cannot keep it in a temporary file")

// Receive reads a whole backup from a stream into a temporary file in dir, because a backup's index is at its end.
// It then opens the file as [backup.Open] does, so it refuses a stream that was cut off. The caller must call release.
//
// If ctx ends, a read of the stream may remain blocked.
func Receive(ctx context.Context, from io.Reader, dir string) (file *backup.File, release func(), err error) {
	temporary, err := os.CreateTemp(dir, "usher-restore-*.zip")
	if err != nil {
		return nil, nil, fmt.Errorf("%w: %w", ErrNoRoom, err)
	}
	path := temporary.Name()
	// It holds personal data, so its name goes at once. Only on Windows must that wait until it is closed.
	defer func() { _ = os.Remove(path) }()
	size, err := fill(ctx, temporary, from)
	if err != nil {
		return nil, nil, err
	}
	if file, err = backup.Open(path); err != nil {
		return nil, nil, &streamError{err: err, path: path, size: size}
	}
	return file, func() {
		_ = file.Close() // read only
		_ = os.Remove(path)
	}, nil
}

// fill copies a stream into a file, and closes the file.
func fill(ctx context.Context, file *os.File, from io.Reader) (size int64, err error) {
	copied := make(chan error, 1)
	var n int64
	go func() {
		var err error
		n, err = io.Copy(roomChecker{file}, from)
		copied <- err
	}()
	select {
	case err = <-copied:
		return n, errors.Join(err, file.Close())
	case <-ctx.Done():
		return 0, errors.Join(context.Cause(ctx), file.Close())
	}
}

// roomChecker tells a failure to write from one to read.
type roomChecker struct{ file *os.File }

func (w roomChecker) Write(p []byte) (int, error) {
	n, err := w.file.Write(p)
	if err != nil {
		return n, fmt.Errorf("%w: %w", ErrNoRoom, err)
	}
	return n, nil
}

// streamError is an error about the temporary file, which names the stream's size in place of the path.
type streamError struct {
	err  error
	path string
	size int64
}

func (e *streamError) Error() string {
	return strings.Replace(e.err.Error(), e.path, fmt.Sprintf("%d bytes", e.size), 1)
}

func (e *streamError) Unwrap() error { return e.err }
