package main

import (
	"context"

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

// controlCommand completes a command that connects to an installation, and then calls do.
func controlCommand(term *terminal, cmd *cobra.Command, do func(ctx context.Context, svc *control.Service, args []string) error) *cobra.Command {
	var flags connFlags
	flags.addClientFlags(cmd)
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		return flags.withControl(cmd.Context(), term, func(svc *control.Service) error { return do(cmd.Context(), svc, args) })
	}
	return cmd
}

// listCommand completes a command that prints each item. With --json, it prints them under the noun's plural.
func listCommand[T any](term *terminal, cmd *cobra.Command, noun string, list func(context.Context, *control.Service) ([]T, error), show func(*T)) *cobra.Command {
	asJSON := cmd.Flags().Bool("json", false, "print a JSON object")
	return controlCommand(term, cmd, func(ctx context.Context, svc *control.Service, _ []string) error {
		all, err := list(ctx, svc)
		if err != nil {
			return err
		}
		if *asJSON {
			return term.object(map[string]any{noun + "s": append([]T{}, all...)})
		}
		term.say("%s", count(len(all), noun))
		for i := range all {
			show(&all[i])
		}
		return nil
	})
}
