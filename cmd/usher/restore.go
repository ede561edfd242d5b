package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"strings"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/spf13/cobra"

	"github.com/usher-audiences/usher"
	"github.com/usher-audiences/usher/bus"
	"github.com/usher-audiences/usher/bus/backup"
	"github.com/usher-audiences/usher/cluster/node"
	"github.com/usher-audiences/usher/internal/campaign/schedule"
	"github.com/usher-audiences/usher/internal/control"
	"github.com/usher-audiences/usher/internal/control/secret"
	"github.com/usher-audiences/usher/internal/destination"
	"github.com/usher-audiences/usher/internal/ops/backupfile"
	"github.com/usher-audiences/usher/internal/ops/datadir"
	"github.com/usher-audiences/usher/internal/wire/forwarding"
)

// restoreWaitMax is how long a restore waits for external servers to start and elect a leader.
const restoreWaitMax = time.Minute

type restoreFlags struct {
	connFlags
	data     string
	replace  bool
	copied   bool
	moved    bool
	save     string
	erasures string
}

func newRestore(term *terminal) *cobra.Command {
	var flags restoreFlags
	cmd := &cobra.Command{
		Use:   "restore FILE",
		Short: "Restore an installation from a backup",
		Long: `Restore a FILE written by 'usher backup', either into a new directory for
'usher serve --data' or onto external NATS servers (2.15 or later, with the
nodes' credentials). Start the nodes afterwards. With - as FILE, the backup is
read from standard input into a temporary file, and checked before any change.

Everything stored after the backup is lost, and credentials revoked or accounts
removed since then work again. Producers can resend events: those already in the
backup are deduplicated by messageId. Overdue exits are published at once.

The installation gets a new id, so that a drill cannot take the consumer of
production's 'usher forward'. --moved keeps the backup's id, and --replace that
of the replaced installation. The output has the flags for each forwarder.

Destinations come back paused, because the backup does not know who has had a
message, or left, since. 'usher destinations resume' or 'skip' continues each.
--moved leaves them running (docs/scale.md). To start from a copy of a data
directory instead of a FILE, first pass it with --copied.

--replace overwrites an existing installation; stop all nodes first. It says how
many events it discards, verifies that the servers accept the backup, saves the
current installation to a file, and rolls back to that file if the restore fails
or is interrupted.

Users erased since the backup are erased again if they are on the erasure list
of the installation that --replace overwrites, or in the file of --erasures.`,
		Example: `  usher restore usher-monday.zip --data ./usher-data
  usher restore usher-monday.zip --nats nats://n1:4222 --user usher --password "$PASSWORD"
  docker run --rm -i -v usher-data:/data usher restore - --data /data < usher-monday.zip`,
		Args: cobra.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			if flags.copied {
				if flags.data != "" || flags.replace || flags.moved || flags.save != "" || flags.erasures != "" || cmd.Flags().Changed("nats") {
					return usagef("--copied takes only the directory: usher restore --copied DIR")
				}
				return restoreCopy(cmd.Context(), term, &flags.connFlags, args[0])
			}
			if (flags.data != "") == cmd.Flags().Changed("nats") {
				return usagef("give exactly one target: --data DIR for `usher serve`, or --nats URL for external servers")
			}
			if flags.data != "" && flags.replace {
				return usagef("--replace needs --nats; with --data, restore into a new directory")
			}
			if flags.save != "" && !flags.replace {
				return usagef("--save needs --replace")
			}
			return restore(cmd.Context(), term, flags, args[0])
		},
	}
	flags.addClientFlags(cmd)
	f := cmd.Flags()
	f.Lookup("nats").DefValue = "" // either this or --data is required
	f.BoolVar(&flags.replace, "replace", false, "with --nats: replace the existing installation and all of its data")
	f.BoolVar(&flags.copied, "copied", false, "the argument is a copy of a data directory: pause its destinations and give it a new id, in place")
	f.BoolVar(&flags.moved, "moved", false, "FILE is from 'usher backup --stopped', and that node never runs again: pause nothing")
	f.StringVar(&flags.save, "save", "", "with --replace: new `FILE` for the safety copy; by default next to the backup, or for - in the working directory")
	f.StringVar(&flags.data, "data", "", "new `DIR` for the embedded server of 'usher serve'")
	f.StringVar(&flags.erasures, "erasures", "", "`FILE` from 'usher erasures export': erase its users again")
	markAlternatives(f, []string{"nats", "replace", "save"}, []string{"data"})
	markAlternatives(f, []string{"nats", "replace", "save", "data", "erasures", "moved"}, []string{"copied"})
	return cmd
}

