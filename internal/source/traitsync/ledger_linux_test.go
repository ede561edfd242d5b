package traitsync

import (
	"os"
	"path/filepath"
	"slices"
	"testing"

	"github.com/usher-audiences/usher/internal/testutil"
)

// Windows neither replaces an open file nor truncates one that is open for appending.
func TestLedgerClosesTheFilesThatItReplaces(t *testing.T) {
	t.Parallel()
	dir, err := filepath.EvalSymlinks(t.TempDir())
	testutil.Must(t, err)
	l, err := openLedger(dir)
	testutil.Must(t, err)
	defer l.lock.Close()
	testutil.Must(t, l.markInDoubt([]change{{key: "a"}}))
	testutil.Must(t, l.compact())
	old, err := l.openReader()
	testutil.Must(t, err)
	next, err := l.rewrite()
	testutil.Must(t, err)
	testutil.Must(t, next.replace(old))

	descriptors, err := filepath.Glob("/proc/self/fd/*")
	testutil.Must(t, err)
	var open []string
	for _, descriptor := range descriptors {
		if path, _ := os.Readlink(descriptor); filepath.Dir(path) == dir {
			open = append(open, filepath.Base(path))
		}
	}
	if !slices.Equal(open, []string{lockFile}) {
		t.Errorf("open files: got %q, want only the lock", open)
	}
}
