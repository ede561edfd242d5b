package e2e_test

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/usher-audiences/usher/e2e/program"
)

// TestReadme follows the README as a new user would: it runs the commands of the terminal blocks in order,
// and then the Go program. Each command must print the output shown.
func TestReadme(t *testing.T) {
	url := program.FollowReadme(t, "../README.md", usherBinary(t), t.TempDir())
	runReadmeProgram(t, url)
}

// runReadmeProgram runs the SDK guide's Go program until it prints the entry of
// the person that it publishes for.
func runReadmeProgram(t *testing.T, url string) {
	t.Helper()
	dir := t.TempDir()
	text := strings.ReplaceAll(program.CodeBlocks(t, "../docs/go-sdk.md", "go")[0], "nats://127.0.0.1:4222", url)
	source, binary := filepath.Join(dir, "main.go"), filepath.Join(dir, "program")
	if err := os.WriteFile(source, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	build := exec.Command("go", "build", "-o", binary, source)
	build.Dir = ".."
	if out, err := build.CombinedOutput(); err != nil {
		t.Fatalf("the README's program: %v\n%s", err, out)
	}
	p := program.Start(t, exec.Command(binary))
	p.Await(t, p.Out, `entered big-cart u_7 `)
	p.Signal(t, syscall.SIGTERM)
}
