package main

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestBackupAndRestoreThroughStandardStreams(t *testing.T) {
	t.Parallel()
	i := serveForTest(t)
	mustRun(t, "keys", "create", "shop", "--nats", i.url)
	whole, said := mustRun(t, "backup", "-", "--nats", i.url)
	wantParts(t, said, "backed up")
	restore := func(stream string, wantCode int, args ...string) (said string) {
		t.Helper()
		c := begin(t, stream, nil, append([]string{"restore", "-"}, args...)...)
		if code := c.end(t); code != wantCode {
			t.Fatalf("restore - %v: got exit code %d, want %d\n%s", args, code, wantCode, c.err)
		}
		return c.err.String()
	}

	data := filepath.Join(t.TempDir(), "data")
	wantParts(t, restore(whole[:100], exitFailed, "--data", data), "standard input: 100 bytes: not a complete Usher backup", "nothing was changed")
	if _, err := os.Stat(data); !errors.Is(err, fs.ErrNotExist) {
		t.Errorf("the directory after a refusal: got %v, want none", err)
	}
	wantParts(t, restore(whole, exitOK, "--data", data), "write key  shop")

	url, saved := natsForTest(t, 2), filepath.Join(t.TempDir(), "before.zip")
	restore(whole, exitOK, "--nats", url)
	mustRun(t, "keys", "create", "later", "--nats", url)
	restore(whole[:len(whole)-1], exitFailed, "--nats", url, "--replace", "--save", saved)
	wantParts(t, restore(whole, exitOK, "--nats", url, "--replace", "--save", saved), "saved in "+saved)
	_, said = mustRun(t, "restore", saved, "--data", t.TempDir())
	wantParts(t, said, "write key  later")
}

func TestSafetyCopyOfStandardInputIsInTheWorkingDirectory(t *testing.T) {
	t.Parallel()
	if got, err := safetyPath("-"); err != nil || filepath.Dir(got) != "." {
		t.Errorf("got %q, %v; want a file in the working directory", got, err)
	}
}

func TestBackupRefusesATerminal(t *testing.T) {
	t.Parallel()
	var out, said strings.Builder
	term := &terminal{out: &out, err: &said, outTerminal: true, env: func(string) (string, bool) { return "", false }}
	if code := run(t.Context(), []string{"backup", "-", "--stopped", t.TempDir()}, term); code != exitUsage || out.Len() > 0 {
		t.Errorf("got exit code %d and %d bytes, want %d and none", code, out.Len(), exitUsage)
	}
	wantParts(t, said.String(), "standard output is a terminal")
}
