package main

import (
	"context"

	"github.com/nats-io/nats.go"
	"github.com/spf13/cobra"

	"github.com/usher-audiences/usher/internal/control"
)

// withSubcommands completes a command that only groups others. By itself, it prints its help.
func withSubcommands(cmd *cobra.Command, subcommands ...*cobra.Command) *cobra.Command {
	cmd.Args = noCommand
	cmd.RunE = func(cmd *cobra.Command, _ []string) error { return cmd.Help() }
	for _, sub := range subcommands {
		sub.Args = asUsage(sub.Args)
		cmd.AddCommand(sub)
	}
	return cmd
}

// controlCommand completes a command that connects to an installation, and then calls do. Checks that
// need no connection belong in its PreRunE.
func controlCommand(term *terminal, cmd *cobra.Command, do func(ctx context.Context, svc *control.Service, args []string) error) *cobra.Command {
	var flags connFlags
	flags.addClientFlags(cmd)
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		return flags.withControl(cmd.Context(), term, func(svc *control.Service) error { return do(cmd.Context(), svc, args) })
	}
	return cmd
}

// natsCommand is [controlCommand] for a command that only queries the nodes.
func natsCommand(cmd *cobra.Command, do func(ctx context.Context, nc *nats.Conn, args []string) error) *cobra.Command {
	var flags connFlags
	flags.addClientFlags(cmd)
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		nc, err := flags.conn()
		if err != nil {
			return flags.withRemedy(err)
		}
		defer nc.Close()
		return flags.withRemedy(do(cmd.Context(), nc, args))
	}
	return cmd
}

// removeCommand completes a command that removes the object which its argument names, and then says done. The
// optional remedy is for an unknown name.
func removeCommand(term *terminal, cmd *cobra.Command, remove func(*control.Service, context.Context, control.Actor, string) error, done, remedy string) *cobra.Command {
	cmd.Args = cobra.ExactArgs(1)
	return controlCommand(term, cmd, func(ctx context.Context, svc *control.Service, args []string) error {
		err := remove(svc, ctx, cliActor(), args[0])
		if control.CodeOf(err) == control.CodeNotFound && remedy != "" {
			return &remedyError{err, remedy}
		}
		if err == nil {
			term.say("%s", done)
		}
		return err
	})
}

// listCommand completes a command that prints each item. With --json, it prints them under the noun's plural.
func listCommand[T any](term *terminal, cmd *cobra.Command, noun string, list func(context.Context, *control.Service) ([]T, error), show func(*T)) *cobra.Command {
	cmd.Flags().BoolVar(&term.asJSON, "json", false, "print a JSON object")
	return controlCommand(term, cmd, func(ctx context.Context, svc *control.Service, _ []string) error {
		all, err := list(ctx, svc)
		if err != nil {
			return err
		}
		if term.asJSON {
			return term.object(map[string]any{noun + "s": append([]T{}, all...)})
		}
		term.say("%s", count(len(all), noun))
		for i := range all {
			show(&all[i])
		}
		return nil
	})
}
