// Package filelock keeps a second process out of a directory, with an advisory lock on one of its files.
//
// The lock is flock, which released versions also take. It lasts until the file is closed, and the
// kernel releases it even if the process crashes. On systems without flock, nothing is locked.
package filelock

import (
	"errors"
	"fmt"
	"os"
)

// Open opens or creates a file and locks it. The error wraps held if the file is already locked.
func Open(path string, held error) (*os.File, error) {
	f, err := os.OpenFile(path, os.O_RDWR|os.O_CREATE, 0o640)
	if err != nil {
		return nil, err
	}
	if err := Lock(f, held); err != nil {
		return nil, errors.Join(fmt.Errorf("%s: %w", path, err), f.Close())
	}
	return f, nil
}
