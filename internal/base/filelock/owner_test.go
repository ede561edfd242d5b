//go:build unix || windows

package filelock

import (
	"errors"
	"os"
	"path/filepath"
	"testing"
)

func TestRefusedProcessCanReadTheOwner(t *testing.T) {
	t.Parallel()
	path, held := filepath.Join(t.TempDir(), "lock"), errors.New("held")
	for range 2 {
		f, err := Open(path, held)
		if err != nil {
			t.Fatal(err)
		}
		if _, err := f.WriteString("42"); err != nil {
			t.Error(err)
		}
		if _, err := Open(path, held); !errors.Is(err, held) {
			t.Errorf("second lock: got %v, want %v", err, held)
		}
		if owner, err := os.ReadFile(path); string(owner) != "42" {
			t.Errorf("got the owner %q, %v; want 42", owner, err)
		}
		if err := f.Close(); err != nil {
			t.Fatal(err)
		}
	}
}
