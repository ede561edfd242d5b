package servers

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strings"
	"sync"
)

const serverModule = "github.com/nats-io/nats-server/v2"

// Binary returns the path of nats-server at the version in go.mod. Each version is built once, into the
// repository's bin folder.
func Binary() (string, error) { return binaryOnce() }

// binaryOnce keeps parallel tests from building to the same file.
var binaryOnce = sync.OnceValues(buildBinary)

func buildBinary() (string, error) {
	root, err := repository()
	if err != nil {
		return "", err
	}
	version, err := command(root, "go", "list", "-m", "-f", "{{.Version}}", serverModule)
	if err != nil {
		return "", err
	}
	path := filepath.Join(root, "bin", fmt.Sprintf("nats-server-%s-%s-%s", version, runtime.GOOS, runtime.GOARCH))
	if _, err := os.Stat(path); err == nil {
		return path, nil
	}
	if err := os.MkdirAll(filepath.Dir(path), 0o750); err != nil {
		return "", err
	}
	// Build under a temporary name, because several packages may build at once.
	partial := fmt.Sprintf("%s.%d", path, os.Getpid())
	if _, err := command(root, "go", "build", "-o", partial, serverModule); err != nil {
		return "", err
	}
	return path, os.Rename(partial, path)
}

// repository is the folder that go.mod is in.
func repository() (string, error) {
	file, err := command("", "go", "env", "GOMOD")
	return filepath.Dir(file), err
}

func command(dir, name string, args ...string) (string, error) {
	cmd := exec.Command(name, args...)
	cmd.Dir = dir
	out, err := cmd.CombinedOutput()
	if err != nil {
		return "", fmt.Errorf("%s %s: %w\n%s", name, strings.Join(args, " "), err, out)
	}
	return strings.TrimSpace(string(out)), nil
}
