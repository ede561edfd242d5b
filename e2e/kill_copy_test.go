package e2e_test

import (
	"os"
	"path/filepath"

	"github.com/usher-audiences/usher/bus"
	"github.com/usher-audiences/usher/internal/testutil/disksearch"
)

func (k *killing) copyDir() string { return filepath.Join(k.data, bus.LocalCopyDir) }

// harmLocalCopy loses, truncates, rolls back or leaves each file of a stopped node's local copy, in turn. A
// rollback returns to the file as it was at the first kill that found it.
func (k *killing) harmLocalCopy() {
	k.t.Helper()
	files, err := filepath.Glob(filepath.Join(k.copyDir(), "*.snapshots"))
	for i := 0; i < len(files) && err == nil; i++ {
		var data []byte
		if data, err = os.ReadFile(files[i]); err != nil {
			break
		}
		if k.firstCopy[files[i]] == nil {
			k.firstCopy[files[i]] = data
		}
		switch (k.kills + i) % 4 {
		case 0:
			err = os.Remove(files[i])
		case 1:
			err = os.Truncate(files[i], k.random.Int64N(int64(len(data))+1))
		case 2:
			err = os.WriteFile(files[i], k.firstCopy[files[i]], 0o600)
		}
	}
	if err != nil {
		k.t.Fatal(err)
	}
}

// checkLocalCopy checks that the local copy has no erased user.
func (k *killing) checkLocalCopy() {
	k.t.Helper()
	for _, mark := range []string{goneMark, erasedMark} {
		if n, _, err := disksearch.Count(k.copyDir(), mark); n > 0 || err != nil {
			k.t.Errorf("the local copy has %q %d times (%v)", mark, n, err)
		}
	}
}
