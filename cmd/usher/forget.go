package main

import (
	"context"
	"fmt"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/spf13/cobra"

	"github.com/usher-audiences/usher/cluster/node"
	"github.com/usher-audiences/usher/internal/bulk/erasure"
	"github.com/usher-audiences/usher/internal/control"
	"github.com/usher-audiences/usher/rules/membership"
)

type forgetFlags struct {
	access
	ids    string
	linked bool
	asJSON bool
}

func newForget(con *console) *cobra.Command {
	var flags forgetFlags
	cmd := &cobra.Command{
		Use:   "forget [KEY...]",
		Short: "Erase users",
		Long: `Erase the events, traits, state and memberships of each KEY, permanently. No
transition is published, and pending webhook deliveries are cancelled.

Each KEY goes on the erasure list as a keyed hash, also one that is unknown.
Messages dated before the erasure are then dropped. Trait updates are dropped
until the user is active again, or until ` + "`usher erasures lift KEY`" + `.

Ids that were merged into KEY keep their events and name KEY. --linked erases
them too; for a shared device that includes the events of everyone who used it.
It reads every snapshot, so give many ids in one call. Activity of KEY that was
merged into another user belongs to that user and stays.

Unreadable messages in KEY's partition are deleted too, since they may be KEY's.
Earlier copies of the state leave the disk shortly afterwards. Older backups
keep everything. If the command fails or is interrupted, run it again.
docs/privacy.md has the whole procedure.`,
		Example: `  usher forget u_42 --linked
  usher forget --ids requests.txt --linked --json`,
		Args: cobra.ArbitraryArgs,
		RunE: func(cmd *cobra.Command, args []string) error {
			keys, err := userKeys(con, args, flags.ids)
			if err != nil {
				return err
			}
			return flags.withControl(cmd.Context(), con, func(svc *control.Service) error { return forget(cmd.Context(), con, svc, flags, keys) })
		},
	}
	flags.addClientFlags(cmd)
	cmd.Flags().StringVar(&flags.ids, "ids", "", "read ids from `FILE`, one per line; - is standard input")
	cmd.Flags().BoolVar(&flags.linked, "linked", false, "also erase the ids that were merged into these users")
	cmd.Flags().BoolVar(&flags.asJSON, "json", false, "write one JSON object per id: key, found, linked")
	return cmd
}

func forget(ctx context.Context, con *console, svc *control.Service, flags forgetFlags, keys []membership.UserKey) error {
	var remarks []string
	if len(keys) == 1 {
		remarks = whatStays(ctx, svc.Conn().NATS(), keys[0], flags)
	}
	shown := time.Now()
	sum, err := erasure.Erase(ctx, svc, cliActor(), &erasure.Request{
		Keys: keys, Linked: flags.linked,
		Each: func(r erasure.Result) error { return printErased(con, r, flags.asJSON) },
		Progress: func(status string) {
			if time.Since(shown) >= plainInterval {
				shown = time.Now()
				con.say("%s", status)
			}
		},
	})
	if sum.Done < sum.Total {
		con.say("%d of %d ids are done; run the command again to finish", sum.Done, sum.Total)
	}
	if err != nil {
		return err
	}
	if flags.linked && sum.Linked == 0 {
		con.say("no merged ids were found")
	}
	for _, remark := range remarks {
		con.say("%s", remark)
	}
	if sum.Done > 1 {
		con.say("%s: %d erased, %d unknown", count(sum.Done, "id"), sum.Done-sum.Unknown, sum.Unknown)
	}
	return nil
}

func printErased(con *console, r erasure.Result, asJSON bool) error {
	switch {
	case asJSON:
		return con.object(r)
	case r.Found:
		con.say("erased the events, state and memberships of %s", oneLine(string(r.Key)))
	default:
		con.say("%s is unknown: nothing is stored under this id; it is on the erasure list", oneLine(string(r.Key)))
	}
	return nil
}

// describeUnerased names the related data that erasing a key leaves. A key whose erasure is in progress does
// not respond, and gets no remark.
func whatStays(ctx context.Context, nc *nats.Conn, key membership.UserKey, flags forgetFlags) (remarks []string) {
	ctx, cancel := context.WithTimeout(ctx, 5*time.Second)
	defer cancel()
	user, err := node.Inspect(ctx, nc, key)
	if err != nil {
		return nil
	}
	name := oneLine(string(key))
	if len(user.Linked) > 0 && !flags.linked {
		remarks = append(remarks, fmt.Sprintf("the merged ids %s keep their events and name %s; repeat the command with --linked to erase them", keyList(user.Linked), name))
	}
	if user.SignedInAs != "" {
		remarks = append(remarks, fmt.Sprintf("the history of %s that was merged into %s belongs to that user and was not erased", name, oneLine(string(user.SignedInAs))))
	}
	return remarks
}
