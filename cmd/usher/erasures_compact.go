package main

import (
	"context"
	"time"

	"github.com/spf13/cobra"

	"github.com/usher-audiences/usher/bus"
	"github.com/usher-audiences/usher/internal/bulk/erasure"
	"github.com/usher-audiences/usher/internal/control"
)

// erasureRemains is what no compaction removes.
const erasureRemains = "events and transitions that had been purged or trimmed before an erasure stay readable until NATS drops their files"

// compactionStatus is the output of `usher erasures status --json`.
type compactionStatus struct {
	Pending bool      `json:"pending"`
	Since   time.Time `json:"since,omitzero"`
	Due     time.Time `json:"due,omitzero"`
	Overdue bool      `json:"overdue"`
}

func newErasuresStatus(term *terminal) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "status",
		Short: "Show when old copies of erased data leave the disk",
		Long: `Show whether NATS's files still hold earlier copies of erased users' state, and
when the compaction that removes them is due.`,
		Example: "  usher erasures status",
		Args:    cobra.NoArgs,
	}
	cmd.Flags().BoolVar(&term.asJSON, "json", false, "print a JSON object: pending, since, due, overdue")
	return controlCommand(term, cmd, func(ctx context.Context, svc *control.Service, _ []string) error {
		c, err := svc.Conn().PendingCompaction(ctx)
		if err != nil {
			return err
		}
		status := compactionStatus{Pending: !c.Due.IsZero(), Since: c.Since.UTC(), Due: c.Due.UTC(), Overdue: c.Overdue}
		return term.result(status, "%s", describeCompaction(c, svc.Conn().Now()))
	})
}

func describeCompaction(c bus.Compaction, now time.Time) string {
	const waiting = "old copies of erased data are still in NATS's files; their removal "
	due := c.Due.UTC().Format(time.RFC3339)
	switch {
	case c.Due.IsZero():
		return "no erasure awaits a compaction; " + erasureRemains
	case c.Overdue:
		return waiting + "was due at " + due + ": see the log of partition 0's owner"
	case c.Due.After(now):
		return waiting + "begins at " + due + ", or now with `usher erasures compact`"
	}
	return waiting + "is due now"
}

// sayIfCompactionWaits tells the user of `usher forget` if the old copies do not leave at once.
func sayIfCompactionWaits(ctx context.Context, term *terminal, conn *bus.Conn) {
	c, err := conn.PendingCompaction(ctx)
	if err != nil {
		term.say("could not read when the old copies leave the disk; try `usher erasures status`: %v", err)
		return
	}
	if c.Overdue || c.Due.After(conn.Now()) {
		term.say("%s", describeCompaction(c, conn.Now()))
	}
}

func newErasuresCompact(term *terminal) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "compact",
		Short: "Remove old copies of erased data from the disk now",
		Long: `Remove the earlier copies of erased users' state from NATS's files, and wait until
that is done. The nodes otherwise do it within a day, or at once if there are
at most 10,000 snapshots.

It rewrites the affected snapshot shards, so run it once after many erasures.
Events and transitions that had been purged or trimmed before an erasure stay
readable until NATS drops their files. If the command is interrupted, the nodes
go on.`,
		Example: "  usher forget u_42 --linked && usher erasures compact",
		Args:    cobra.NoArgs,
	}
	return controlCommand(term, cmd, func(ctx context.Context, svc *control.Service, _ []string) error {
		found, err := erasure.Compact(ctx, svc, cliActor(), func() { term.say("waiting for partition 0's owner, which logs any failure and retries") })
		switch {
		case err != nil:
			return err
		case found:
			term.say("removed the old copies of erased data from the files of snapshots, checkpoints and syncs; a cluster's replication logs follow at their next compaction")
			term.say("%s", erasureRemains)
		default:
			term.say("%s", describeCompaction(bus.Compaction{}, time.Time{}))
		}
		return nil
	})
}
