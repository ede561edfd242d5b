//go:build unix

package source

import (
	"errors"
	"os"
	"path/filepath"
	"syscall"
	"testing"
)

func TestNamedPipeInDirectoryIsRefused(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	if err := syscall.Mkfifo(filepath.Join(dir, "people.csv"), 0o600); err != nil {
		t.Fatal(err)
	}
	root, err := os.OpenRoot(dir)
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = root.Close() }()
	_, err = Table{From: "people.csv", Key: "id", Root: root}.Read(t.Context(), func(Row) error { return nil })
	if !errors.Is(err, errIrregular) {
		t.Errorf("got %v, want %v", err, errIrregular)
	}
}
