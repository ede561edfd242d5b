package main

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/spf13/cobra"

	"github.com/usher-audiences/usher/bus"
	"github.com/usher-audiences/usher/cluster/node"
	"github.com/usher-audiences/usher/cluster/recorded"
	"github.com/usher-audiences/usher/rules/audience"
	"github.com/usher-audiences/usher/rules/membership"
)

type applyFlags struct {
	access
	dryRun bool
	prune  bool
	yes    bool
	count  bool
	asJSON bool
	wait   time.Duration
}

func newApply(con *console) *cobra.Command {
	var flags applyFlags
	cmd := &cobra.Command{
		Use:   "apply FILE|DIR...",
		Short: "Create or update audiences",
		Long: `Apply the definitions in the given files and directories as one atomic revision.
If any document is invalid, all errors are listed and nothing changes.

Audiences that are not mentioned stay, unless --prune deletes them. Changing an
audience's key creates a new audience. Each affected user gets one transition
with cause rule_changed.

apply first previews how many users would enter and exit each audience. It asks
for confirmation if more than a tenth of the members would exit, or if it would
overwrite a concurrent change; --yes confirms both. It returns when the revision
is active on every partition.

With --json, each line has the counts members (before the change), enter and
leave. They are null with --count=false, for an unchanged audience, and for an
installation's first audiences.

Likely mistakes are reported as warnings, as by usher validate, including
conditions that no recent event satisfies.`,
		Example: `  usher apply audiences/
  usher apply high-intent.yaml --dry-run
  usher apply audiences/ --prune --json`,
		Args: cobra.MinimumNArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			return flags.explain(apply(cmd.Context(), con, flags, args))
		},
	}
	flags.addClientFlags(cmd)
	f := cmd.Flags()
	f.BoolVar(&flags.dryRun, "dry-run", false, "preview the change without applying it")
	f.BoolVar(&flags.yes, "yes", false, "do not ask for confirmation")
	f.BoolVar(&flags.count, "count", true, "preview entries and exits first; --count=false skips the preview")
	f.BoolVar(&flags.prune, "prune", false, "delete audiences that the given files do not define")
	f.BoolVar(&flags.asJSON, "json", false, "print one JSON object per audience")
	f.DurationVar(&flags.wait, "wait", time.Hour, "how long to wait for the change to become active; 0 does not wait")
	return cmd
}

func apply(ctx context.Context, con *console, flags applyFlags, paths []string) error {
	documents, err := readDocuments(ctx, con, paths)
	if err != nil {
		return err
	}
	doubts, err := documents.doubts(ctx, con, audience.SessionIdle)
	if err != nil {
		return err
	}
	sayWarnings(con, doubts)
	if flags.prune {
		if err := documents.prunable(); err != nil {
			return err
		}
	}
	conn, err := flags.bus(ctx)
	if err != nil {
		return err
	}
	defer conn.Close()
	if short, err := documents.unreached(ctx, conn, time.Now()); err == nil { // else it cannot be known from here
		sayWarnings(con, documents.sourced(short))
	}
	if unseen, events, err := documents.unseen(ctx, conn, time.Now()); err == nil && len(unseen) > 0 {
		sayWarnings(con, documents.sourced(unseen))
		con.say("checked against %s from the last %.0f hours", count(events, "event"), latelyReach.Hours())
	}
	change, counted, err := agreed(ctx, con, conn, documents, flags)
	if err != nil {
		return err
	}
	change.Unchanged = documents.mentioned(change.Unchanged)
	if err := printChange(con, change, counted, flags.asJSON); err != nil {
		return err
	}
	if flags.dryRun {
		con.say("dry run: nothing was changed")
		return nil
	}
	begun := context.WithoutCancel(ctx) // what is in force has its comments, too
	if err := errors.Join(documents.keep(begun, conn), sign(begun, conn, &change)); err != nil {
		con.say("could not store comments and author for the console: %v", err)
	}
	return awaitRevision(ctx, con, conn, change.Revision, flags.wait)
}

// recountsMax is how often apply counts again because others change the audiences.
const recountsMax = 5

// agreed changes the definitions as agreed upon: on the revision of which it was told who
// enters and leaves. Counted is nil if nobody was.
func agreed(ctx context.Context, con *console, conn *bus.Conn, documents *documents, flags applyFlags) (change bus.Change, counted *recorded.Forecast, err error) {
	var theirs []membership.AudienceKey // what others changed since it was counted first
	begun := context.WithoutCancel(ctx) // nobody who interrupts it shall have to wonder whether it is stored
	if !flags.count {
		change, err = conn.Definitions().Apply(begun, documents.definitions, bus.ApplyOptions{PruneMissing: flags.prune, DryRun: flags.dryRun})
		return change, nil, documents.pointed(err)
	}
	for recounts := 0; ; recounts++ {
		told, counted, err := agree(ctx, con, conn, documents, flags, theirs)
		if err != nil && ctx.Err() != nil {
			con.say("nothing was changed")
		}
		if err != nil || flags.dryRun {
			return told, counted, err
		}
		change, err = patiently(begun, con, "storing the definitions", func() (bus.Change, error) { return conn.Definitions().Make(begun, told) })
		if !errors.Is(err, bus.ErrConflict) || recounts == recountsMax {
			return change, counted, documents.pointed(err)
		}
		newer, err := conn.Definitions().Since(ctx, told.Revision)
		if err != nil {
			return bus.Change{}, nil, err
		}
		con.say("%s changed concurrently; nothing was applied yet, recomputing the preview", listed(changedAudiences(&newer)))
		theirs = append(theirs, changedAudiences(&newer)...)
	}
}

