package main

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"os"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/spf13/cobra"
	xterm "golang.org/x/term"

	"github.com/usher-audiences/usher/cluster/node"
	"github.com/usher-audiences/usher/internal/control"
	"github.com/usher-audiences/usher/internal/control/secret"
)

func newSecrets(term *terminal) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "secrets",
		Short: "Store credentials for destinations and syncs",
		Long: `A destination or a stored sync refers to a secret as ${secret:NAME}. The nodes
encrypt its value, send it only to its hosts, and never show it again. A change
needs no restart. See docs/security.md for the key.`,
		Example: `  usher secrets set klaviyo --host a.klaviyo.com
  usher secrets list`,
	}
	return withSubcommands(cmd, newSecretsSet(term), newSecretsList(term), newSecretsDelete(term))
}

func newSecretsSet(term *terminal) *cobra.Command {
	var request node.SecretCommand
	cmd := &cobra.Command{
		Use:   "set NAME",
		Short: "Store a secret, or replace its value and hosts",
		Long: `Read a value from standard input, or ask for it in a terminal, and have a running
node encrypt and store it. Changing the hosts needs the value again.`,
		Example: `  usher secrets set klaviyo --host a.klaviyo.com
  usher secrets set fcm --host fcm.googleapis.com,oauth2.googleapis.com < key.json
  printenv DATABASE_URL | usher secrets set warehouse --connection`,
		Args: func(_ *cobra.Command, args []string) error {
			if len(args) != 1 || !secret.ValidName(args[0]) { // not quoted: one may be the value
				return usagef("expected one name of letters, digits, dashes and underscores; the value comes from standard input")
			}
			return nil
		},
		PreRunE: func(_ *cobra.Command, args []string) error {
			if request.Connection == (len(request.Hosts) > 0) {
				return usagef("pass either --host for a destination's secret, or --connection for a sync's URL")
			}
			request.Name, request.By = args[0], cliActor().Name
			return nil
		},
	}
	cmd.Flags().StringSliceVar(&request.Hosts, "host", nil, "`HOST`, HOST:PORT or http://HOST:PORT to which destinations may send it; may be repeated")
	cmd.Flags().BoolVar(&request.Connection, "connection", false, "the value is a database or S3 URL for stored syncs")
	return controlCommand(term, cmd, func(ctx context.Context, svc *control.Service, _ []string) (err error) {
		if request.Value, err = readSecretValue(ctx, term); err != nil {
			return err
		}
		info, err := askNodeOnce[secret.Info](ctx, svc.Conn(), node.SubjectSetSecret, request)
		if err == nil {
			term.say("stored for %s; refer to it as %s", strings.Join(info.Hosts, ", "), secret.Reference(info.Name))
		}
		return err
	})
}

// readSecretValue reads all of standard input, or one line from a terminal without echoing it.
func readSecretValue(ctx context.Context, term *terminal) (string, error) {
	read := func() ([]byte, error) { return io.ReadAll(io.LimitReader(term.in, secret.ValueMax+1)) }
	if file, ok := term.in.(*os.File); ok && xterm.IsTerminal(int(file.Fd())) {
		state, err := xterm.GetState(int(file.Fd()))
		if err != nil {
			return "", err
		}
		defer func() {
			_ = xterm.Restore(int(file.Fd()), state) // an interrupt would leave the echo off
			fmt.Fprintln(term.err)
		}()
		fmt.Fprint(term.err, "Value (one line, not shown): ")
		read = func() ([]byte, error) { return xterm.ReadPassword(int(file.Fd())) }
	}
	value, err := interruptibly(ctx, read)
	if err == nil && (len(value) > secret.ValueMax || strings.TrimSpace(string(value)) == "" || !utf8.Valid(value)) {
		err = usagef("expected a value of 1 to %d bytes of UTF-8 text on standard input", secret.ValueMax)
	}
	return string(value), err
}

func newSecretsList(term *terminal) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "list",
		Short: "List secrets with their hosts and what uses them",
		Args:  cobra.NoArgs,
	}
	list := func(ctx context.Context, svc *control.Service) ([]control.Secret, error) {
		return svc.Secrets(ctx)
	}
	return listCommand(term, cmd, "secret", list, func(s *control.Secret) {
		term.print("%-24s %-11s  %s  key %s  for %s; used by %s", s.Name, s.Type, s.Updated.Format(time.DateOnly), s.KeyID,
			strings.Join(s.Hosts, ", "), cmp.Or(strings.Join(s.UsedBy, ", "), "nothing"))
	})
}

func newSecretsDelete(term *terminal) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "delete NAME",
		Short: "Delete a secret that nothing uses",
	}
	return removeCommand(term, cmd, (*control.Service).DeleteSecret, "deleted", "")
}
