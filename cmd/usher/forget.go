package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/spf13/cobra"

	"github.com/usher-audiences/usher/cluster/node"
	"github.com/usher-audiences/usher/internal/bulk/erasure"
	"github.com/usher-audiences/usher/internal/control"
	"github.com/usher-audiences/usher/rules/membership"
)

type forgetFlags struct {
	ids    idsFlags
	linked bool
	shared bool
}

func newForget(term *terminal) *cobra.Command {
	var flags forgetFlags
	var keys []membership.UserKey
	cmd := &cobra.Command{
		Use:   "forget [KEY...]",
		Short: "Erase users",
		Long: `Erase the events, traits, state and memberships of each KEY, permanently.
Pending deliveries are cancelled. No exit is sent, except to a mirror with
on_erasure: remove.

Each KEY goes on the erasure list as a keyed hash, also one that is unknown.
Messages dated before the erasure are then dropped. Trait updates are dropped
until the user is active again, or until ` + "`usher erasures unblock KEY`" + `.

Ids that were merged into KEY keep their events and name KEY. --linked erases
them too; for a shared device that includes the events of everyone who used it,
but not an order or other owned entity that a sign-in gave to another user.
It reads every snapshot, so give many ids in one call. Activity of KEY that was
merged into another user belongs to that user and stays.

--by-address erases the users to whom a server or a sync gave an address (see
'usher find'), and the guests' entities that hold it. Those who have it through
a public key are named and left. The exit code is then 1, as it is if nobody has
one of the addresses.

An address's record stays, so its blocks, opt-outs and lists still hold. It is
stored under a keyed hash, and names no user.

Unreadable messages in KEY's partition are deleted too, since they may be KEY's.
Earlier copies of the state leave the disk within a day, or at once with
` + "`usher erasures compact`" + `. Older backups keep everything. If the command fails
or is interrupted, run it again. docs/security.md has the whole procedure.`,
		Example: `  usher forget u_42 --linked
  usher forget --by-address ann@example.com --linked
  usher forget --ids requests.txt --linked --json`,
		Args: cobra.ArbitraryArgs,
		PreRunE: func(cmd *cobra.Command, args []string) (err error) {
			if flags.shared && !flags.ids.byAddress {
				return usagef("--shared needs --by-address")
			}
			keys, err = flags.ids.userKeys(cmd.Context(), term, args)
			return err
		},
	}
	flags.ids.add(cmd)
	cmd.Flags().BoolVar(&flags.linked, "linked", false, "also erase the ids that were merged into these users")
	cmd.Flags().BoolVar(&flags.ids.byAddress, "by-address", false, "the arguments and --ids have e-mail addresses or phone numbers")
	cmd.Flags().BoolVar(&flags.shared, "shared", false, "erase all users who share an address, instead of refusing")
	cmd.Flags().BoolVar(&term.asJSON, "json", false, "write one JSON object per id: key, found, linked, entities, spared")
	return controlCommand(term, cmd, func(ctx context.Context, svc *control.Service, _ []string) error {
		if flags.ids.byAddress {
			return forgetByAddress(ctx, term, svc, flags, keys)
		}
		return forget(ctx, term, svc, flags, keys, new(erasure.Owners))
	})
}

func forgetByAddress(ctx context.Context, term *terminal, svc *control.Service, flags forgetFlags, addresses []membership.UserKey) error {
	owners, err := erasure.FindOwners(ctx, svc.Conn().NATS(), addresses, flags.shared)
	if err != nil {
		return err
	}
	for _, text := range owners.Unmatched {
		term.say("no user has %s", oneLine(text))
	}
	if all := slices.Concat(owners.Keys, owners.Entities); len(all) > 0 {
		term.say("erasing %q; to repeat this, give these keys, since their addresses are erased too", all)
		if err := forget(ctx, term, svc, flags, owners.Keys, owners); err != nil {
			return err
		}
	}
	if len(owners.Spared) == 0 && !owners.MoreSpared {
		return unmatchedError(len(owners.Unmatched), len(addresses))
	}
	spared := fmt.Sprintf("%q", owners.Spared)
	if owners.MoreSpared {
		spared += " and others"
	}
	return &remedyError{
		fmt.Errorf("%s were not erased: their address came through a public key or is only their ID, so it may be another person's", spared),
		"check them with `usher inspect`, and erase them by key",
	}
}

// unmatchedError fails an erasure that found nobody for some addresses. Their users may be stored under another
// spelling or trait, so a script must not record the request as fulfilled.
func unmatchedError(unmatched, all int) error {
	if unmatched == 0 {
		return nil
	}
	return &remedyError{
		fmt.Errorf("nobody was erased for %d of the %d given", unmatched, all),
		"`usher find` lists the indexed traits; for phone numbers without a country code, set its --region",
	}
}

