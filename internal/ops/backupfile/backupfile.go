// Package backupfile creates and names backup files. Package backup defines their format.
package backupfile

import (
	"context"
	"errors"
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
	write := backup.Write
	if stopped {
		write = backup.WriteStopped
	}
	m, err := write(ctx, conn, file, progress)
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

// SafetyPath returns a new name for the safety copy of a restore: next to the backup, or in
// the temporary directory if the backup is on read-only storage.
func SafetyPath(backupPath string) string {
	dir := filepath.Dir(backupPath)
	if probe, err := os.CreateTemp(dir, ".usher-"); err != nil || errors.Join(probe.Close(), os.Remove(probe.Name())) != nil {
		dir = os.TempDir()
	}
	return filepath.Join(dir, "usher-before-restore-"+time.Now().UTC().Format("20060102-150405.000")+".zip")
}
