// Package datadir works on the data directory of an embedded server while no node runs. If root does that in
// another user's directory, the files that it creates there get that owner, so that the node can open them.
package datadir

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"os"
	"path/filepath"
	"slices"

	"github.com/usher-audiences/usher/bus"
	"github.com/usher-audiences/usher/bus/embedded"
)

// ErrNotEmpty is wrapped by the error of a restore into a directory that has other files.
var ErrNotEmpty = errors.New("not empty")

// Read runs an embedded server on the directory, without a listener, until do returns.
func Read(ctx context.Context, dir string, log *slog.Logger, do func(*bus.Conn) error) error {
	return keepingOwner(dir, func() error {
		server, err := embedded.Start(embedded.Config{Data: dir, Partitions: 1, Logger: log}) // nothing is published to a user's subject
		if err != nil {
			return err
		}
		return errors.Join(connect(ctx, server, log, do), server.Shutdown())
	})
}

// Use is [Read] for a function that may erase users, so it removes the local copy first.
func Use(ctx context.Context, dir string, log *slog.Logger, do func(*bus.Conn) error) error {
	return Read(ctx, dir, log, func(conn *bus.Conn) error {
		if err := bus.RemoveLocalCopy(filepath.Join(dir, bus.LocalCopyDir)); err != nil {
			return err
		}
		return do(conn)
	})
}

// Restore prepares a new or empty directory, and calls restore with a connection to an
// embedded server on it. If that fails, only [FailedRestoreFile] is left.
func Restore(ctx context.Context, dir string, partitions int, log *slog.Logger, restore func(*bus.Conn) error) error {
	found, err := dataEntries(dir)
	if err != nil {
		return err
	}
	if len(found) > 0 {
		return fmt.Errorf("%s is %w: it contains %s", dir, ErrNotEmpty, found[0].Name())
	}
	if err := os.RemoveAll(filepath.Join(dir, FailedRestoreFile)); err != nil {
		return err
	}
	return keepingOwner(dir, func() error {
		server, err := embedded.Start(embedded.Config{Data: dir, Partitions: partitions, Logger: log})
		if err != nil {
			return err
		}
		if err := connect(ctx, server, log, restore); err != nil {
			return errors.Join(err, server.Shutdown(), discardRestore(dir))
		}
		return server.Shutdown()
	})
}

func connect(ctx context.Context, server *embedded.Server, log *slog.Logger, do func(*bus.Conn) error) error {
	conn, err := bus.Connect(ctx, bus.Config{InProcess: server.InProcess(), Logger: log})
	if err != nil {
		return err
	}
	defer conn.Close()
	return do(conn)
}

// FailedRestoreFile is all that a failed restore leaves in a data directory. A node
// refuses a directory that has files but no installation; the next restore accepts it.
const FailedRestoreFile = "RESTORE-FAILED"

// dataEntries lists a data directory, without the entries that a restore ignores.
func dataEntries(dir string) ([]os.DirEntry, error) {
	found, err := os.ReadDir(dir)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	return slices.DeleteFunc(found, func(e os.DirEntry) bool { return e.Name() == FailedRestoreFile || e.Name() == "lost+found" }), err
}

// discardRestore replaces a partly restored directory's contents with FailedRestoreFile,
// which is empty so that it fits on a full disk.
func discardRestore(dir string) error {
	if err := os.WriteFile(filepath.Join(dir, FailedRestoreFile), nil, 0o600); err != nil {
		return err // the partial streams stay, and their marker keeps nodes from starting
	}
	found, err := dataEntries(dir)
	for _, entry := range found {
		err = errors.Join(err, os.RemoveAll(filepath.Join(dir, entry.Name())))
	}
	return err
}