func restore(ctx context.Context, term *terminal, flags restoreFlags, path string) error {
	var err error
	if flags.replace && flags.save == "" {
		if flags.save, err = safetyPath(path); err != nil {
			return err
		}
	}
	file, release, err := openBackup(ctx, term, path)
	if err != nil {
		return err
	}
	defer release()
	file.Moved = flags.moved
	erasures, err := erasureOptions(term, flags.erasures, file)
	if err != nil {
		return err
	}
	begun := time.Now()
	load := func(conn *bus.Conn) error { return restoreOn(ctx, term, conn, file, flags, erasures) }
	if flags.data != "" {
		err = datadir.Restore(ctx, flags.data, file.Manifest.Partitions, newLogger(term, "text"), load)
	} else {
		var conn *bus.Conn
		if conn, err = flags.awaitServers(ctx, term, restoreWaitMax); err != nil {
			return err
		}
		defer conn.Close()
		err = load(conn)
	}
	if err != nil {
		err = explainRestore(err)
		if ctx.Err() != nil { // an interruption is not reported otherwise
			term.say("usher: %v", err)
			return context.Cause(ctx)
		}
		return err
	}
	term.print("restored %s from the backup of %s in %v", count(file.Manifest.Messages(), "message"),
		file.Manifest.Ended.Local().Format(time.DateTime), time.Since(begun).Round(time.Millisecond))
	if file.Manifest.Partial {
		term.say("warning: this file is the safety copy of an incomplete installation; `usher serve` names the missing streams")
	}
	return nil
}

// safetyPath returns the default of --save.
func safetyPath(backupPath string) (string, error) {
	if backupPath != standardStream {
		return backupfile.SafetyPath(backupPath), nil
	}
	path, err := backupfile.SafetyPathIn(".")
	if err != nil { // a container's temporary directory is no alternative, because it ends with the container
		return "", usagef("the working directory cannot hold the safety copy: pass --save FILE, in a container on a volume (%w)", err)
	}
	return path, nil
}

// openBackup opens and verifies a file, or standard input. The caller must call release.
func openBackup(ctx context.Context, term *terminal, path string) (file *backup.File, release func(), err error) {
	if path == standardStream {
		return receiveBackup(ctx, term)
	}
	if file, err = backup.Open(path); err != nil {
		return nil, nil, remedies{
			{backup.ErrNoBackup, "use a file written by `usher backup`; a .part file is an interrupted backup and cannot be restored"},
			{backup.ErrDamaged, "nothing was changed; use another copy or another backup"},
		}.addTo(err)
	}
	return file, func() { _ = file.Close() }, nil // read only
}

func receiveBackup(ctx context.Context, term *terminal) (file *backup.File, release func(), err error) {
	if term.inTerminal() {
		return nil, nil, usagef("standard input is a terminal: redirect a backup to it, and use docker or kubectl with -i and without -t")
	}
	ctx, stop := untilHangUp(ctx)
	defer stop()
	file, release, err = backupfile.Receive(ctx, term.in, os.TempDir())
	if err != nil {
		return nil, nil, remedies{
			{backup.ErrNoBackup, "nothing was changed; send the whole output of `usher backup`, with docker or kubectl through -i and without -t"},
			{backup.ErrDamaged, "nothing was changed; use another copy or another backup"},
			{backupfile.ErrNoRoom, "nothing was changed; set TMPDIR to a writable directory with room for the whole backup"},
		}.addTo(fmt.Errorf("standard input: %w", err))
	}
	return file, release, nil
}

// awaitServers connects as a node does: it retries while no server is reachable or the cluster has no leader.
func (f restoreFlags) awaitServers(ctx context.Context, term *terminal, limit time.Duration) (*bus.Conn, error) {
	unnamed := f.connFlags
	unnamed.installation = "" // its check needs a leader, so it follows the wait
	cfg, err := unnamed.busConfig()
	if err != nil {
		return nil, err
	}
	cfg.Logger, cfg.ConnectPatience = controlConfig(term).Logger, limit
	conn, err := bus.Connect(ctx, cfg)
	switch {
	case err != nil && ctx.Err() != nil:
		return nil, context.Cause(ctx)
	case bus.Passes(err):
		err = fmt.Errorf("nothing was restored: NATS was not ready within %v: %w", limit, err)
		return nil, &remedyError{err, "start all NATS servers and restore again. Start no node before that: on empty servers it creates an empty installation"}
	case err != nil:
		return nil, f.withRemedy(err)
	}
	if _, err := f.busConfig(); err != nil { // checks --installation
		conn.Close()
		return nil, err
	}
	return conn, nil
}

