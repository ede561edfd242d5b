package main

import (
	"context"

	"github.com/spf13/cobra"

	"github.com/usher-audiences/usher/internal/control"
	"github.com/usher-audiences/usher/internal/destination"
)

func newRetireForwarder(term *terminal) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "retire-forwarder STREAM/CONSUMER",
		Short: "Stop holding entries for a forwarder that is no longer needed",
		Long: `While an usher forward is silent, and after its return, triggers hold the
entries that follow a wait. Stop a forwarder that is no longer needed, and then
retire it: those entries are sent, and its next start holds none. Its consumer
stays. See docs/reference/destinations.md#after-a-gap.`,
		Example: "  usher destinations retire-forwarder ORDERS/usher-forward",
		Args:    cobra.ExactArgs(1),
	}
	return controlCommand(term, cmd, func(ctx context.Context, svc *control.Service, args []string) error {
		command := destination.Command{Name: args[0], By: cliActor().Name}
		if _, err := askNodeOnce[struct{}](ctx, svc.Conn(), destination.SubjectRetireForwarder, command); err != nil {
			return err
		}
		term.say("the forwarder %s is retired, and holds no entries unless it runs and stops again", args[0])
		return nil
	})
}
