package migrate

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"runtime"

	"github.com/usher-audiences/usher/bus/embedded"
	"github.com/usher-audiences/usher/internal/base/filelock"
)

const (
	// storeDir holds all of a server's data. A node refuses a directory that has
	// other files but not this one, so moving it into place commits the migration.
	storeDir = "jetstream"
	// markerFile keeps an unfinished target from being empty, and locks it.
	markerFile = "MIGRATION-INCOMPLETE"
	stagingDir = "staging"
	lockFile   = "usher.lock"
)

// lockSource keeps nodes off the source until the result is closed.
func lockSource(dir string) (io.Closer, error) {
	if _, err := os.Stat(filepath.Join(dir, storeDir)); err != nil {
		return nil, fmt.Errorf("%w: %w", ErrSource, err)
	}
	f, err := os.Open(filepath.Join(dir, lockFile))
	if errors.Is(err, fs.ErrNotExist) {
		return io.NopCloser(nil), nil
	}
	if err != nil {
		return nil, err
	}
	return filelock.Lock(f, embedded.ErrInUse)
}

// target is a directory that is being written.
type target struct {
	dir    string
	marker *filelock.File
}

// openTarget accepts a new or empty directory, or one that a failed migration left.
func openTarget(dir, source string) (*target, error) {
	if err := checkOutside(dir, source); err != nil {
		return nil, err
	}
	entries, err := os.ReadDir(dir)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, err
	}
	_, unmarked := os.Stat(filepath.Join(dir, markerFile))
	for _, e := range entries {
		if name := e.Name(); name != "lost+found" && name != markerFile && (name != stagingDir || unmarked != nil) {
			return nil, fmt.Errorf("%w: %s contains %s", ErrTarget, dir, name)
		}
	}
	if err := os.MkdirAll(dir, 0o750); err != nil {
		return nil, err
	}
	t := &target{dir: dir}
	if t.marker, err = filelock.Open(filepath.Join(dir, markerFile), embedded.ErrInUse); err != nil {
		return nil, err
	}
	if err := os.RemoveAll(t.staging()); err != nil {
		return nil, errors.Join(err, t.marker.Close())
	}
	return t, nil
}

// checkOutside refuses a target in the source, also by way of a symbolic link.
func checkOutside(dir, source string) error {
	path, err := filepath.Abs(dir)
	if err != nil {
		return err
	}
	for ; path != filepath.Dir(path); path = filepath.Dir(path) {
		if resolved, err := filepath.EvalSymlinks(path); err == nil {
			path = resolved
			break
		}
	}
	for ; path != filepath.Dir(path); path = filepath.Dir(path) {
		if sameFile(path, source) || sameFile(path, filepath.Join(source, storeDir)) {
			return fmt.Errorf("%w: %s is inside %s", ErrTarget, dir, source)
		}
	}
	return nil
}

func sameFile(a, b string) bool {
	x, errX := os.Stat(a)
	y, errY := os.Stat(b)
	return errX == nil && errY == nil && os.SameFile(x, y)
}

func (t *target) staging() string { return filepath.Join(t.dir, stagingDir) }

func (t *target) commit() error {
	if err := os.Rename(filepath.Join(t.staging(), storeDir), filepath.Join(t.dir, storeDir)); err != nil {
		return err
	}
	return errors.Join(syncPath(t.dir, true), t.marker.Close(), os.Remove(t.marker.Name())) // Windows removes no open file
}

// close removes the staging directory. The marker stays unless commit removed it.
func (t *target) close() error {
	defer func() { _ = t.marker.Close() }() // it is empty, and commit may have closed it
	return os.RemoveAll(t.staging())
}

// copyTree follows symbolic links, so that nothing in the copy leads back to the source.
func copyTree(ctx context.Context, from, to string) error {
	if ctx.Err() != nil {
		return context.Cause(ctx)
	}
	info, err := os.Stat(from)
	switch {
	case err != nil:
		return err
	case info.Mode().IsRegular():
		return copyFile(from, to)
	case !info.IsDir():
		return fmt.Errorf("%s is neither a file nor a directory", from)
	}
	entries, err := os.ReadDir(from)
	if err != nil {
		return err
	}
	if err := os.MkdirAll(to, 0o750); err != nil {
		return err
	}
	for _, e := range entries {
		if err := copyTree(ctx, filepath.Join(from, e.Name()), filepath.Join(to, e.Name())); err != nil {
			return err
		}
	}
	return nil
}

func copyFile(from, to string) error {
	src, err := os.Open(from)
	if err != nil {
		return err
	}
	dst, err := os.OpenFile(to, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600)
	if err != nil {
		return errors.Join(err, src.Close())
	}
	_, err = io.Copy(dst, src)
	return errors.Join(err, dst.Close(), src.Close())
}

// syncTree flushes a directory to disk, so that a power loss cannot keep the commit
// and lose the data.
func syncTree(dir string) error {
	return filepath.WalkDir(dir, func(path string, e fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		return syncPath(path, e.IsDir())
	})
}

func syncPath(path string, isDir bool) error {
	mode := os.O_WRONLY
	if isDir {
		if runtime.GOOS == "windows" { // it cannot flush a directory
			return nil
		}
		mode = os.O_RDONLY
	}
	f, err := os.OpenFile(path, mode, 0)
	if err != nil {
		return err
	}
	return errors.Join(f.Sync(), f.Close())
}
