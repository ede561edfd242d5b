package e2e_test

import (
	"context"
	"os"
	"os/exec"
	"strings"
	"syscall"
	"testing"

	"github.com/usher-audiences/usher/internal/testutil"
	"github.com/usher-audiences/usher/internal/testutil/testterminal"
)

// TestTerminalIsLeftAlone runs a command in a terminal that never responds, like those of containers and CI.
// The command must write its line without waiting for a query to the terminal.
func TestTerminalIsLeftAlone(t *testing.T) {
	t.Parallel()
	binary, err := build()
	if err != nil {
		t.Fatal(err)
	}
	ours, theirs := testterminal.Open(t)
	ctx, cancel := context.WithTimeout(t.Context(), testutil.Timeout)
	defer cancel()
	cmd := exec.CommandContext(ctx, binary, "version")
	cmd.Env = append(os.Environ(), "TERM=xterm-256color", "CI=")
	cmd.Stdin, cmd.Stdout, cmd.Stderr = theirs, theirs, theirs
	cmd.SysProcAttr = &syscall.SysProcAttr{Setsid: true, Setctty: true} // a background process may not query the terminal
	if err := cmd.Run(); err != nil {
		t.Fatal(err)
	}
	written := make([]byte, 4096)
	n, err := ours.Read(written)
	if err != nil {
		t.Fatal(err)
	}
	if got := string(written[:n]); !strings.HasPrefix(got, "usher ") || strings.Contains(got, "\x1b") {
		t.Errorf("usher version wrote %q to the terminal, want its line and nothing else", got)
	}
}
