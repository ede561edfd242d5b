package main

import (
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/usher-audiences/usher/internal/control"
	"github.com/usher-audiences/usher/internal/control/auth"
)

const (
	modeStrict = "strict"
	modeLegacy = "legacy"
)

func newAuth(term *terminal) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "auth",
		Short: "Set the authentication mode; list and end console sessions",
		Long: `The authentication mode decides whether direct local callers need a credential
once an account or token exists. A console session lasts until it expires or
is signed out.`,
		Example: `  usher auth mode
  usher auth sessions
  usher auth sign-out ada`,
	}
	return withSubcommands(cmd, newAuthMode(term), newAuthSessions(term), newAuthSignOut(term))
}

func newAuthMode(term *terminal) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "mode [strict|legacy]",
		Short: "Print or set what HTTP callers may do without a credential",
		Long: `Print the installation's authentication mode, or set it on all nodes.

  strict   From the first account, token or single sign-on, every data route
           needs a credential, also from this machine. New installations start
           in this mode.
  legacy   Direct look-ups need no credential, and neither does the local
           console while no account exists. Upgraded and migrated installations
           start in this mode.

A node with --require-auth always requires a credential.`,
		Example: `  usher auth mode
  usher auth mode strict`,
		Args: cobra.MaximumNArgs(1),
		PreRunE: func(_ *cobra.Command, args []string) error {
			if len(args) == 1 && args[0] != modeStrict && args[0] != modeLegacy {
				return usagef("mode %q: expected strict or legacy", args[0])
			}
			return nil
		},
	}
	return controlCommand(term, cmd, func(ctx context.Context, svc *control.Service, args []string) error {
		if len(args) == 1 {
			if err := svc.SetStrictAuth(ctx, cliActor(), args[0] == modeStrict); err != nil {
				return err
			}
		}
		policy, err := auth.NewPolicyReader(svc.Conn()).Read(ctx)
		if err == nil {
			printAuthMode(term, policy)
		}
		return err
	})
}

func printAuthMode(term *terminal, policy auth.Policy) {
	switch {
	case policy.Closed:
		term.print(modeStrict)
		term.say("every data route needs a credential")
	case policy.Strict:
		term.print(modeStrict)
		term.say("every data route will need a credential once an account or token exists")
	default:
		term.print(modeLegacy)
		term.say("direct look-ups need no credential")
	}
}

func newAuthSessions(term *terminal) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "sessions",
		Short: "List who is signed in to the console",
		Long: `List the console sessions, oldest first: the name, the kind of sign-in, the role,
the expiry and a single sign-on user's other names.`,
		Example: `  usher auth sessions`,
		Args:    cobra.NoArgs,
	}
	list := func(ctx context.Context, svc *control.Service) ([]auth.Session, error) {
		return auth.NewSessions(svc.Conn()).List(ctx)
	}
	return listCommand(term, cmd, "session", list, func(s *auth.Session) {
		line := fmt.Sprintf("%-32s %-7s  %-6s  until %s  %s", oneLine(s.Name), s.Kind, s.Role, s.Expires.Format(time.RFC3339), oneLine(strings.Join(s.Aliases, ", ")))
		term.print("%s", strings.TrimRight(line, " "))
	})
}

func newAuthSignOut(term *terminal) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "sign-out NAME",
		Short: "End a user's console sessions on all nodes",
		Long: `End the console sessions of an account or a single sign-on user. Run it after
removing someone from a group at the identity provider: a session otherwise
keeps its role for up to 12 hours.

For single sign-on, NAME is the email address, the user name or the subject. The
command fails if no session or account has that name.`,
		Example: `  usher auth sign-out ann@example.com`,
		Args:    cobra.ExactArgs(1),
	}
	return controlCommand(term, cmd, func(ctx context.Context, svc *control.Service, args []string) error {
		ended, err := svc.SignOut(ctx, cliActor(), args[0])
		if control.CodeOf(err) == control.CodeNotFound {
			return &remedyError{err, "`usher auth sessions` lists who is signed in, and under which names"}
		}
		if err == nil {
			term.say("ended %s", count(ended, "session"))
		}
		return err
	})
}