// explainRestore adds the remedy for a failed restore.
func explainRestore(err error) error {
	known := remedies{
		{nats.ErrPermissionViolation, "only the nodes' user may restore, as in deploy/nats/nodes.conf"},
		{backup.ErrUnfinished, "nodes refuse to start until a restore succeeds: fix the cause and restore again (docs/backup.md)"},
		{backup.ErrRolledBack, "the previous installation is back in place, and nodes can start on it"},
		{datadir.ErrNotEmpty, "restore into a new or empty directory"},
		{backup.ErrNotEmpty, "restore onto empty servers, or add --replace to overwrite this installation"},
	}
	if !errors.Is(err, context.Canceled) { // an interrupted step needs no remedy
		known = append(known, remedies{
			{backup.ErrTrial, "if storage is short, free disk space or raise max_file_store: the trial needs room for the backup's largest stream beside the installation"},
			{backup.ErrSave, "--save FILE chooses another location for the safety copy"},
		}...)
	}
	return known.addTo(err)
}

// restoreOn restores onto external servers or an embedded one.
func restoreOn(ctx context.Context, term *terminal, conn *bus.Conn, file *backup.File, flags restoreFlags, erasures backup.ErasureOptions) (err error) {
	if flags.replace {
		err = replace(ctx, term, conn, file, flags.save, erasures)
	} else {
		err = file.RestoreWith(ctx, conn, newBackupProgress(term), erasures)
	}
	if err != nil {
		return err
	}
	ctx = context.WithoutCancel(ctx) // the restore has succeeded
	if flags.installation != "" {
		if err := conn.Restoration().SetName(ctx, flags.installation); err != nil {
			term.say("warning: the installation has the backup's name (docs/scale.md#staging): %v", err)
		}
	}
	if !file.Moved {
		reportRestored(ctx, term, conn)
		term.say("%s", describeForwarding(&file.Manifest, flags.replace))
	}
	if inst, err := conn.Installation(ctx); err == nil && inst.Replicas == 1 && conn.NATS().ConnectedClusterName() != "" {
		term.say("the backup has one replica, so each stream is on one server only: start a node with --replicas 3 to replicate them")
	}
	return nil
}

func replace(ctx context.Context, term *terminal, conn *bus.Conn, file *backup.File, save string, erasures backup.ErasureOptions) error {
	saved := "the previous installation is"
	if errors.Is(conn.Restoration().Check(ctx), bus.ErrRestoreIncomplete) {
		saved = "the partial streams of the unfinished restore are"
	}
	options := backup.ReplaceOptions{SavePath: save, Erasures: erasures, Progress: newBackupProgress(term)}
	options.Discarding = func(d backup.Discarded, err error) {
		if ctx.Err() == nil {
			term.say("%s", describeDiscarded(d, err, save))
		}
	}
	options.CheckIdle = func(ctx context.Context) error {
		switch _, err := node.Status(ctx, conn.NATS()); {
		case errors.Is(err, node.ErrNobody):
			return nil
		case ctx.Err() != nil:
			return ctx.Err()
		default:
			return &remedyError{errors.Join(errors.New("nodes are running on this installation"), err), "stop all nodes first: they would write their in-memory state into the restored installation"}
		}
	}
	err := file.ReplaceWith(ctx, conn, options)
	if _, missing := os.Stat(save); missing == nil && !errors.Is(err, backup.ErrUnchanged) {
		term.say("%s saved in %s; the file contains personal data, so delete it when you no longer need it", saved, save)
	}
	return err
}

// describeDiscarded says what a replacement discards, and that the safety copy at the path keeps it.
func describeDiscarded(d backup.Discarded, failure error, path string) string {
	kept := "the safety copy " + path + " will keep the current data; Ctrl-C cancels the restore"
	if failure != nil {
		return fmt.Sprintf("this discards everything since the backup, which could not be counted: %v\n%s", failure, kept)
	}
	if d.First.IsZero() && !d.Purged {
		return "the logs have received no event or trait update since the backup"
	}
	text := fmt.Sprintf("this discards %s and %s", count(d.Events, "event"), count(d.TraitUpdates, "trait update"))
	if !d.First.IsZero() {
		text += fmt.Sprintf(", received from %s to %s", d.First.Local().Format(time.DateTime), d.Last.Local().Format(time.DateTime))
	}
	if d.Purged {
		text += ", and the effects of any others since the backup that the logs no longer retain"
	}
	return text + "\n" + kept
}

