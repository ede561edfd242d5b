package main

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"strconv"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/spf13/cobra"

	"github.com/usher-audiences/usher/bus"
	"github.com/usher-audiences/usher/cluster/node"
	"github.com/usher-audiences/usher/rules/membership"
)

func newVersions(term *terminal) *cobra.Command {
	var wanted uint64 // 0 lists all versions
	cmd := &cobra.Command{
		Use:     "history AUDIENCE [VERSION]",
		Aliases: []string{"versions"},
		Short:   "List or print the earlier versions of a definition",
		Long: `List the versions of an audience, including a deleted one, with time and author,
newest first. With VERSION, print that definition with its comments. Apply it to
roll back.`,
		Example: `  usher history big-cart
  usher history big-cart 2 | usher apply -`,
		Args: cobra.RangeArgs(1, 2),
		PreRunE: func(_ *cobra.Command, args []string) (err error) {
			if len(args) == 2 {
				if wanted, err = strconv.ParseUint(args[1], 10, 64); err != nil || wanted == 0 {
					return usagef("VERSION %q: expected a number from `usher history %s`", args[1], args[0])
				}
			}
			return nil
		},
	}
	cmd.Flags().BoolVar(&term.asJSON, "json", false, "print one JSON object per line")
	return natsCommand(cmd, func(ctx context.Context, nc *nats.Conn, args []string) error {
		return versions(ctx, term, nc, definitionKey(args[0]), wanted)
	})
}

func versions(ctx context.Context, term *terminal, nc *nats.Conn, key membership.AudienceKey, wanted uint64) error {
	found := 0
	for before, first := uint64(0), true; first || before > 0; first = false {
		page, err := node.Versions(ctx, nc, key, before)
		if err != nil {
			return err
		}
		for i := range page.Versions {
			v := &page.Versions[i]
			if wanted > 0 {
				if v.Version == wanted && v.Change != "removed" {
					return printVersion(term, v)
				}
				continue
			}
			if found == 0 && !term.asJSON {
				term.print("%8s %-8s %-19s %-16s %s", "VERSION", "CHANGE", "AT", "BY", "REVISION")
			}
			found++
			if err := term.result(v, "%8d %-8s %-19s %-16s %d", v.Version, v.Change, v.At.Local().Format(time.DateTime), cmp.Or(v.By, "-"), v.Revision); err != nil {
				return err
			}
		}
		before = page.Next
	}
	switch {
	case found > 0:
		return nil
	case wanted > 0:
		return &remedyError{fmt.Errorf("%s has no version %d", oneLine(string(key)), wanted), "`usher history " + oneLine(string(key)) + "` lists them"}
	default:
		return &remedyError{fmt.Errorf("%s: %w", oneLine(string(key)), bus.ErrUnknownAudience), "`usher get` lists the audiences"}
	}
}

func printVersion(term *terminal, v *bus.Version) error {
	if term.asJSON || term.outTerminal {
		return printResult(term, v, func(*terminal, *bus.Version) { term.lines(v.YAML) })
	}
	_, err := io.WriteString(term.out, v.YAML) // unescaped, so that it can be applied again
	return err
}
