// Package filelock keeps a second process out of a directory, with an advisory lock on one of its files.
//
// The lock is flock, which released versions also take. It lasts until the file is closed, and the
// kernel releases it even if the process crashes. Windows has LockFileEx instead.
// On other systems, nothing is locked.
package filelock

import (
	"errors"
	"fmt"
	"os"
)

// File is a locked file.
type File struct{ *os.File }

// Open opens or creates a file and locks it, like [Lock].
func Open(path string, held error) (*File, error) {
	f, err := os.OpenFile(path, os.O_RDWR|os.O_CREATE, 0o640)
	if err != nil {
		return nil, err
	}
	return Lock(f, held)
}

// Lock locks an open file without waiting or writing, or else closes it. The error wraps held if it is already locked.
func Lock(f *os.File, held error) (*File, error) {
	if err := lock(f, held); err != nil {
		return nil, errors.Join(fmt.Errorf("%s: %w", f.Name(), err), f.Close())
	}
	return &File{f}, nil
}

// Close unlocks first, because a child process that is just starting shares the lock.
func (f *File) Close() error { return errors.Join(unlock(f.File), f.File.Close()) }
