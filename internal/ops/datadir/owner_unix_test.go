//go:build unix

package datadir

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"testing"

	"github.com/usher-audiences/usher/internal/testutil"
)

// Only root can give a file away. For any other user, the test shows that nothing changes.
func TestOnlyNewFilesGetTheDirectorysOwner(t *testing.T) {
	t.Parallel()
	dir, outside := t.TempDir(), t.TempDir()
	self, service := os.Geteuid(), os.Geteuid()
	if self == rootUser {
		service = 65532
		testutil.Must(t, os.Chown(dir, service, service))
	}
	in := func(name string) string { return filepath.Join(dir, name) }
	linked, pointedAt := filepath.Join(outside, "linked"), filepath.Join(outside, "pointed-at")
	for _, file := range []string{in("older"), linked, pointedAt} {
		testutil.Must(t, os.WriteFile(file, nil, 0o600))
	}

	failure := errors.New("the restore failed")
	err := keepingOwner(dir, func() error {
		testutil.Must(t, errors.Join(
			os.Mkdir(in("streams"), 0o700),
			os.WriteFile(in("streams/1.blk"), nil, 0o600),
			os.Link(linked, in("hard-link")),
			os.Symlink(pointedAt, in("link-to-file")),
			os.Symlink(outside, in("link-to-directory")),
			os.Symlink("older", in("link-inside")),
		))
		return failure
	})
	if !errors.Is(err, failure) || err.Error() != failure.Error() {
		t.Errorf("got %v, want only %v", err, failure)
	}
	for _, want := range []struct {
		path  string
		owner int
		mode  fs.FileMode
	}{
		{in("streams"), service, 0o700},
		{in("streams/1.blk"), service, 0o600},
		{in("older"), self, 0o600},
		{linked, self, 0o600},
		{pointedAt, self, 0o600},
	} {
		info, err := os.Stat(want.path)
		testutil.Must(t, err)
		if got := int(status(info).Uid); got != want.owner || info.Mode().Perm() != want.mode {
			t.Errorf("%s: got the owner %d and mode %v, want %d and %v", want.path, got, info.Mode().Perm(), want.owner, want.mode)
		}
	}
}
