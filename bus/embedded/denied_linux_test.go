package embedded_test

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"syscall"
	"testing"

	"github.com/usher-audiences/usher/bus/embedded"
	"github.com/usher-audiences/usher/internal/testutil"
)

func TestADeniedFileIsNamed(t *testing.T) {
	t.Parallel()
	for denied, refused := range map[string]bool{
		".":                                 true,
		"usher.lock":                        true,
		"jetstream/$G/streams/S":            true,
		"jetstream/$G/streams/S/msgs/1.blk": true,
		"jetstream/lost+found":              false,
		"backup.zip":                        false,
	} {
		t.Run(denied, func(t *testing.T) {
			t.Parallel()
			obeyPermissions(t)
			data, err := os.MkdirTemp("", "usher-denied-") // the parent of t.TempDir may be root's
			testutil.Must(t, err)
			for _, dir := range []string{"jetstream/$G/streams/S/msgs", "jetstream/lost+found"} {
				testutil.Must(t, os.MkdirAll(filepath.Join(data, dir), 0o700))
			}
			for _, file := range []string{"usher.lock", "backup.zip", "jetstream/$G/streams/S/msgs/1.blk"} {
				testutil.Must(t, os.WriteFile(filepath.Join(data, file), nil, 0o600))
			}
			path := filepath.Join(data, denied)
			testutil.Must(t, os.Chmod(path, 0))
			defer func() { testutil.Must(t, errors.Join(os.Chmod(path, 0o700), os.RemoveAll(data))) }()

			s, err := embedded.Start(embedded.Config{Data: data})
			if err == nil {
				shutdown(t, s)
			}
			named := errors.Is(err, fs.ErrPermission) && strings.Contains(err.Error(), path+": permission denied: it belongs to")
			if named != refused || (err != nil) != refused {
				t.Errorf("got %v, want a refusal that names the file: %t", err, refused)
			}
		})
	}
}

// obeyPermissions makes the file permissions apply to the calling goroutine, also if the test runs as root.
func obeyPermissions(t *testing.T) {
	t.Helper()
	if os.Geteuid() != 0 {
		return
	}
	runtime.LockOSThread()
	testutil.Must(t, syscall.Setfsuid(65532))
	t.Cleanup(func() { testutil.Must(t, syscall.Setfsuid(0)) })
}