// agree tells who would enter and leave, and asks if an audience would lose many, or what
// others made of it meanwhile. It returns the change that it told of, and what it counted,
// if it did.
func agree(ctx context.Context, con *console, conn *bus.Conn, documents *documents, flags applyFlags, theirs []membership.AudienceKey) (bus.Change, *recorded.Forecast, error) {
	change, err := patiently(ctx, con, "checking them against the active definitions", func() (bus.Change, error) {
		return conn.Definitions().Apply(ctx, documents.definitions, bus.ApplyOptions{PruneMissing: flags.prune, DryRun: true})
	})
	if err != nil {
		return bus.Change{}, nil, documents.pointed(err)
	}
	var doubts []string
	replaced := slices.DeleteFunc(changedAudiences(&change), func(key membership.AudienceKey) bool { return !slices.Contains(theirs, key) })
	if len(replaced) > 0 {
		doubts = append(doubts, "this would overwrite a concurrent change to "+listed(replaced)+" just now")
	}
	var v *recorded.Forecast
	if !change.Empty() && change.Revision > 0 { // else nobody is in anything
		v, err = foresee(ctx, con, conn, documents, flags.prune)
		switch {
		case errors.Is(err, nats.ErrPermissionViolation), errors.Is(err, context.DeadlineExceeded):
			con.say("cannot preview entries and exits: %v", err)
			v = nil
		case err != nil:
			return bus.Change{}, nil, err
		default:
			if emptying := sayForecast(con, v, changedAudiences(&change)); len(emptying) > 0 {
				doubts = append(doubts, "more than a tenth of the members of "+listed(emptying)+" would exit")
			}
		}
	}
	if len(doubts) == 0 || flags.dryRun || flags.yes {
		return change, v, nil
	}
	con.say("%s. Continue? [y/N]", strings.Join(doubts, ", and "))
	if yes, err := con.answered(ctx); err != nil {
		return bus.Change{}, nil, err
	} else if !yes {
		return bus.Change{}, nil, usagef("nothing was changed; pass --yes to confirm")
	}
	return change, v, nil
}

// answered reads whether somebody says yes. An interruption does not wait for it.
func (c *console) answered(ctx context.Context) (yes bool, err error) {
	line := make(chan string, 1)
	go func() {
		text, _ := bufio.NewReader(c.in).ReadString('\n') // no answer is no
		line <- strings.ToLower(strings.TrimSpace(text))
	}()
	select {
	case text := <-line:
		return text == "y" || text == "yes", ctx.Err()
	case <-ctx.Done():
		return false, ctx.Err()
	}
}

// mentioned returns those entries that the documents define. What else is in
// force may be very much, and of no interest to who applies one file.
func (d *documents) mentioned(entries []bus.ManifestEntry) []bus.ManifestEntry {
	defined := make(map[membership.AudienceKey]bool, len(d.definitions))
	for _, definition := range d.definitions {
		defined[definition.Audience] = true
	}
	return slices.DeleteFunc(entries, func(e bus.ManifestEntry) bool { return !defined[e.Key] })
}

// changeLine is one audience of a change as a script reads it.
type changeLine struct {
	Audience membership.AudienceKey `json:"audience"`
	Change   string                 `json:"change"` // added changed removed unchanged
	Version  uint64                 `json:"version"`
	Revision uint64                 `json:"revision"`
	// Members is how many there were before the change, Enter and Leave how many
	// users it moves. All are null if that was not counted.
	Members *int `json:"members"`
	Enter   *int `json:"enter"`
	Leave   *int `json:"leave"`
}

// printChange lists what changed, then what did not. Counted may be nil.
func printChange(con *console, change bus.Change, counted *recorded.Forecast, asJSON bool) error {
	groups := []struct {
		sign, word string
		entries    []bus.ManifestEntry
	}{
		{"+", "added", change.Added}, {"~", "changed", change.Changed},
		{"-", "removed", change.Removed}, {"=", "unchanged", change.Unchanged},
	}
	for _, g := range groups {
		for _, e := range g.entries {
			if !asJSON {
				con.print("%s %-*s %-9s version %d", g.sign, audienceWidth, e.Key, g.word, e.Version)
				continue
			}
			line := changeLine{Audience: e.Key, Change: g.word, Version: e.Version, Revision: change.Revision}
			if counted != nil {
				f := counted.Moves(e.Key)
				line.Members, line.Enter, line.Leave = &f.Members, &f.Enter, &f.Leave
			}
			if err := con.object(line); err != nil {
				return err
			}
		}
	}
	return nil
}

// awaitRevision waits until every partition decides by the revision. Without
// a node to ask, the revision waits for one, and that is said.
func awaitRevision(ctx context.Context, con *console, conn *bus.Conn, revision uint64, limit time.Duration) error {
	if limit <= 0 {
		con.say("revision %d is stored", revision)
		return nil
	}
	start := time.Now()
	waiting, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	status, err := inForce(waiting, con, conn, revision)
	switch {
	case err == nil:
		con.say("revision %d active on %s after %s", revision,
			count(len(status.Partitions), "partition"), shortDuration(time.Since(start)))
		return nil
	case errors.Is(err, node.ErrNobody):
		con.say("revision %d is stored; no node is running, so it takes effect when one starts", revision)
		return nil
	case errors.Is(err, nats.ErrPermissionViolation):
		return fmt.Errorf("revision %d is stored, but its status is unavailable: %w", revision, err)
	case ctx.Err() != nil:
		con.say("revision %d is stored; the nodes will activate it in the background", revision)
		return ctx.Err()
	default:
		return fmt.Errorf("revision %d is stored, but was not active on every partition within %v; see `usher status`", revision, limit)
	}
}
