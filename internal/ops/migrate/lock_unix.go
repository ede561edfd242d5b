//go:build unix

package migrate

import (
	"errors"
	"os"
	"syscall"

	"github.com/usher-audiences/usher/bus/embedded"
)

// lock takes the same kind of lock as a node does, until the file is closed. It
// writes nothing.
func lock(f *os.File) error {
	err := syscall.Flock(int(f.Fd()), syscall.LOCK_EX|syscall.LOCK_NB)
	if errors.Is(err, syscall.EWOULDBLOCK) {
		return embedded.ErrInUse
	}
	return err
}

func syncDirectory(path string) error {
	f, err := os.Open(path)
	if err != nil {
		return err
	}
	return errors.Join(f.Sync(), f.Close())
}
