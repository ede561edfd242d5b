package main

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"os"
	"path/filepath"
	"time"

	"github.com/spf13/cobra"

	"github.com/usher-audiences/usher/bus"
	"github.com/usher-audiences/usher/bus/backup"
	"github.com/usher-audiences/usher/bus/embedded"
	"github.com/usher-audiences/usher/internal/ops/backupfile"
	"github.com/usher-audiences/usher/internal/ops/datadir"
)

// standardStream, in place of a backup's file, means standard output or input.
const standardStream = "-"

func newBackup(term *terminal) *cobra.Command {
	var flags connFlags
	var stopped string
	cmd := &cobra.Command{
		Use:   "backup FILE",
		Short: "Back up an installation to one file",
		Long: `Write the whole installation to FILE: events, user state, memberships,
definitions, write keys, accounts and the positions of durable consumers. Nodes
and producers keep running. 'usher restore' reads the file.

The backup is crash-consistent as of the moment the logs are read. FILE appears
only when it is complete. It contains personal data, including that of users
who are erased later, so only its owner can read it.

With - as FILE, the backup goes to standard output, as from a container. Check
the exit code: the output of a failed backup cannot be restored.

On external NATS servers, an operator's credentials are enough.

--stopped reads the data directory of a stopped 'usher serve' instead, as when
you move to a cluster (docs/scale.md).`,
		Example: `  usher backup usher-monday.zip
  usher backup --nats nats://n1:4222 --user operator --password "$PASSWORD" usher-monday.zip
  kubectl exec usher-0 -- usher backup - > usher-monday.zip`,
		Args: cobra.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			ctx := cmd.Context()
			if args[0] == standardStream {
				if term.outTerminal {
					return usagef("standard output is a terminal: redirect it to a file, and use docker or kubectl without -t (docker compose with -T)")
				}
				var stop func()
				ctx, stop = untilHangUp(ctx)
				defer stop()
			}
			write := func(conn *bus.Conn) error { return writeBackup(ctx, term, conn, args[0], stopped != "") }
			if stopped == "" {
				return flags.withBus(ctx, write)
			}
			if cmd.Flags().Changed("nats") {
				return usagef("give --stopped or --nats, not both")
			}
			err := flags.withDirectory(ctx, term, datadir.Read, stopped, write)
			if errors.Is(err, embedded.ErrInUse) {
				return &remedyError{embedded.ErrInUse, "stop the node and wait until it exits, or omit --stopped"}
			}
			return err
		},
	}
	flags.addClientFlags(cmd)
	// It is not named --data, because a running node's environment may have USHER_DATA.
	cmd.Flags().StringVar(&stopped, "stopped", "", "data `DIR` of a stopped 'usher serve', instead of --nats")
	markAlternatives(cmd.Flags(), []string{"nats"}, []string{"stopped"})
	return cmd
}

// directoryOpener is [datadir.Read] or [datadir.Use].
type directoryOpener func(ctx context.Context, dir string, log *slog.Logger, do func(*bus.Conn) error) error

// withDirectory is [connFlags.withBus] for the data directory of a stopped node.
func (a *connFlags) withDirectory(ctx context.Context, term *terminal, open directoryOpener, dir string, do func(*bus.Conn) error) error {
	if _, err := os.Stat(filepath.Join(dir, "jetstream")); err != nil {
		return usagef("%s is not a data directory of `usher serve`", dir)
	}
	return open(ctx, dir, newLogger(term, "text"), func(conn *bus.Conn) error {
		if a.installation != "" {
			if _, err := conn.CheckName(ctx, a.installation); err != nil {
				return err
			}
		}
		return do(conn)
	})
}

func writeBackup(ctx context.Context, term *terminal, conn *bus.Conn, path string, stopped bool) error {
	begun := time.Now()
	m, err := copyInstallation(ctx, term, conn, path, stopped)
	if bus.Passes(err) {
		return &remedyError{err, "the servers did not respond in time, perhaps during a failover: try again (no backup was made)"}
	}
	if err != nil {
		return err
	}
	size := int64(0)
	for i := range m.Streams {
		size += m.Streams[i].Bytes
	}
	summary := fmt.Sprintf("%s in %d streams, %.1f MB, in %v",
		count(m.Messages(), "message"), len(m.Streams), float64(size)/1e6, time.Since(begun).Round(time.Millisecond))
	if path == standardStream {
		term.say("backed up %s", summary)
	} else {
		term.print("%s: %s", path, summary)
	}
	if err := conn.CheckServerVersion(); err != nil {
		term.say("warning: these servers cannot restore this backup: %v", err)
	}
	return nil
}

// copyInstallation writes the backup to a new file, or to standard output.
func copyInstallation(ctx context.Context, term *terminal, conn *bus.Conn, path string, stopped bool) (*backup.Manifest, error) {
	if path == standardStream {
		return backupfile.WriteTo(ctx, conn, term.out, stopped, newBackupProgress(term))
	}
	_, err := os.Stat(path)
	if err == nil {
		return nil, &remedyError{fmt.Errorf("%s already exists", path), "choose another name: a backup never overwrites a file"}
	}
	if !errors.Is(err, fs.ErrNotExist) {
		return nil, err
	}
	return backupfile.Write(ctx, conn, path, stopped, newBackupProgress(term))
}

// newBackupProgress returns a callback that announces each phase and reports progress periodically.
func newBackupProgress(term *terminal) func(backup.Progress) {
	phases := map[backup.Phase]string{
		backup.Verifying:   "verifying that the servers accept the backup",
		backup.Saving:      "saving the current installation",
		backup.Restoring:   "restoring the backup",
		backup.RollingBack: "rolling back to the previous installation; do not interrupt",
	}
	last, phase := time.Now(), backup.Phase("")
	return func(p backup.Progress) {
		if p.Phase != phase {
			phase = p.Phase
			term.say("%s", phases[phase])
		}
		unit := "bytes"
		if phase == "" || phase == backup.Saving {
			unit = "messages"
		}
		if now := time.Now(); now.Sub(last) >= plainInterval {
			last = now
			term.say("%s: %d of %d %s", p.Stream, p.Done, p.Of, unit)
		}
	}
}
