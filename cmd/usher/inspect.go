package main

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/spf13/cobra"

	"github.com/usher-audiences/usher/actors"
	"github.com/usher-audiences/usher/bus/subject"
	"github.com/usher-audiences/usher/cluster/node"
	"github.com/usher-audiences/usher/internal/control"
	"github.com/usher-audiences/usher/rules/audience"
	"github.com/usher-audiences/usher/rules/membership"
)

func newInspect(term *terminal) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "inspect KEY | model:NAME ID",
		Short: "Show a user's state, or a row of a model",
		Long: `Show the state of the user KEY (a user id or anonymous id): traits, session,
attributes, memberships and the state of each condition.

It also names the node that owns the user, and says whether the user's actor is
active there. An inactive user is loaded by their next event or deadline.
Inspecting a user does not make them active.

With model:NAME and an id, it shows the current row of that model.`,
		Example: `  usher inspect u_42
  usher inspect u_42 --json | jq .traits
  usher inspect model:product 42`,
		Args: func(cmd *cobra.Command, args []string) error {
			if namesRow(args) {
				return nil
			}
			return cobra.ExactArgs(1)(cmd, args)
		},
		PreRunE: func(_ *cobra.Command, args []string) error { return checkKey(args[0]) },
	}
	cmd.Flags().BoolVar(&term.asJSON, "json", false, "print a JSON object")
	return natsCommand(cmd, func(ctx context.Context, nc *nats.Conn, args []string) error {
		if namesRow(args) {
			return inspectRow(ctx, term, nc, control.ParseRef(args[0]).Name, args[1])
		}
		answer, err := node.Inspect(ctx, nc, membership.UserKey(args[0]))
		if err != nil {
			return err
		}
		if answer.Seq == 0 && namesModel(args[0]) {
			term.say("to see a row of a model, add its id: usher inspect %s ID", oneLine(args[0]))
		}
		return printResult(term, answer, printInspection)
	})
}

// checkKey refuses an argument that cannot be a user's key.
func checkKey(key string) error {
	if _, err := subject.Encode(key); err != nil {
		return usagef("KEY: %w", err)
	}
	return nil
}

func printInspection(term *terminal, a *actors.Inspection) {
	if a.TraitsBlocked {
		defer term.print("erased %s; trait updates are dropped until new activity or `usher erasures unblock`", instant(a.Erased))
	}
	if a.Seq == 0 {
		term.print("%s: unknown %s (partition %d)", a.Key, audience.ScopeName(a.Entity), a.Partition)
		printOwner(term, a)
		return
	}
	term.print("%s: partition %d, last message %s", a.Key, a.Partition, instant(cmp.Or(a.LastMessage, a.At)))
	if a.Expired {
		term.print("expired: what follows only awaits its deletion, and the next message starts a new history")
	}
	printOwner(term, a)
	if owner := cmp.Or(a.UserID, a.AnonymousID); a.Entity != "" && owner != "" {
		term.print("belongs to %s since %s", oneLine(owner), instant(a.OwnedAt))
	}
	if len(a.Owned) > 0 {
		term.print("has written to %s", keyList(a.Owned))
	}
	if a.SignedInAs != "" {
		term.print("merged into %s, which now has this id's history", oneLine(string(a.SignedInAs)))
	}
	if len(a.Linked) > 0 {
		term.print("includes the merged history of %s", keyList(a.Linked))
	}
	if s := a.Session; s != nil {
		term.print("session %s since %s: %s, %s; ends %s without activity", s.ID, instant(s.Start),
			count(s.Events, "event"), count(s.Pages, "page"), instant(s.Ends))
	} else {
		term.print("no open session; %s so far", count(a.Sessions, "session"))
	}
	if len(a.Traits) > 0 {
		term.print("traits %s", formatValue(a.Traits))
	}
	for _, traits := range a.SetAside {
		term.print("set aside at a page's sign-in: %s", formatValue(traits))
	}
	if len(a.Contact) > 0 {
		term.print("created for a guest with %s", formatValue(a.Contact))
	}
	if a.Profile != nil {
		printAttributes(term, a.Profile)
	}
	for _, m := range a.Memberships {
		term.print("member of %s since %s", m.Audience, instant(m.Since))
	}
	for _, c := range a.Conditions {
		text := formatReason(membership.Reason{Condition: c.Condition, Observed: c.Observed, Needs: c.Needs, True: c.True, Inexact: c.Inexact})
		if c.Changes != nil {
			text += "; next time-based change " + instant(*c.Changes)
		}
		term.print("  [%s] %s", mark(c.True), text)
	}
}

func printOwner(term *terminal, a *actors.Inspection) {
	if a.Node == "" { // an older node responded
		return
	}
	state := "not active"
	if a.Active {
		state = "active"
	}
	term.print("owned by node %s; actor %s", oneLine(a.Node), state)
}

func printAttributes(term *terminal, a *membership.Attributes) {
	for _, name := range slices.Sorted(maps.Keys(a.Values)) {
		term.print("attribute %s %s", name, oneLine(string(membership.AppendValue(nil, a.Values[name]))))
	}
	if len(a.Inexact) > 0 {
		term.print("inexact, because events were dropped at a limit: %s", strings.Join(a.Inexact, ", "))
	}
	if len(a.Omitted) > 0 {
		term.print("omitted, because they are too large: %s", strings.Join(a.Omitted, ", "))
	}
}

// keyList writes keys one after the other.
func keyList(keys []membership.UserKey) string {
	words := make([]string, len(keys))
	for i, key := range keys {
		words[i] = oneLine(string(key))
	}
	return strings.Join(words, ", ")
}

func mark(is bool) string {
	if is {
		return "x"
	}
	return " "
}

// instant writes Unix milliseconds as a person reads them.
func instant(ms int64) string {
	return time.UnixMilli(ms).Local().Format("2006-01-02 15:04:05.000")
}