func forget(ctx context.Context, term *terminal, svc *control.Service, flags forgetFlags, keys []membership.UserKey, owners *erasure.Owners) error {
	var remarks []string
	if len(keys) == 1 {
		remarks = describeUnerased(ctx, svc.Conn().NATS(), keys[0], flags)
	}
	say := term.sayEvery(plainInterval)
	sum, err := erasure.Erase(ctx, svc, cliActor(), &erasure.Request{
		Keys: keys, Entities: owners.Entities, Linked: flags.linked,
		Each: func(r erasure.Result) error {
			owners.Unspare(&r)
			return printErased(term, r)
		},
		Progress: func(status string) { say("%s", status) },
	})
	if sum.Done < sum.Total {
		term.say("%d of %d ids are done; run the command again to finish", sum.Done, sum.Total)
	}
	if err != nil {
		return err
	}
	if flags.linked && sum.Linked == 0 {
		term.say("no merged ids were found")
	}
	for _, remark := range remarks {
		term.say("%s", remark)
	}
	if sum.Done > 1 {
		term.say("%s: %d erased, %d unknown", count(sum.Done, "id"), sum.Done-sum.Unknown, sum.Unknown)
	}
	if channels, _ := svc.Resources(ctx, control.KindChannel); len(channels) > 0 || flags.ids.byAddress { // a failure omits only a remark
		term.say("any block, opt-out or list entry of an address stays, under a keyed hash, so that channels still honor it")
	}
	sayIfCompactionWaits(ctx, term, svc.Conn())
	return nil
}

func printErased(term *terminal, r erasure.Result) error {
	switch {
	case term.asJSON:
		return term.object(r)
	case r.Found:
		term.say("erased the events, state and memberships of %s", oneLine(string(r.Key)))
	default:
		term.say("%s is unknown: nothing is stored under this id; it is on the erasure list", oneLine(string(r.Key)))
		if strings.Contains(string(r.Key), "@") {
			term.say("to erase the user who has this address, add --by-address")
		}
	}
	for _, entity := range r.Entities {
		term.say("erased %s, which belonged to %s", oneLine(string(entity)), oneLine(string(r.Key)))
	}
	for _, entity := range r.Spared {
		term.say("kept %s, which a sign-in on %s gave to another user", oneLine(string(entity)), oneLine(string(r.Key)))
	}
	return nil
}

// describeUnerased names the related data that erasing a key leaves. A key whose erasure is in progress does
// not respond, and gets no remark.
func describeUnerased(ctx context.Context, nc *nats.Conn, key membership.UserKey, flags forgetFlags) (remarks []string) {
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

// idsFlags name a file of user ids.
type idsFlags struct {
	path, column string
	byAddress    bool // the ids are e-mail addresses or phone numbers
}

func (f *idsFlags) add(cmd *cobra.Command) {
	cmd.Flags().StringVar(&f.path, "ids", "", "read ids from `FILE`: one per line, or an audience's CSV export; - is standard input")
	cmd.Flags().StringVar(&f.column, "column", "", "read the file of --ids as CSV, with the ids in the column `NAME`")
}

// userKeys returns the ids of the arguments and of a file, if one is named, each once. It
// checks all of them, so that a bad line stops the command before it changes anything.
func (f *idsFlags) userKeys(ctx context.Context, term *terminal, args []string) ([]membership.UserKey, error) {
	if f.column != "" && f.path == "" {
		return nil, usagef("--column needs --ids FILE")
	}
	for _, id := range args {
		if err := checkKey(id); err != nil {
			return nil, err
		}
	}
	if f.path != "" {
		more, err := f.read(ctx, term)
		if err != nil {
			return nil, usagef("%s: %w", f.path, err)
		}
		args = append(args, more...)
	}
	if len(args) == 0 {
		return nil, usagef("name at least one KEY, or give --ids FILE")
	}
	var keys []membership.UserKey
	seen := make(map[string]bool, len(args))
	for _, id := range args {
		if !seen[id] {
			seen[id], keys = true, append(keys, membership.UserKey(id))
		}
	}
	return keys, nil
}

func (f *idsFlags) read(ctx context.Context, term *terminal) ([]string, error) {
	file, err := openInput(term, f.path)
	if err != nil {
		return nil, err
	}
	defer func() { _ = file.Close() }() // it is only read
	read := erasure.ReadIDs
	if f.byAddress {
		read = erasure.ReadAddresses
	}
	return read(ctx, file, f.column, func(message string) { term.say("warning: %s: %s", f.path, message) })
}

// openInput opens a file, or standard input for "-". Its error lacks the path.
func openInput(term *terminal, path string) (io.ReadCloser, error) {
	if path == "-" {
		return io.NopCloser(term.in), nil
	}
	file, err := os.Open(path)
	if err != nil {
		return nil, errors.Unwrap(err)
	}
	return file, nil
}
