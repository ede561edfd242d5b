// Package backupfile creates and names backup files. Package backup defines their format.
package backupfile

import (
	"context"
	"errors"
	"io"
	"os"
	"path/filepath"
	"time"

	"github.com/usher-audiences/usher/bus"
	"github.com/usher-audiences/usher/bus/backup"
)

// Write backs up an installation to path. The file appears only when it is complete, and
// only its owner can read it. Stopped selects [backup.WriteStopped].
func Write(ctx context.Context, conn *bus.Conn, path string, stopped bool, progress func(backup.Progress)) (*backup.Manifest, error) {
	part := path + ".part"
	file, err := os.OpenFile(part, os.O_CREATE|os.O_WRONLY|os.O_TRUNC, 0o600)
	if err != nil {
		return nil, err
	}
	m, err := WriteTo(ctx, conn, file, stopped, progress)
	if err == nil {
		err = file.Sync()
	}
	if err = errors.Join(err, file.Close()); err == nil {
		err = os.Rename(part, path)
	}
	if err != nil {
		return nil, errors.Join(err, os.Remove(part))
	}
	return m, nil
}

// WriteTo is [Write] for a stream. A restore refuses what a failure leaves there.
func WriteTo(ctx context.Context, conn *bus.Conn, to io.Writer, stopped bool, progress func(backup.Progress)) (*backup.Manifest, error) {
	if stopped {
		return backup.WriteStopped(ctx, conn, to, progress)
	}
	return backup.Write(ctx, conn, to, progress)
}

// SafetyPath returns a new name for the safety copy of a restore: next to the backup, or in
// the temporary directory if the backup is on read-only storage.
func SafetyPath(backupPath string) string {
	path, err := SafetyPathIn(filepath.Dir(backupPath))
	if err != nil {
		return filepath.Join(os.TempDir(), safetyName())
	}
	return path
}

// SafetyPathIn returns a new name for the safety copy in a directory, or an error unless that is writable.
func SafetyPathIn(dir string) (string, error) {
	probe, err := os.CreateTemp(dir, ".usher-")
	if err != nil {
		return "", err
	}
	return filepath.Join(dir, safetyName()), errors.Join(probe.Close(), os.Remove(probe.Name()))
}

func safetyName() string {
	return "usher-before-restore-" + time.Now().UTC().Format("20060102-150405.000") + ".zip"
}
