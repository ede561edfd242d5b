package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/spf13/cobra"

	"github.com/usher-audiences/usher"
	"github.com/usher-audiences/usher/actors"
	"github.com/usher-audiences/usher/cluster/node"
	"github.com/usher-audiences/usher/internal/base/retry"
	"github.com/usher-audiences/usher/internal/broker/backlog"
	"github.com/usher-audiences/usher/internal/broker/natslink"
)

func newWatch(term *terminal) *cobra.Command {
	var flags connFlags
	var members bool
	cmd := &cobra.Command{
		Use:   "watch [AUDIENCE]",
		Short: "Print transitions",
		Long: `Print the transitions of one audience, or of all, until interrupted: time, type,
audience, user, cause and reasons.

With --members, the current members come first, followed without a gap by all
changes. With millions of memberships, the first can take several minutes; a
terminal shows the progress. Without --members, only new transitions are
printed, with the lowest latency.

With operator permissions, rejected messages are noted on standard error: those
of the last hour, and then new ones.`,
		Example: `  usher watch
  usher watch high-intent --members
  usher watch --json | jq -r 'select(.type == "entered") | .key'`,
		Args: cobra.MaximumNArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			audience := usher.AllAudiences
			if len(args) == 1 {
				audience = usher.AudienceKey(args[0])
			}
			return flags.withRemedy(watch(cmd.Context(), term, &flags, audience, members))
		},
	}
	flags.addClientFlags(cmd)
	cmd.Flags().BoolVar(&term.asJSON, "json", false, "print one JSON object per line")
	cmd.Flags().BoolVar(&members, "members", false, "print the current members first")
	return cmd
}

func watch(ctx context.Context, term *terminal, flags *connFlags, audience usher.AudienceKey, members bool) error {
	client, err := flags.client()
	if err != nil {
		return err
	}
	defer client.Close()
	var options []usher.WatchOption
	if members {
		load := new(backlog.Progress)
		ctx = backlog.WithProgress(ctx, load)
		stop := showLoad(term, load)
		defer stop()
		options = append(options, usher.WithMembers())
	}
	w, err := client.Watch(ctx, audience, options...)
	if err != nil {
		return err
	}
	defer w.Stop()
	term.say("watching %s; press Ctrl-C to stop", cmp.Or(audience, "all audiences"))
	if nc, err := flags.conn(); err == nil { // the watcher reports errors of its own connection
		defer nc.Close()
		monitor := natslink.StartMonitor(nc, nil, natslink.Always(natslink.ReachLeader))
		defer monitor.Stop()
		if why := flags.diagnoseSilence(ctx, nc, audience); why != "" {
			term.say("%s", why)
		}
		stop := followRejections(ctx, term, nc)
		defer stop()
	}
	for t, err := range w.All() {
		if err != nil {
			term.say("usher: %v", err)
			continue
		}
		if err := printTransition(term, t); err != nil {
			return err
		}
	}
	if ctx.Err() != nil {
		return context.Cause(ctx)
	}
	return fmt.Errorf("the connection to %s was closed", flags.url)
}

// showLoad prints the progress on a terminal, until the first member arrives or stop is called.
func showLoad(term *terminal, load *backlog.Progress) (stop func()) {
	return retry.Every(progressEvery, func(time.Time) {
		if term.errTerminal && !load.Done() {
			term.say("still loading the members: %d %% read", load.Percent())
		}
	})
}

// diagnoseTimeout can be short, because a server reports at once that a request has no responders.
const diagnoseTimeout = 500 * time.Millisecond

// diagnoseSilence returns the reason why no transition can arrive now, if one is certain: no node is running,
// or the audience does not exist. Otherwise the watcher would wait without a hint.
func (a *connFlags) diagnoseSilence(ctx context.Context, nc *nats.Conn, audience usher.AudienceKey) string {
	ctx, cancel := context.WithTimeout(ctx, diagnoseTimeout)
	defer cancel()
	var err error
	if audience == "" {
		_, err = node.Status(ctx, nc)
	} else {
		_, err = node.Explain(ctx, nc, "anybody", audience)
	}
	switch {
	case errors.Is(err, node.ErrNobody):
		return fmt.Sprintf("no Usher node responds (%s): is `usher serve` running?", a.url)
	case errors.Is(err, actors.ErrAudience):
		return fmt.Sprintf("audience %s does not exist yet: `usher get` lists the audiences", audience)
	}
	return ""
}

func printTransition(term *terminal, t usher.Transition) error {
	if term.asJSON {
		return term.object(t)
	}
	_, err := fmt.Fprintln(term.out, oneLine(formatTransition(t)))
	return err
}
