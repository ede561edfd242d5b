package main

import (
	"context"
	"errors"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/spf13/cobra"

	"github.com/usher-audiences/usher/actors"
	"github.com/usher-audiences/usher/cluster/node"
	"github.com/usher-audiences/usher/internal/report/why"
	"github.com/usher-audiences/usher/rules/membership"
)

func newWhy(term *terminal) *cobra.Command {
	var audience string
	cmd := &cobra.Command{
		Use:   "why KEY",
		Short: "Say why a user did or did not get each campaign's message",
		Long: `Print one sentence for each campaign or other stored trigger, about the latest
activity of KEY: a user id, an anonymous id, or an entity's key. It is the
sentence that the console shows, with times in the local zone. usher explain has
each condition of the rule.`,
		Example: `  usher why u_42
  usher why order:1001 --audience review-request --json`,
		Args:    cobra.ExactArgs(1),
		PreRunE: func(_ *cobra.Command, args []string) error { return checkKey(args[0]) },
	}
	cmd.Flags().StringVar(&audience, "audience", "", "only the campaigns of the audience `KEY`")
	cmd.Flags().BoolVar(&term.asJSON, "json", false, "print a JSON object")
	return natsCommand(cmd, func(ctx context.Context, nc *nats.Conn, args []string) error {
		request := why.Request{Key: membership.UserKey(args[0]), Audience: membership.AudienceKey(audience)}
		report, err := node.Ask[why.Report](ctx, nc, why.Subject, request, time.Minute)
		if errors.Is(err, actors.ErrAudience) {
			return &remedyError{err, "`usher get` lists the audiences"}
		}
		if err != nil {
			return err
		}
		return printResult(term, report, printWhy)
	})
}

func printWhy(term *terminal, report *why.Report) {
	for i := range report.Answers {
		a := &report.Answers[i]
		term.print("%s  %s  %s", a.Destination, oneLine(string(a.Key)), oneLine(a.Parts.In(time.Local)))
		if a.Detail != "" {
			term.print("  %s", oneLine(a.Detail))
		}
	}
	switch {
	case len(report.Answers) == 0:
		term.say("no campaign concerns this key; `usher destinations list` lists them")
	case report.More:
		term.say("there are more campaigns: name one with --audience")
	}
}
