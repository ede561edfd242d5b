//go:build unix

package filelock

import (
	"errors"
	"path/filepath"
	"syscall"
	"testing"
)

func TestLockLastsUntilClose(t *testing.T) {
	t.Parallel()
	path, held := filepath.Join(t.TempDir(), "lock"), errors.New("held")
	for range 2 {
		f, err := Open(path, held)
		if err != nil {
			t.Fatal(err)
		}
		if _, err := Open(path, held); !errors.Is(err, held) {
			t.Errorf("second lock: got %v, want %v", err, held)
		}
		inherited, err := syscall.Dup(int(f.Fd())) // as in a child process, before its exec
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { _ = syscall.Close(inherited) })
		f.Close()
	}
}
