package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/usher-audiences/usher/internal/control"
	"github.com/usher-audiences/usher/internal/ops/tuning"
	"github.com/usher-audiences/usher/internal/source/forward"
	"github.com/usher-audiences/usher/internal/wire/forwarding"
)

const forwardRemedy = "--nats and its credentials publish to Usher, and the --source flags read the stream; see docs/reference/nats-api.md#forwarding"

type forwardFlags struct {
	connFlags
	source       connFlags
	config       forward.Config
	placeholders placeholderList
	noReport     []string
	startTime    string
	logFormat    string
}

func newForward(term *terminal) *cobra.Command {
	var flags forwardFlags
	cmd := &cobra.Command{
		Use:   "forward STREAM",
		Short: "Publish the messages of your own NATS stream as events",
		Long: `Publish the new messages of a JetStream stream as events, until interrupted.
They may be Segment-spec calls, CloudEvents or your own JSON. A COLUMN is a
member of the message, a path such as customer.id, a token of its subject such
as token.2, or a header such as header.User-Id.

Each message counts once, also after a restart. Run several copies for failover.
A message that cannot count is reported to "usher doctor" and the console.

The stream is read over a second connection. Without any --source flag, that
uses the same server and credentials. See docs/reference/nats-api.md#forwarding.`,
		Example: `  usher forward ORDERS --key token.2 --event 'Order Completed'
  usher forward SHOP --subject 'shop.cart.>' --key customer.id --event-column type
  usher forward CLOUDEVENTS --key subject --user producer --source-creds shop.creds`,
		Args: cobra.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			flags.config.Stream = args[0]
			if err := flags.complete(); err != nil {
				return err
			}
			log := newLogger(term, flags.logFormat)
			flags.config.Logger, flags.tlsLog = log, log
			ctx, stop := asService(cmd.Context(), log)
			defer stop()
			err := runForward(ctx, term, &flags)
			if ctx.Err() != nil {
				return endedBySignal(ctx)
			}
			return err
		},
	}
	flags.addClientFlags(cmd)
	f := cmd.Flags()
	addFieldFlags(cmd, &flags.config.Columns)
	f.Lookup("id").Usage = "`COLUMN` that holds the messageId (default: messageId, else the position in the stream)"
	f.Lookup("time").Usage = "`COLUMN` that holds the event time (default: timestamp, else when it was stored)"
	f.Lookup("event").Usage = "`NAME` of every message's event"
	f.StringArrayVar(&flags.config.Subjects, "subject", nil, "forward only the subjects that match `FILTER`; repeatable")
	f.StringVar(&flags.config.Consumer, "consumer", forward.DefaultConsumer, "`NAME` of the durable consumer")
	f.Uint64Var(&flags.config.StartSequence, "start-sequence", 0, "start a new consumer at this `SEQUENCE` of the stream")
	f.StringVar(&flags.startTime, "start-time", "", "start at this RFC 3339 `TIME`; an existing consumer goes back to it, once")
	f.BoolVar(&flags.config.CountAgain, "count-again", false, "let the messages since --start-time count again, after a wrong mapping")
	f.StringVar(&flags.config.TakeOver, "take-over", "", "change the consumer's installation or filters, with the `CODE` from the refusal")
	f.StringSliceVar(&flags.noReport, "no-report", nil, "do not report the messages that fail for this `REASON`, such as no_key; repeatable")
	addBackgroundFlag(f, &flags.config.Background)
	cmd.MarkFlagsMutuallyExclusive("start-sequence", "start-time")
	f.StringVar(&flags.logFormat, "log-format", "text", "log format: text or json")
	flags.placeholders.addFallbackTo(f)
	flags.addSourceFlags(f)
	return cmd
}

