package main

import (
	"strings"
	"testing"
)

func TestInstallationNameAndRetentionOutliveTheirFlags(t *testing.T) {
	t.Parallel()
	data := t.TempDir()
	interrupt(t, serveOn(t, data, "--installation", "production", "--retention", "100d").call)
	i := serveOn(t, data, "--forget-exits", "200d")
	out, _ := mustRun(t, "audit", "--nats", i.url, "--installation", "production")
	if want := "--forget-exits 4800h0m0s, before 2448h0m0s"; !strings.Contains(out, want) || strings.Contains(out, "--retention") {
		t.Errorf("audit log: got %q, want only %q", out, want)
	}
	for _, command := range []string{"status", "doctor", "get", "forget ann", `publish ann {"event":"A"}`} {
		code, _, said := usherRun(t, append(strings.Fields(command), "--nats", i.url, "--installation", "staging")...)
		if want := `"production", not "staging"`; code != exitFailed || !strings.Contains(said, want) {
			t.Errorf("%s: got exit code %d and %q, want %d and %s", command, code, said, exitFailed, want)
		}
	}
}