// reportRestored names what has returned to an earlier state: write keys, accounts, secrets and destinations.
func reportRestored(ctx context.Context, term *terminal, conn *bus.Conn) {
	term.say("credentials are as they were in the backup: write keys and tokens of any scope revoked since then work again, and so do removed accounts and old passwords")
	if keys, err := conn.WriteKeys().List(ctx); err == nil {
		for i := range keys {
			term.say("  write key  %s", oneLine(keys[i].Name))
		}
	}
	if accounts, err := conn.Accounts().List(ctx); err == nil {
		for i := range accounts {
			term.say("  account    %s", oneLine(accounts[i].Name))
		}
	}
	term.say("review them with `usher keys`, `usher tokens` and `usher accounts`")
	if stored, _ := secret.NewStore(conn, secret.Keys{}).List(ctx); len(stored) > 0 {
		term.say("stored secrets need the original key: put %s in the data directory, or pass `usher serve --secrets-key-file` or USHER_SECRETS_KEY", secret.KeyFile)
	}
	paused := reportPaused(ctx, term, conn)
	reportAnnouncements(ctx, term, conn, paused)
}

// reportAnnouncements names the running announcements, whose entries since the backup happen again. An ended one
// has no members to send to, and a future one has sent nothing.
func reportAnnouncements(ctx context.Context, term *terminal, conn *bus.Conn, paused []destination.Status) {
	_, definitions, err := conn.Definitions().Current(ctx)
	if err != nil { // a backup that needs a migration has no announcements
		return
	}
	schedules := control.New(conn, control.Config{}).Schedules(definitions)
	for _, d := range definitions {
		if s := schedules[d.Audience]; d.Announces() && s.Is(schedule.Running) {
			term.say("warning: the announcement %s started at %s, and `resume` would send it again to all who got it since the backup\n  %s",
				d.Audience, s.Format(s.Start), announcementAdvice(d.Audience, paused))
		}
	}
}

// announcementAdvice advises a skip, unless that would drop messages which wait for their sending hours.
func announcementAdvice(announced usher.AudienceKey, paused []destination.Status) string {
	for i := range paused {
		s := &paused[i]
		sendsIt := s.Audience == announced || s.Follows == announced
		if sendsIt && s.MayHaveWaiting() {
			return "but `skip` would drop the waiting messages of " + s.Name + ": see above"
		}
	}
	return "continue its triggers with `usher destinations skip NAME`, once its members have entered again; " +
		"those who have not had it then get nothing"
}

// assumedLag is how far behind a forwarder is taken to have been, if a backup lacks its position.
const assumedLag = time.Minute

// describeForwarding says from when `usher forward` must repeat messages. Unless the restore has replaced an
// installation, its id is new, and the flags depend on whether the original still runs.
func describeForwarding(m *backup.Manifest, replaced bool) string {
	const order = "stop each `usher forward` before you start the nodes"
	if len(m.Forwarders) == 0 {
		text := fmt.Sprintf("if you forward a stream, %s. Then start it with --start-time %s, or earlier if it was stopped or behind at that time",
			order, m.Begun.Add(-assumedLag).UTC().Format(time.RFC3339))
		if replaced {
			return text
		}
		return text + ". In a drill, leave the original's running, and give this one's another --consumer. " +
			"After a real loss, add the --take-over CODE that its refusal names"
	}
	var lost, drill []string
	for _, f := range m.Forwarders {
		consumer, from := oneLine(f.Consumer), f.From.UTC().Format(time.RFC3339Nano)
		label := fmt.Sprintf("  stream %s, consumer %s:", oneLine(f.Stream), consumer)
		lost = append(lost, fmt.Sprintf("%s --start-time %s", label, from))
		drill = append(drill, fmt.Sprintf("%s --consumer %s-drill --start-time %s", label, consumer, from))
	}
	if replaced {
		return "the backup lacks what was forwarded since; " + order + ", and then start it with its time:\n" + strings.Join(lost, "\n")
	}
	return strings.Join([]string{
		"the backup lacks what was forwarded since, and this installation has a new id",
		"in a drill, leave the original's forwarders running, and start further ones for this installation with:",
		strings.Join(drill, "\n"),
		"after a real loss, " + order + ". Then start it with its time, and the --take-over CODE that its refusal names:",
		strings.Join(lost, "\n"),
	}, "\n")
}

// restoreCopy prepares a copy of a stopped node's data directory.
func restoreCopy(ctx context.Context, term *terminal, flags *connFlags, dir string) error {
	return flags.withDirectory(ctx, term, datadir.Use, dir, func(conn *bus.Conn) error {
		if err := conn.Restoration().PauseTriggers(ctx, time.Time{}); err != nil {
			return err
		}
		if err := conn.Restoration().AssignIdentity(ctx); err != nil {
			return err
		}
		var copied backup.Manifest
		if _, err := conn.Records(forwarding.RecordKind).GetJSON(ctx, forwarding.PositionsKey, &copied.Forwarders); err != nil {
			return err
		}
		reportRestored(ctx, term, conn)
		if len(copied.Forwarders) > 0 {
			term.say("%s", describeForwarding(&copied, false))
		}
		term.print("%s is ready for `usher serve --data`", dir)
		return nil
	})
}
