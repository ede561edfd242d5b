package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"slices"
	"sync"

	"github.com/nats-io/nats.go"
	"github.com/spf13/cobra"

	"github.com/usher-audiences/usher/internal/broker/natslink"
	"github.com/usher-audiences/usher/internal/control"
	"github.com/usher-audiences/usher/internal/destination"
	presets "github.com/usher-audiences/usher/internal/destination/catalog"
	"github.com/usher-audiences/usher/internal/destination/outbound"
)

type webhooksFlags struct {
	connFlags
	private   bool
	parked    bool
	discard   bool
	resume    bool
	skip      bool
	logFormat string
}

func newWebhooks(term *terminal) *cobra.Command {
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
backoff and then becomes a dead letter, which --parked redrives. After a
restore, webhooks wait for --resume or --skip. See
docs/reference/destinations.md.`,
		Example: `  usher webhooks webhooks.yaml
  usher webhooks webhooks.yaml --parked`,
		Args: cobra.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			chosen := slices.DeleteFunc([]bool{flags.parked, flags.discard, flags.resume, flags.skip}, func(on bool) bool { return !on })
			if len(chosen) > 1 {
				return usagef("give only one of --parked, --discard, --resume and --skip")
			}
			log := newLogger(term, flags.logFormat)
			hooks, err := readWebhooks(term, args[0], flags.private, log)
			if err != nil {
				return err
			}
			flags.tlsLog = log
			client, err := flags.client()
			if err != nil {
				return err
			}
			defer client.Close()
			if len(chosen) > 0 {
				return flags.withRemedy(changeWebhooks(cmd.Context(), term, client.Conn(), hooks, &flags))
			}
			defer natslink.StartMonitor(client.Conn(), log, natslink.Always(natslink.ReachLeader)).Stop()
			ctx, stop := asService(cmd.Context(), log)
			defer stop()
			return flags.withRemedy(runWebhooks(ctx, term, client.Conn(), hooks))
		},
	}
	flags.addClientFlags(cmd)
	cmd.Flags().BoolVar(&flags.parked, "parked", false, "redrive dead letters, then exit")
	cmd.Flags().BoolVar(&flags.discard, "discard", false, "delete dead letters without sending them, then exit")
	cmd.Flags().BoolVar(&flags.resume, "resume", false, "let webhooks that a restore paused send what is pending, then exit")
	cmd.Flags().BoolVar(&flags.skip, "skip", false, "let triggers continue without their entries up to now, then exit")
	cmd.Flags().BoolVar(&flags.private, "allow-private", false, "allow destinations on loopback and private networks")
	cmd.Flags().StringVar(&flags.logFormat, "log-format", "text", "log format: text or json")
	return cmd
}

// readWebhooks reads the file and its secrets.
func readWebhooks(term *terminal, path string, private bool, log *slog.Logger) ([]destination.Config, error) {
	text, err := os.ReadFile(path)
	if err != nil {
		return nil, usagef("%w", err)
	}
	all, err := presets.ParseWebhooks(path, text)
	if err != nil {
		return nil, usagef("%w", err)
	}
	hooks := make([]destination.Config, len(all))
	for i := range all {
		sender, err := presets.Open(all[i], outbound.Policy{Env: term.env, Trusted: true, AllowPrivate: private})
		if err != nil {
			return nil, usagef("%s: %s: %w", path, all[i].Name, err)
		}
		if presets.WantsForm(&all[i]) { // a subscriber's credentials cannot read the level
			log.Warn("a webhook sends JSON whatever its Content-Type; for a form, use a stored destination", "webhook", all[i].Name)
		}
		hooks[i] = destination.Config{Destination: all[i], Sender: sender, Logger: log}
	}
	return hooks, nil
}

// runWebhooks runs until ctx ends or a webhook cannot continue.
func runWebhooks(ctx context.Context, term *terminal, nc *nats.Conn, hooks []destination.Config) error {
	engines := make([]*destination.Engine, len(hooks))
	for i := range hooks {
		d := &hooks[i].Destination
		engine, err := destination.New(nc, hooks[i])
		created := false
		if err == nil {
			created, err = engine.Prepare(ctx)
		}
		if ctx.Err() != nil {
			return endedBySignal(ctx)
		}
		if err != nil {
			return fmt.Errorf("webhook %s: %w", d.Name, err)
		}
		if notice := destination.Notice(d); created && notice != "" {
			term.say("webhook %s is new; %s", d.Name, notice)
		}
		engines[i] = engine
	}
	term.say("running %s; press Ctrl-C to stop", count(len(hooks), "webhook"))
	if err := destination.RunWebhooks(ctx, engines); ctx.Err() == nil {
		return err
	}
	return endedBySignal(ctx)
}

// changeWebhooks carries out --parked, --discard, --resume or --skip.
func changeWebhooks(ctx context.Context, term *terminal, nc *nats.Conn, hooks []destination.Config, flags *webhooksFlags) error {
	var all sync.WaitGroup
	failures := make([]error, len(hooks))
	pending := make([]uint64, len(hooks))
	resume := !flags.parked && !flags.discard
	for i := range hooks {
		switch engine, err := destination.New(nc, hooks[i]); {
		case err != nil:
			failures[i] = err
		case resume: // all at once, because a running one takes seconds to confirm
			all.Go(func() { pending[i], failures[i] = engine.Resume(ctx, flags.skip) })
		default:
			failures[i] = settleParked(ctx, term, engine, hooks[i].Destination.Name, flags.parked)
		}
	}
	all.Wait()
	var failed error
	for i, err := range failures {
		name := hooks[i].Destination.Name
		if resume {
			err = sayResumed(term, name, flags.skip, pending[i], err)
		}
		if err != nil {
			failed = errors.Join(failed, fmt.Errorf("webhook %s: %w", name, err))
		}
	}
	return failed
}

func settleParked(ctx context.Context, term *terminal, engine *destination.Engine, name string, send bool) error {
	if send {
		result, err := engine.Redrive(ctx)
		term.print("%s: %s sent%s", name, count(result.Sent, "parked transition"), result.Unsent())
		return cmp.Or(err, result.Err, context.Cause(ctx))
	}
	result, err := engine.Discard(ctx)
	if err != nil {
		return err
	}
	return sayDiscarded(term, name, &result)
}

func sayResumed(term *terminal, name string, skip bool, pending uint64, err error) error {
	switch {
	case errors.Is(err, control.ErrUnchanged) && skip:
		term.print("%s: unchanged; it is a mirror, which only --resume continues", name)
	case errors.Is(err, control.ErrUnchanged):
		term.print("%s: unchanged; it is not paused", name)
	case err != nil:
		return err
	case skip:
		term.print("%s: skips the entries up to now, and sends later ones", name)
	default:
		term.print("%s: resumed, with %s", name, count(pending, "pending transition"))
	}
	return nil
}
