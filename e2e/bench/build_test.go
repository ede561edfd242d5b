package bench_test

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/usher-audiences/usher/e2e/program"
)

// buildUsher builds the program into a directory that is removed when the benchmark ends.
func buildUsher(b *testing.B) string {
	b.Helper()
	binary, err := program.Build("../../cmd/usher")
	check(b, err)
	b.Cleanup(func() { check(b, os.RemoveAll(filepath.Dir(binary))) })
	return binary
}
