package main

import (
	"context"

	"github.com/nats-io/nats.go"
	"github.com/spf13/cobra"

	"github.com/usher-audiences/usher/cluster/node"
)

func newReconcile(term *terminal) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "reconcile",
		Short: "Repair stored memberships from user state",
		Long: `Compare all stored memberships with user state, and repair each difference with
one transition: the lost one without its reasons, or one with cause reconciled.
They differ only after data loss, such as a power loss or a purged stream.

Nodes do this automatically when they detect a loss, and after a crash of an
embedded server. Run it yourself after all separate NATS servers lost power. The
nodes keep serving meanwhile.`,
		Example: `  usher reconcile`,
		Args:    cobra.NoArgs,
	}
	return natsCommand(cmd, func(ctx context.Context, nc *nats.Conn, _ []string) error {
		ended, err := node.Reconcile(ctx, nc)
		if err != nil {
			return err
		}
		if ended == 0 {
			term.print("all memberships match the user state")
			return nil
		}
		term.print("%s differed from the user state; each was repaired with a transition", count(ended, "membership"))
		return nil
	})
}
