package program

import (
	"fmt"
	"os"
	"os/exec"
	"path"
	"path/filepath"
	"slices"
	"strings"
)

// Build builds a Go program, named by import path or by directory, into a new
// directory, and returns the binary's path. Whoever builds removes the
// directory. Flags are those of go build.
//
// A binary of the same name in the repository's bin directory is reused if go
// build finds it up to date, so that the Makefile links usher once for all tests.
func Build(source string, flags ...string) (string, error) {
	dir, err := os.MkdirTemp("", "usher-e2e-")
	if err != nil {
		return "", err
	}
	binary := filepath.Join(dir, path.Base(source))
	seedFromBin(binary)
	args := slices.Concat([]string{"build", "-ldflags=-s -w", "-o", binary}, flags, []string{source})
	if out, err := exec.Command("go", args...).CombinedOutput(); err != nil {
		return "", fmt.Errorf("go build %s: %w\n%s", source, err, out)
	}
	return binary, nil
}

// seedFromBin copies the binary's namesake from bin. On failure go build links a new one.
func seedFromBin(binary string) {
	goMod, err := exec.Command("go", "env", "GOMOD").Output()
	if err != nil {
		return
	}
	built := filepath.Join(filepath.Dir(strings.TrimSpace(string(goMod))), "bin", filepath.Base(binary))
	// A file that this process opened for writing could leak into a child of a
	// parallel test, and running it would fail with "text file busy".
	if exec.Command("cp", built, binary).Run() != nil {
		_ = os.Remove(binary)
	}
}
