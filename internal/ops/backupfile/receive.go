package backupfile

import (
	"bufio"
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"os"

	"github.com/usher-audiences/usher/bus/backup"
	"github.com/usher-audiences/usher/internal/source/extsort"
)

// ErrNoRoom is wrapped by the error of [Receive] if it cannot write its temporary file.
var ErrNoRoom = errors.New("cannot keep it in a temporary file")

// Receive reads a whole backup from a stream into a temporary file in dir, because a backup's index is at its end.
// The file holds personal data, so it has no name and ends with the process, except on Windows.
// Receive refuses other input at its first bytes, and a stream that was cut off as [backup.Open] does.
// The caller must call release.
//
// If ctx ends, a read of the stream may remain blocked.
func Receive(ctx context.Context, from io.Reader, dir string) (file *backup.File, release func(), err error) {
	temporary, err := extsort.NewTemporary(dir)
	if err != nil {
		return nil, nil, fmt.Errorf("%w: %w", ErrNoRoom, err)
	}
	size, err := fill(ctx, temporary.File, from)
	if err != nil {
		temporary.Discard()
		return nil, nil, err
	}
	if file, err = backup.FromFile(temporary.File); err != nil {
		temporary.Discard()
		return nil, nil, fmt.Errorf("%d bytes: %w", size, err)
	}
	return file, temporary.Discard, nil
}

// fill copies a backup into a file.
func fill(ctx context.Context, file *os.File, from io.Reader) (size int64, err error) {
	copied := make(chan error, 1)
	var n int64
	go func() {
		buffered := bufio.NewReader(from)
		err := checkBeginning(buffered)
		if err == nil {
			n, err = io.Copy(roomChecker{file}, buffered)
		}
		copied <- err
	}()
	select {
	case err = <-copied:
		return n, err
	case <-ctx.Done():
		return 0, context.Cause(ctx)
	}
}

// checkBeginning refuses a stream that does not begin with a backup's entry in a zip archive. It consumes nothing.
func checkBeginning(from *bufio.Reader) error {
	const (
		signature  = "PK\x03\x04"
		nameOffset = 30
		// The first entry is in the folder of the streams, or else the manifest, if the archive was packed again.
		streams, manifest = "streams/", "backup.j"
	)
	head, err := from.Peek(nameOffset + len(streams))
	if errors.Is(err, io.EOF) {
		return fmt.Errorf("%d bytes: %w", len(head), backup.ErrNoBackup)
	}
	if err != nil {
		return err
	}
	name := string(head[nameOffset:])
	isOwnEntry := name == streams || name == manifest
	if !bytes.HasPrefix(head, []byte(signature)) || !isOwnEntry {
		return fmt.Errorf("%w: it begins with something else", backup.ErrNoBackup)
	}
	return nil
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
