package bench_test

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/usher-audiences/usher/e2e/program"
	"github.com/usher-audiences/usher/internal/testutil"
)

// buildUsher builds the program into a directory that is removed when the benchmark ends.
func buildUsher(b *testing.B) string {
	b.Helper()
	binary, err := program.Build("../../cmd/usher")
	testutil.Must(b, err)
	b.Cleanup(func() { testutil.Must(b, os.RemoveAll(filepath.Dir(binary))) })
	return binary
}
