//go:build unix

package main

import (
	"log/slog"
	"syscall"
	"testing"

	"github.com/spf13/cobra"
)

// TestGatewayLeavesFilesToTheInstallation: the gateway's connection limit depends on the installation's
// partition count, not on the default.
func TestGatewayLeavesFilesToTheInstallation(t *testing.T) {
	var before syscall.Rlimit
	if err := syscall.Getrlimit(syscall.RLIMIT_NOFILE, &before); err != nil {
		t.Fatal(err)
	}
	few := before
	few.Cur = 1000
	if err := syscall.Setrlimit(syscall.RLIMIT_NOFILE, &few); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := syscall.Setrlimit(syscall.RLIMIT_NOFILE, &before); err != nil {
			t.Error(err)
		}
	})
	data := t.TempDir()
	first := serveOn(t, data, "--partitions", "64")
	if code := interrupt(t, first.call); code != exitInterrupted {
		t.Fatalf("serve, interrupted: exit code %d\n%s", code, first.err)
	}

	var flags serveFlags
	cmd := &cobra.Command{}
	flags.add(cmd)
	if err := cmd.ParseFlags([]string{"--data", data, "--listen", "127.0.0.1:0", "--http", "127.0.0.1:0", "--gateway", "127.0.0.1:0"}); err != nil {
		t.Fatal(err)
	}
	nothing := func(string) (string, bool) { return "", false }
	s := &server{term: &terminal{env: nothing}, flags: flags, log: slog.New(slog.DiscardHandler)}
	if err := s.start(t.Context()); err != nil {
		t.Fatal(err)
	}
	if got, want := s.gatewayListener.Max, (1000-4*64-132)/2; got != want {
		t.Errorf("the gateway may have %d connections, want %d", got, want)
	}
	if err := s.stop(); err != nil {
		t.Error(err)
	}
}
