package program

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	"github.com/usher-audiences/usher/internal/testutil"
)

// LastRelease is the commit of 0.9.0, beside whose nodes this build must run. Its level is level.Previous.
const LastRelease = "62a2b1f8"

// Released returns the usher of a commit of the repository at root. It is built once, and kept in the bin
// directory, where `make compat` shares it.
func Released(t testing.TB, root, commit string) string {
	t.Helper()
	binary, err := filepath.Abs(filepath.Join(root, "bin", "usher-"+commit))
	testutil.Must(t, err)
	if _, err := os.Stat(binary); err != nil {
		source := t.TempDir()
		testutil.Must(t, CheckOut(root, commit, source))
		testutil.Must(t, BuildSource(source, binary))
	}
	return binary
}

// CheckOut writes the source of a commit of the repository at root into dir, which it creates if need be.
func CheckOut(root, commit, dir string) error {
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return err
	}
	// tar may end before the archive's padding, which would fail git with SIGPIPE.
	const script = `git -C "$1" archive -- "$2" | { tar -xf - -C "$3" && cat >/dev/null; }`
	if out, err := exec.Command("bash", "-o", "pipefail", "-c", script, "-", root, commit, dir).CombinedOutput(); err != nil {
		return fmt.Errorf("check out %s: %w\n%sin a shallow clone, run `git fetch --unshallow` first", commit, err, out)
	}
	return nil
}

// BuildSource builds the usher of a source tree, such as one from [CheckOut], as the file binary.
func BuildSource(dir, binary string) error {
	partial, err := filepath.Abs(fmt.Sprint(binary, ".", os.Getpid())) // an interrupted build must not be reused
	if err != nil {
		return err
	}
	cmd := exec.Command("go", "build", "-C", dir, "-ldflags=-s -w", "-o", partial, "./cmd/usher")
	if out, err := cmd.CombinedOutput(); err != nil {
		return fmt.Errorf("build usher in %s: %w\n%s", dir, err, out)
	}
	return os.Rename(partial, binary)
}
