package main

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/spf13/cobra"

	"github.com/usher-audiences/usher"
	"github.com/usher-audiences/usher/bus/journal"
	"github.com/usher-audiences/usher/cluster/node"
	"github.com/usher-audiences/usher/rules/membership"
)

func newTimeline(term *terminal) *cobra.Command {
	var last int
	cmd := &cobra.Command{
		Use:   "timeline KEY",
		Short: "Show a user's events and transitions",
		Long: `Print the latest retained events, trait updates and transitions of KEY (a user
id, an anonymous id or an entity's key), oldest first. Events from merged ids
are included and labelled with their id. The key's rejected messages of the last
hour are noted on standard error. A dropped duplicate is marked if its original
is on the same page of up to 200 events.`,
		Example: `  usher timeline u_42
  usher timeline u_42 --last 500 --json | jq .changes`,
		Args: cobra.ExactArgs(1),
		PreRunE: func(_ *cobra.Command, args []string) error {
			if last < 1 {
				return usagef("--last %d: expected at least 1", last)
			}
			return checkKey(args[0])
		},
	}
	cmd.Flags().IntVar(&last, "last", 50, "number of events to print")
	cmd.Flags().BoolVar(&term.asJSON, "json", false, "print a JSON object, newest first")
	return natsCommand(cmd, func(ctx context.Context, nc *nats.Conn, args []string) error {
		return timeline(ctx, term, nc, last, membership.UserKey(args[0]))
	})
}

func timeline(ctx context.Context, term *terminal, nc *nats.Conn, last int, key membership.UserKey) error {
	t, err := readTimeline(ctx, term, nc, key, last)
	if err != nil {
		return err
	}
	defer sayRejections(ctx, term, nc, key, t.Partition)
	if term.asJSON {
		return term.object(t)
	}
	if err := printTimeline(term, t); err != nil {
		return err
	}
	if len(t.Unanswered) > 0 {
		term.say("the events of merged id %s are unavailable: check its partition with `usher status`", keyList(t.Unanswered))
	}
	// The timeline is already printed, so do not wait long for a busy owner.
	ctx, cancel := context.WithTimeout(ctx, 2*time.Second)
	defer cancel()
	if a, err := node.Inspect(ctx, nc, key); err == nil && a.SignedInAs != "" {
		term.say("merged into %s, which now has this id's history", oneLine(string(a.SignedInAs)))
	}
	return nil
}

func readTimeline(ctx context.Context, term *terminal, nc *nats.Conn, key membership.UserKey, last int) (*journal.Timeline, error) {
	t, err := node.Timeline(ctx, nc, key, 0, last)
	say := term.sayEvery(2 * time.Second)
	for err == nil && t.Next > 0 && len(t.Events) < last {
		say("searched back to %s", instant(t.Since))
		var more *journal.Timeline
		if more, err = node.Timeline(ctx, nc, key, t.Next, last-len(t.Events)); err == nil {
			t.Events = append(t.Events, more.Events...)
			t.Next = more.Next
			t.Since = more.Since
		}
	}
	return t, err
}

// printTimeline prints events and transitions in time order.
func printTimeline(term *terminal, t *journal.Timeline) error {
	type line struct {
		at    int64
		after int // breaks ties, so that a transition follows the event that caused it
		text  string
	}
	var lines []line
	for _, ev := range slices.Concat(t.Events, t.Linked) {
		as := ""
		if ev.Key != t.Key {
			as = " (as " + oneLine(string(ev.Key)) + ")"
			if t.Next > 0 && ev.At < t.Since {
				continue
			}
		}
		if ev.Duplicate {
			as += " (duplicate, not counted)"
		}
		if ev.Ignored != "" {
			as += " (" + oneLine(ev.Ignored) + ")"
		}
		lines = append(lines, line{ev.At, 0, fmt.Sprintf("%s  %-*s %s%s", instant(ev.At), audienceWidth, eventName(ev), formatEventDetails(ev), as)})
	}
	for i, wire := range slices.Concat(t.Changes, t.Shadows) {
		var c usher.Transition
		if err := c.UnmarshalJSON(wire); err != nil {
			return err
		}
		if at := c.At.UnixMilli(); t.Next == 0 || at >= t.Since {
			shadow := map[bool]string{true: " (shadow)"}[i >= len(t.Changes)]
			why := cmp.Or(formatReasons(c), formatCause(c))
			if c.Cause == usher.CauseMerge {
				why = "identity merge, " + why
			}
			lines = append(lines, line{at, 1, fmt.Sprintf("%s    %-7s %s%s: %s", instant(at), c.Type, c.Audience, shadow, why)})
		}
	}
	if len(lines) == 0 {
		term.print("%s: no events in the retained logs", t.Key)
		return nil
	}
	slices.Reverse(lines)
	slices.SortStableFunc(lines, func(a, b line) int { return cmp.Or(cmp.Compare(a.at, b.at), cmp.Compare(a.after, b.after)) })
	for _, l := range lines {
		term.print("%s", l.text)
	}
	if t.Next > 0 {
		term.say("there may be more: try --last %d", 10*max(1, len(t.Events)))
	}
	return nil
}
