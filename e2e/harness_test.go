package e2e_test

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"testing"

	"github.com/usher-audiences/usher"
	"github.com/usher-audiences/usher/e2e/program"
	"github.com/usher-audiences/usher/internal/testutil"
)

// build returns the path of the usher binary, built once for all tests.
var build = sync.OnceValues(func() (string, error) { return program.Build("../cmd/usher") })

// TestMain removes the binary at the end.
func TestMain(m *testing.M) {
	code := m.Run()
	if path, err := build(); err == nil {
		if err := os.RemoveAll(filepath.Dir(path)); err != nil {
			fmt.Fprintln(os.Stderr, err)
		}
	}
	os.Exit(code)
}

func usherBinary(t *testing.T) string {
	t.Helper()
	path, err := build()
	testutil.Must(t, err)
	return path
}

// start runs the binary, without the test's USHER_ environment variables.
func start(t *testing.T, args ...string) *program.Program {
	t.Helper()
	return program.Start(t, exec.Command(usherBinary(t), args...))
}

// run runs the binary to its end.
func run(t *testing.T, args ...string) (code int, out, said string) {
	t.Helper()
	p := start(t, args...)
	code = p.End(t)
	return code, p.Out.String(), p.Err.String()
}

// mustRun runs the binary and wants success.
func mustRun(t *testing.T, args ...string) (out string) {
	t.Helper()
	code, out, said := run(t, args...)
	if code != 0 {
		t.Fatalf("usher %s: exit code %d\n%s%s", strings.Join(args, " "), code, out, said)
	}
	return out
}

// node is a running `usher serve`.
type node struct {
	*program.Node
	url  string
	data string
}

// serve starts a node with an embedded server on a port of its own.
func serve(t *testing.T, args ...string) *node {
	t.Helper()
	return serveAt(t, "127.0.0.1:0", t.TempDir(), args...)
}

// serveAt starts a node on a given address and directory, so that it can be restarted, and waits until it is
// ready.
func serveAt(t *testing.T, address, data string, args ...string) *node {
	t.Helper()
	n := program.StartNode(t, program.NodeConfig{Binary: usherBinary(t), Listen: address, Data: data, Flags: args})
	return &node{Node: n, url: n.NATS, data: data}
}

func connect(t *testing.T, url string) *usher.Client {
	t.Helper()
	c, err := usher.Connect(url)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(c.Close)
	return c
}

// limited is a context for one test's requests.
func limited(t *testing.T) context.Context {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), testutil.Timeout)
	t.Cleanup(cancel)
	return ctx
}

func write(t *testing.T, name, text string) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), name)
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	return path
}
