package main

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"os"
	"slices"
	"strings"
	"sync"

	"github.com/spf13/cobra"
	"go.yaml.in/yaml/v4"

	"github.com/usher-audiences/usher"
	"github.com/usher-audiences/usher/cmd/usher/webhook"
)

type webhooksFlags struct {
	access
	private   bool
	parked    bool
	logFormat string
}

func newWebhooks(con *console) *cobra.Command {
	var flags webhooksFlags
	cmd := &cobra.Command{
		Use:   "webhooks FILE",
		Short: "Deliver transitions to webhooks",
		Long: `Deliver transitions to the webhooks defined in FILE, until interrupted:

  crm:
    url: https://crm.example/usher
    secret: ${CRM_SECRET}     # whsec_..., from the environment
    audience: big-cart        # default: all audiences
    body: segment             # default: usher

Delivery is at-least-once, and resumes after a restart. Run several copies with
the same file for failover. A failed delivery is retried with exponential
backoff and then becomes a dead letter, which --parked redrives. See
docs/webhooks.md.`,
		Example: `  usher webhooks webhooks.yaml
  usher webhooks webhooks.yaml --parked`,
		Args: cobra.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			log := newLogger(con, flags.logFormat)
			hooks, err := readWebhooks(con, args[0], flags.private, log)
			if err != nil {
				return err
			}
			client, err := flags.client()
			if err != nil {
				return err
			}
			defer client.Close()
			if flags.parked {
				return flags.explain(sendParked(cmd.Context(), con, client, hooks))
			}
			con.say("running %s; press Ctrl-C to stop", count(len(hooks), "webhook"))
			return flags.explain(callWebhooks(cmd.Context(), client, hooks))
		},
	}
	flags.addClientFlags(cmd)
	cmd.Flags().BoolVar(&flags.parked, "parked", false, "redrive dead letters, then exit")
	cmd.Flags().BoolVar(&flags.private, "allow-private", false, "allow destinations on loopback and private networks")
	cmd.Flags().StringVar(&flags.logFormat, "log-format", "text", "log format: text or json")
	return cmd
}

// webhookText is a webhook as a file has it.
type webhookText struct {
	URL      string `yaml:"url"`
	Secret   string `yaml:"secret"`
	Audience string `yaml:"audience"`
	Body     string `yaml:"body"`
	Attempts int    `yaml:"attempts"`
}

func readWebhooks(con *console, path string, private bool, log *slog.Logger) (map[string]*webhook.Hook, error) {
	text, err := os.ReadFile(path)
	if err != nil {
		return nil, usagef("%w", err)
	}
	var file map[string]webhookText
	if err := yaml.Load(text, &file, yaml.WithKnownFields()); err != nil {
		return nil, usagef("%s: %s", path, strings.ReplaceAll(err.Error(), " in type main.webhookText", ""))
	}
	if len(file) == 0 {
		return nil, usagef("%s defines no webhook", path)
	}
	hooks := make(map[string]*webhook.Hook, len(file))
	for _, name := range slices.Sorted(maps.Keys(file)) {
		w := file[name]
		if w.Body != "" && w.Body != "usher" && w.Body != "segment" {
			return nil, usagef("%s: %s: body: %q: expected usher or segment", path, name, w.Body)
		}
		for _, value := range []*string{&w.URL, &w.Secret} {
			if *value, err = fromEnvironment(con, *value); err != nil {
				return nil, usagef("%s: %s: %w", path, name, err)
			}
		}
		hooks[name], err = webhook.New(webhook.Config{
			Name: name, URL: w.URL, Secret: w.Secret, Audience: usher.AudienceKey(w.Audience),
			Segment: w.Body == "segment", Attempts: w.Attempts, Private: private, Logger: log,
		})
		if err != nil {
			return nil, usagef("%s: %w", path, err)
		}
	}
	return hooks, nil
}

// callWebhooks works until ctx ends, or one of them cannot go on.
func callWebhooks(ctx context.Context, client *usher.Client, hooks map[string]*webhook.Hook) error {
	working, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	var all sync.WaitGroup
	for name, hook := range hooks {
		all.Go(func() {
			if err := hook.Run(working, client); err != nil {
				cancel(fmt.Errorf("webhook %s: %w", name, err))
			}
		})
	}
	all.Wait()
	if ctx.Err() == nil {
		return context.Cause(working)
	}
	return endedBySignal(ctx)
}

func sendParked(ctx context.Context, con *console, client *usher.Client, hooks map[string]*webhook.Hook) error {
	var failed error
	for _, name := range slices.Sorted(maps.Keys(hooks)) {
		done, err := hooks[name].Again(ctx, client)
		con.print("%s: %s sent", name, count(done, "parked transition"))
		if err != nil {
			failed = errors.Join(failed, fmt.Errorf("webhook %s: %w", name, err))
		}
	}
	return failed
}
