package main

import (
	"context"
	"io"
	"syscall"
	"testing"
)

// TestInterruptedWhileReading: an interrupted command does not wait until all definitions are read.
func TestInterruptedWhileReading(t *testing.T) {
	t.Parallel()
	endless, end := io.Pipe()
	defer end.Close()
	for _, command := range []string{"validate", "apply", "test"} {
		ctx, interrupt := context.WithCancelCause(t.Context())
		interrupt(&interruption{syscall.SIGINT})
		term := &terminal{in: endless, out: io.Discard, err: io.Discard, env: func(string) (string, bool) { return "", false }}
		if code := run(ctx, []string{command, "-"}, term); code != exitInterrupted {
			t.Errorf("usher %s: exit code %d, want %d", command, code, exitInterrupted)
		}
	}
}