// complete checks the flags, and adds those to the configuration that need parsing.
func (o *forwardFlags) complete() (err error) {
	if o.startTime != "" {
		if o.config.StartTime, err = time.Parse(time.RFC3339, o.startTime); err != nil { // parseTime would round it
			return usagef("--start-time %q: expected a time such as 2026-11-23T10:00:00Z", o.startTime)
		}
	}
	if o.config.CountAgain && o.config.StartTime.IsZero() {
		return usagef("--count-again needs --start-time")
	}
	expectable := slices.DeleteFunc(forwarding.Reasons(), func(r forwarding.Reason) bool { return !r.HasMessages() })
	for _, name := range o.noReport {
		if !slices.Contains(expectable, forwarding.Reason(name)) {
			return usagef("--no-report %s: expected one of %v", name, expectable)
		}
		o.config.NoReport = append(o.config.NoReport, forwarding.Reason(name))
	}
	o.config.Background = listOrNone(o.config.Background)
	return asFlagError(control.CheckBackground(o.config.Background))
}

func (o *forwardFlags) addSourceFlags(f *pflag.FlagSet) {
	s := &o.source
	f.StringVar(&s.url, "source-nats", "", "`URL` of the stream's NATS server (default: --nats)")
	f.StringVar(&s.token, "source-token", "", "token for the stream's account")
	f.StringVar(&s.user, "source-user", "", "user in the stream's account")
	f.StringVar(&s.password, "source-password", "", "password of that user")
	f.StringVar(&s.creds, "source-creds", "", "credentials `FILE` for the stream's account")
	f.StringVar(&s.tlsCA, "source-tls-ca", "", "CA certificate `FILE` for verifying the stream's server")
	f.StringVar(&s.tlsCert, "source-tls-cert", "", "client certificate `FILE` for the stream's server")
	f.StringVar(&s.tlsKey, "source-tls-key", "", "private key `FILE` of that certificate")
	markAlternatives(f, []string{"source-token"}, []string{"source-user", "source-password", "source-creds"})
	markAlternatives(f, []string{"source-creds"}, []string{"source-user", "source-password"})
}

// sourceFlags returns the settings of the stream's connection. Another server never gets Usher's credentials.
func (o *forwardFlags) sourceFlags() *connFlags {
	s := o.source
	if s == (connFlags{}) {
		return &o.connFlags
	}
	s.tlsLog = o.tlsLog
	if s.url == "" {
		s.url, s.tlsCA = o.url, cmp.Or(s.tlsCA, o.tlsCA)
		if s.tlsCert == "" && s.tlsKey == "" {
			s.tlsCert, s.tlsKey = o.tlsCert, o.tlsKey
		}
	}
	return &s
}

// dialSource opens the stream's connection.
func (o *forwardFlags) dialSource(remedy string, options ...nats.Option) (*nats.Conn, error) {
	from, err := o.sourceFlags().dial(options...)
	if err == nil {
		return from, nil
	}
	if advised, ok := errors.AsType[*remedyError](err); ok { // its remedy names the other connection's flags
		err = advised.Unwrap()
	}
	return nil, &remedyError{fmt.Errorf("the stream's connection: %w", err), remedy}
}

func runForward(ctx context.Context, term *terminal, flags *forwardFlags) error {
	defer tuning.ForProducer(os.Getenv)()
	to, err := flags.dial(forward.ConnOptions()...)
	if err != nil {
		return err
	}
	defer to.Close()
	from, err := flags.dialSource(forwardRemedy, forward.ConnOptions()...)
	if err != nil {
		return err
	}
	defer from.Close()
	config := flags.config
	if config.Placeholders, err = flags.placeholders.resolve(ctx, term, &flags.connFlags); err != nil {
		return err
	}
	forwarder, err := forward.New(ctx, from, to, config)
	if _, refused := errors.AsType[*forward.RefusedError](err); refused { // it has its own remedy
		return err
	}
	if err != nil {
		return &remedyError{err, forwardRemedy}
	}
	term.say("forwarding %s; press Ctrl-C to stop", config.Stream)
	err = forwarder.Run(ctx)
	forwarded, skipped := forwarder.Totals()
	term.say("forwarded %d, skipped %d", forwarded, skipped)
	if errors.Is(err, nats.ErrPermissionViolation) {
		return &remedyError{err, forwardRemedy}
	}
	return err
}
