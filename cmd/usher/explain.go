package main

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"strings"

	"github.com/nats-io/nats.go"
	"github.com/spf13/cobra"

	"github.com/usher-audiences/usher/actors"
	"github.com/usher-audiences/usher/bus/subject"
	"github.com/usher-audiences/usher/cluster/node"
	"github.com/usher-audiences/usher/cluster/past"
	"github.com/usher-audiences/usher/internal/broker/leader"
	"github.com/usher-audiences/usher/internal/report/backtest"
	"github.com/usher-audiences/usher/internal/source/eventlog"
	"github.com/usher-audiences/usher/rules/membership"
)

type explainFlags struct {
	connFlags
	at        string
	audiences string
	offlineFlags
	sessionFlags
	then string

	instant int64 // --at; 0 is now
}

func newExplain(term *terminal) *cobra.Command {
	var flags explainFlags
	cmd := &cobra.Command{
		Use:   "explain AUDIENCE KEY",
		Short: "Explain why a user is or is not in an audience",
		Long: `Show each condition of AUDIENCE for the user KEY (a user id or anonymous id):
the observed and required values, the events that count, the progress of
sequences, lifecycle delays, and the next time-based change. Operators also see
the near miss: the latest event of the right name that failed a filter.

By default a running node explains the present. --at replays the user's retained
log up to TIME, under the definitions and the models' rows of then. --then
evaluates a hypothetical event or trait update. --audiences with --log works
offline; it reads that file and --model as usher simulate does.

Without --at or --log, warnings about values of the wrong type cover the user's
whole partition since its last failover or rebalance. With operator permissions,
the user's rejected messages of the last hour are noted on standard error.`,
		Example: `  usher explain high-intent u_42
  usher explain high-intent u_42 --then '{"event": "Order Completed"}'
  usher explain high-intent u_42 --then '{"traits": {"plan": "pro"}}'
  usher explain high-intent u_42 --at 2026-11-23T10:00:00.000Z
  usher explain high-intent u_42 --audiences audiences/ --log events.jsonl.gz --json`,
		Args: cobra.ExactArgs(2),
		RunE: func(cmd *cobra.Command, args []string) error {
			if err := flags.check(args[1]); err != nil {
				return err
			}
			flags.sayIgnored(term, cmd)
			flags.ignoreSyncVariables(term, cmd)
			x, err := explain(cmd.Context(), term, &flags, membership.AudienceKey(args[0]), membership.UserKey(args[1]))
			if err != nil {
				return flags.withRemedy(err)
			}
			if err := printResult(term, x, printExplanation); err != nil {
				return err
			}
			flags.sayNotes(cmd.Context(), term, x)
			return nil
		},
	}
	flags.addClientFlags(cmd)
	f := cmd.Flags()
	f.StringVar(&flags.at, "at", "", "explain the past `TIME`, from the retained log")
	f.StringVar(&flags.then, "then", "", "evaluate the hypothetical `EVENT` (JSON, without an id), now or at --at")
	f.StringVar(&flags.audiences, "audiences", "", "offline: `PATH` of a definition file or directory")
	flags.addOfflineFlags(cmd, "offline: event log `FILE`")
	flags.addSessionFlags(f, "offline: ")
	f.BoolVar(&term.asJSON, "json", false, "print a JSON object")
	markAlternatives(f, []string{"then"}, []string{"audiences", "log"})
	return cmd
}

func (f *explainFlags) check(key string) error {
	if err := checkKey(key); err != nil {
		return err
	}
	if (f.audiences == "") != (f.log == "") {
		return usagef("--audiences and --log must be given together")
	}
	if f.then != "" && f.log != "" {
		return usagef("--then needs a running node and cannot be combined with --log")
	}
	if f.at == "" {
		return nil
	}
	var err error
	f.instant, err = parseTime("--at", f.at)
	return err
}

func explain(ctx context.Context, term *terminal, flags *explainFlags, audience membership.AudienceKey, key membership.UserKey) (*membership.Explanation, error) {
	if flags.log != "" {
		return explainFile(ctx, term, flags, audience, key)
	}
	nc, err := flags.conn()
	if err != nil {
		return nil, err
	}
	defer nc.Close()
	q := past.Question{Key: key, Audience: audience, At: flags.instant, Ahead: true, Then: json.RawMessage(flags.then)}
	x, err := node.ExplainWithNearMisses(ctx, nc, q)
	switch {
	case errors.Is(err, actors.ErrAudience) && flags.at != "":
		return nil, usagef("AUDIENCE: %q was not defined at %s: %w", audience, flags.at, err)
	case errors.Is(err, actors.ErrAudience):
		return nil, &remedyError{err, "`usher get` lists the audiences"}
	case errors.Is(err, actors.ErrScope):
		return nil, usagef("KEY: %w", err)
	case errors.Is(err, past.ErrThen):
		// Clients match the text of ErrThen, so it is reworded only here.
		_, detail, _ := strings.Cut(err.Error(), past.ErrThen.Error())
		return nil, usagef("--then: invalid hypothetical event%s", detail)
	case err == nil && x.Begins != nil:
		term.say("the retained log of %s starts at %s; earlier events are unknown", oneLine(string(key)), formatSince(*x.Begins))
	}
	return x, err
}

// sayNotes reports what an explanation of the present may lack, as far as the credentials may read it: the
// audience's incomplete history, and the user's rejected messages.
func (f *explainFlags) sayNotes(ctx context.Context, term *terminal, x *membership.Explanation) {
	if f.log != "" || f.at != "" {
		return
	}
	nc, err := f.conn()
	if err != nil {
		return
	}
	defer nc.Close()
	if !term.asJSON && mayReadDefinitions(ctx, nc) {
		if conn, err := f.bus(ctx); err == nil {
			defer conn.Close()
			sayHistory(ctx, term, conn, x.Audience)
		}
	}
	sayRejections(ctx, term, nc, x.Key, x.Partition)
}

// mayReadDefinitions asks on a plain connection, because a subscriber's [connFlags.bus] fails only after a
// timeout.
func mayReadDefinitions(ctx context.Context, nc *nats.Conn) bool {
	ctx, cancel := context.WithTimeout(ctx, diagnoseTimeout)
	defer cancel()
	return leader.Permitted(ctx, nc, "KV_"+subject.BucketDefinitions)
}

// explainFile explains a membership from the event log of --log.
func explainFile(ctx context.Context, term *terminal, flags *explainFlags, name membership.AudienceKey, key membership.UserKey) (*membership.Explanation, error) {
	_, set, err := flags.loadRuleSet(ctx, term, flags.audiences)
	if err != nil {
		return nil, err
	}
	var input []byte // the log is read twice
	if flags.log == "-" {
		if input, err = io.ReadAll(term.in); err != nil {
			return nil, fmt.Errorf("standard input: %w", err)
		}
	}
	warnings := term.err
	open := func() (*eventlog.Reader, error) {
		pass := &terminal{in: bytes.NewReader(input), out: term.out, err: warnings, env: term.env}
		warnings = io.Discard // the second pass has the same ones
		return flags.open(ctx, pass, set)
	}
	x, err := backtest.Explain(&backtest.Question{
		Rules: flags.configure(set).WithPlaceholders(flags.placeholders.Placeholders), Sessions: flags.sessionConfig(),
		Audience: name, Key: key, At: flags.instant, Open: open, Invalid: listBadLines(term),
	})
	if errors.Is(err, actors.ErrAudience) {
		return nil, usagef("AUDIENCE: %w", err)
	}
	return x, withLogRemedy(err)
}
