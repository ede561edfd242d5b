//go:build unix

package filelock

import (
	"errors"
	"os"
	"syscall"
)

// Lock locks an open file without waiting or writing. It returns held if the file is already locked.
func Lock(f *os.File, held error) error {
	err := syscall.Flock(int(f.Fd()), syscall.LOCK_EX|syscall.LOCK_NB)
	if errors.Is(err, syscall.EWOULDBLOCK) {
		return held
	}
	return err
}
