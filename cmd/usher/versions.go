package main

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"strconv"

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
	err := eachVersion(ctx, nc, key, func(v *bus.Version) (more bool, err error) {
		if wanted > 0 && (v.Version != wanted || v.Change == "removed") {
			return true, nil
		}
		if found++; wanted > 0 && !term.asJSON {
			if term.outTerminal {
				term.lines(v.YAML)
				return false, nil
			}
			_, err := io.WriteString(term.out, v.YAML) // unescaped, so that it can be applied again
			return false, err
		}
		if term.asJSON {
			return wanted == 0, term.object(v)
		}
		if found == 1 {
			term.print("%8s %-8s %-19s %-16s %s", "VERSION", "CHANGE", "AT", "BY", "REVISION")
		}
		term.print("%8d %-8s %-19s %-16s %d", v.Version, v.Change, v.At.Local().Format("2006-01-02 15:04:05"), cmp.Or(v.By, "-"), v.Revision)
		return true, nil
	})
	switch {
	case err != nil || found > 0:
		return err
	case wanted > 0:
		return &remedyError{fmt.Errorf("%s has no version %d", oneLine(string(key)), wanted), "`usher history " + oneLine(string(key)) + "` lists them"}
	default:
		return &remedyError{fmt.Errorf("%s: %w", oneLine(string(key)), bus.ErrUnknownAudience), "`usher get` lists the audiences"}
	}
}

// eachVersion calls each with an audience's versions, newest first, until it returns false.
func eachVersion(ctx context.Context, nc *nats.Conn, key membership.AudienceKey, each func(*bus.Version) (more bool, err error)) error {
	for before, first := uint64(0), true; first || before > 0; first = false {
		found, err := node.Versions(ctx, nc, key, before)
		if err != nil {
			return err
		}
		for i := range found.Versions {
			if more, err := each(&found.Versions[i]); err != nil || !more {
				return err
			}
		}
		before = found.Next
	}
	return nil
}
