package main

import (
	"path/filepath"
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

func TestDirectoriesAndRestoresFollowTheInstallationName(t *testing.T) {
	t.Parallel()
	data, file, staging := t.TempDir(), filepath.Join(t.TempDir(), "backup.zip"), t.TempDir()
	interrupt(t, serveOn(t, data, "--installation", "production").call)
	for _, args := range [][]string{{"backup", file, "--stopped", data}, {"restore", "--copied", data}, {"erasures", "export", file, "--data", data}} {
		code, _, said := usherRun(t, append(args, "--installation", "staging")...)
		if want := `"production", not "staging"`; code != exitFailed || !strings.Contains(said, want) {
			t.Fatalf("%s: got exit code %d and %q, want %d and %s", args[0], code, said, exitFailed, want)
		}
	}
	mustRun(t, "backup", file, "--stopped", data, "--installation", "production")
	if _, said := mustRun(t, "restore", file, "--moved", "--data", staging, "--installation", "staging"); strings.Contains(said, "erased") {
		t.Errorf("restore --moved: got %q, want no warning about erasures", said)
	}
	i := serveOn(t, staging)
	mustRun(t, "status", "--nats", i.url, "--installation", "staging")
}

func TestExpiryFlagsAreComparedWithTheInheritedRetention(t *testing.T) {
	t.Parallel()
	data := t.TempDir()
	interrupt(t, serveOn(t, data, "--retention", "1h", "--forget-keys", "4d").call)
	serve := "serve --listen 127.0.0.1:0 --http= --data " + data
	wantNamed(t, []nonsense{
		{serve + " --forget-exits 48h", exitUsage, "(--keep) 1h0m0s"},
		{serve + " --forget-anonymous 48h", exitUsage, "(--keep) 1h0m0s"},
		{serve + " --forget-blank=5d", exitUsage, "expected true, false, on or off"},
	})
	serveOn(t, data, "--forget-exits", "49h", "--forget-anonymous", "49h", "--forget-keys", "4d", "--forget-blank=off")
}

func TestForgetAnonymousAloneWarnsOnce(t *testing.T) {
	t.Parallel()
	data := t.TempDir()
	for i, start := range []struct {
		flags    string
		warnings int
	}{{"", 1}, {"", 0}, {"--forget-blank", 0}, {"", 1}} {
		in := serveOn(t, data, words("--forget-anonymous 40d "+start.flags)...)
		interrupt(t, in.call)
		if got := strings.Count(in.err.String(), "turns --forget-blank off"); got != start.warnings {
			t.Errorf("start %d: got %d warnings, want %d\n%s", i, got, start.warnings, in.err)
		}
	}
}
