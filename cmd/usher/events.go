package main

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/spf13/cobra"

	"github.com/usher-audiences/usher/bus/journal"
	"github.com/usher-audiences/usher/cluster/node"
	"github.com/usher-audiences/usher/internal/base/retry"
	"github.com/usher-audiences/usher/rules/membership"
)

type eventsFlags struct {
	key   string
	last  int
	names time.Duration
}

func newEvents(term *terminal) *cobra.Command {
	var flags eventsFlags
	cmd := &cobra.Command{
		Use:   "events [NAME]",
		Short: "Print incoming events",
		Long: `Print the latest events and trait updates, then follow new ones until
interrupted. NAME is an event, page or screen name, or a prefix followed by *.

The command polls the logs about twice a second and samples at high volume. To
process every event, use usher simulate or a stream consumer.

--names prints a summary instead: event names, properties, values and rejected
messages, estimated from a sample at high volume.`,
		Example: `  usher events
  usher events "Product *" --key u_42
  usher events --names 1h
  usher events --json | jq -r .name | sort | uniq -c`,
		Args: cobra.MaximumNArgs(1),
		PreRunE: func(cmd *cobra.Command, _ []string) error {
			if flags.last < 0 {
				return usagef("--last %d: expected 0 or more", flags.last)
			}
			if cmd.Flags().Changed("names") && flags.names < time.Second {
				return usagef("--names %v: expected at least 1s", flags.names)
			}
			return nil
		},
	}
	f := cmd.Flags()
	f.StringVar(&flags.key, "key", "", "only events of the user or entity `KEY`")
	f.IntVar(&flags.last, "last", 10, "number of earlier events to print first")
	daysVar(f, &flags.names, "names", 0, "summarize the last `DURATION` by event name")
	f.BoolVar(&term.asJSON, "json", false, "print one JSON object per line")
	return natsCommand(cmd, func(ctx context.Context, nc *nats.Conn, args []string) error {
		if flags.names > 0 {
			c, err := node.Catalog(ctx, nc, flags.names)
			if err != nil {
				return err
			}
			return printResult(term, c, printCatalog)
		}
		wanted := journal.Wanted{Key: membership.UserKey(flags.key), Limit: max(1, flags.last)}
		if len(args) == 1 {
			wanted.Event = args[0]
		}
		return tail(ctx, term, nc, &flags, wanted)
	})
}

// printCatalog summarizes the recent events by name.
func printCatalog(term *terminal, c *journal.Catalog) {
	about, least := "", ""
	if uint64(c.Read) < c.Messages {
		least = "at least "
		about = fmt.Sprintf(", estimated from %d", c.Read)
	}
	term.say("%s since %s%s", count(c.Messages, "message"), membership.FormatTime(c.From), about)
	for i := range c.Events {
		n := &c.Events[i]
		name, keys := eventName(&journal.Event{Type: n.Type, Name: n.Name}), "users"
		if n.Entity != "" {
			name, keys = name+" of "+n.Entity, "entities"
		}
		term.print("%8d  %s, %s: %s%d", n.Count, name, keys, least, n.People)
		for j := range n.Properties {
			p := &n.Properties[j]
			term.print("            %-*s %s, in %.0f %%: %s", keyWidth, p.Name, p.Kind, 100*p.Share, formatPropertyValues(p))
		}
	}
	for _, r := range c.Rejected {
		term.print("%8d  rejected, %s: %s", r.Count, r.Reason, r.Detail)
	}
}

// formatPropertyValues lists the most frequent values of a property, or its range.
func formatPropertyValues(p *journal.Property) string {
	if p.Least != nil && p.Distinct > len(p.Values) {
		return fmt.Sprintf("%v to %v", *p.Least, *p.Most)
	}
	var words []string
	for _, v := range p.Values {
		words = append(words, string(v.Value))
	}
	text := strings.Join(words, ", ")
	if more := p.Distinct - len(p.Values); more > 0 {
		text += fmt.Sprintf(" and %d more", more)
	}
	return text
}

// tailEvery is the polling interval for new events.
const tailEvery = 500 * time.Millisecond

func tail(ctx context.Context, term *terminal, nc *nats.Conn, flags *eventsFlags, wanted journal.Wanted) error {
	for first := true; ; first = false {
		latest, err := node.Events(ctx, nc, wanted)
		if err != nil {
			return err
		}
		if latest.Passed > 0 {
			term.say("about %s more not shown", count(latest.Passed, "event"))
		}
		if first && flags.last > 0 && len(latest.Events) == 0 {
			term.say("none of the latest events matches; waiting for new ones")
		}
		for _, ev := range latest.Events {
			if first && flags.last == 0 {
				break
			}
			if err := term.result(ev, "%s %-*s %-*s %s", clock(ev.At), audienceWidth, eventName(ev), keyWidth, ev.Key, formatEventDetails(ev)); err != nil {
				return err
			}
		}
		wanted.After, wanted.Limit = latest.Next, 0
		if err := retry.Sleep(ctx, tailEvery); err != nil {
			return err
		}
	}
}

func eventName(ev *journal.Event) string {
	switch {
	case ev.Type == "track" && ev.Name != "":
		return ev.Name
	case ev.Name != "":
		return ev.Type + " " + ev.Name
	default:
		return ev.Type
	}
}

// formatEventDetails returns an event's properties and traits and, if it arrived late, its delay.
func formatEventDetails(ev *journal.Event) string {
	var body struct {
		Properties json.RawMessage `json:"properties"`
		Traits     json.RawMessage `json:"traits"`
	}
	_ = json.Unmarshal(ev.Body, &body) // otherwise it has neither
	empty := func(part string) bool { return part == "" || part == "{}" || part == "null" }
	text := strings.Join(slices.DeleteFunc([]string{string(body.Properties), string(body.Traits)}, empty), " traits ")
	if late := ev.At - ev.Occurred; late >= time.Second.Milliseconds() {
		text += fmt.Sprintf(" (happened %s earlier)", remaining(late))
	}
	return text
}
