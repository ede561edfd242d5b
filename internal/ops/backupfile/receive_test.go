package backupfile_test

import (
	"archive/zip"
	"bytes"
	"context"
	"errors"
	"io"
	"os"
	"path/filepath"
	"runtime"
	"testing"
	"testing/iotest"

	"github.com/usher-audiences/usher/bus"
	"github.com/usher-audiences/usher/bus/backup"
	"github.com/usher-audiences/usher/bus/embedded"
	"github.com/usher-audiences/usher/internal/ops/backupfile"
	"github.com/usher-audiences/usher/internal/testutil"
	"github.com/usher-audiences/usher/internal/testutil/testserver"
)

func TestReceiveAcceptsOnlyAWholeBackup(t *testing.T) {
	t.Parallel()
	conn := testserver.Start(t, embedded.Config{Partitions: 1}).Connect()
	_, err := conn.Install(t.Context(), bus.Installation{Partitions: 1})
	testutil.Must(t, err)
	var stream bytes.Buffer
	written, err := backupfile.WriteTo(t.Context(), conn, &stream, false, func(backup.Progress) {})
	testutil.Must(t, err)
	whole, dir := stream.Bytes(), t.TempDir()

	for missing := 1; missing <= len(whole); missing += 1 + missing/4 {
		_, _, err := backupfile.Receive(t.Context(), bytes.NewReader(whole[:len(whole)-missing]), dir)
		if !errors.Is(err, backup.ErrNoBackup) {
			t.Errorf("without the last %d bytes: got %v, want %v", missing, err, backup.ErrNoBackup)
		}
	}
	file, release, err := backupfile.Receive(t.Context(), &stream, dir)
	testutil.Must(t, err)
	if got, want := len(file.Manifest.Streams), len(written.Streams); got != want {
		t.Errorf("got %d streams, want %d", got, want)
	}
	release()
	wantEmpty(t, dir)
}

// A kill runs no cleanup, so the file must have no name while it is written.
func TestReceiveKeepsNoNamedFile(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	inspecting := readerFunc(func([]byte) (int, error) {
		if runtime.GOOS != "windows" { // which cannot remove an open file
			wantEmpty(t, dir)
		}
		return 0, io.EOF
	})
	if _, _, err := backupfile.Receive(t.Context(), inspecting, dir); !errors.Is(err, backup.ErrNoBackup) {
		t.Errorf("got %v, want %v", err, backup.ErrNoBackup)
	}
}

type readerFunc func([]byte) (int, error)

func (f readerFunc) Read(p []byte) (int, error) { return f(p) }

func TestReceiveRefusesOtherInputAtItsFirstBytes(t *testing.T) {
	t.Parallel()
	var archive bytes.Buffer
	w := zip.NewWriter(&archive)
	_, err := w.Create("photos/ann.jpg")
	testutil.Must(t, errors.Join(err, w.Flush()))
	for name, beginning := range map[string][]byte{"text": bytes.Repeat([]byte("y\n"), 32), "another archive": archive.Bytes()} {
		stream := io.MultiReader(bytes.NewReader(beginning), iotest.ErrReader(errors.New("it has read on")))
		if _, _, err := backupfile.Receive(t.Context(), stream, t.TempDir()); !errors.Is(err, backup.ErrNoBackup) {
			t.Errorf("%s: got %v, want %v", name, err, backup.ErrNoBackup)
		}
	}
}

func TestReceiveEndsWhileTheStreamIsSilent(t *testing.T) {
	t.Parallel()
	silent, sender := io.Pipe()
	defer sender.Close()
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	dir := t.TempDir()
	if _, _, err := backupfile.Receive(ctx, silent, dir); !errors.Is(err, context.Canceled) {
		t.Errorf("got %v, want %v", err, context.Canceled)
	}
	wantEmpty(t, dir)
}

func TestReceiveNamesAnUnusableDirectory(t *testing.T) {
	t.Parallel()
	_, _, err := backupfile.Receive(t.Context(), new(bytes.Buffer), filepath.Join(t.TempDir(), "missing"))
	if !errors.Is(err, backupfile.ErrNoRoom) {
		t.Errorf("got %v, want %v", err, backupfile.ErrNoRoom)
	}
}

func wantEmpty(t *testing.T, dir string) {
	t.Helper()
	if left, err := os.ReadDir(dir); err != nil || len(left) > 0 {
		t.Errorf("got the files %v, %v; want none", left, err)
	}
}
