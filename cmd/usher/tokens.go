package main

import (
	"context"
	"errors"
	"time"

	"github.com/spf13/cobra"

	"github.com/usher-audiences/usher/internal/control"
	"github.com/usher-audiences/usher/internal/control/auth"
	"github.com/usher-audiences/usher/rules/audience"
)

func newTokens(term *terminal) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "tokens",
		Short: "Manage the tokens that programs use for the HTTP API",
		Long: `A program sends its token to the --http address of any node, as
"Authorization: Bearer TOKEN". Each scope includes the ones before it:

  lookup   audience sizes, member lists, memberships and profiles
  read     also definitions, events, traits, explanations and status
  edit     also applying and deleting audiences
  admin    also erasure, write keys, tokens and accounts

Only a hash of each token is stored. These tokens are unrelated to --token,
which authenticates this command to NATS.`,
		Example: `  usher tokens create checkout --expires 90d
  usher tokens create deploy --scope edit --expires 30d
  usher tokens list
  usher tokens revoke checkout`,
	}
	return withSubcommands(cmd, newTokensCreate(term), newTokensList(term), newTokensRevoke(term))
}

func newTokensCreate(term *terminal) *cobra.Command {
	var flags connFlags
	var expires, scope string
	cmd := &cobra.Command{
		Use:     "create NAME",
		Short:   "Create a token and print it once",
		Example: `  TOKEN=$(usher tokens create checkout --expires 90d)`,
		Args:    cobra.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			if _, err := auth.ParseScope(scope); err != nil {
				return usagef("--scope %v", err)
			}
			token := auth.Token{Name: args[0], Scope: auth.Scope(scope)}
			var lifetime audience.Millis
			if cmd.Flags().Changed("expires") {
				var err error
				if lifetime, err = audience.ParseDuration(expires); err != nil || lifetime <= 0 {
					return usagef("--expires %q: want a positive duration, such as 12h or 90d", expires)
				}
			}
			return flags.withControl(cmd.Context(), term, func(svc *control.Service) error {
				secret, err := svc.CreateToken(cmd.Context(), cliActor(), &token, time.Duration(lifetime)*time.Millisecond)
				switch {
				case errors.Is(err, auth.ErrNameTaken):
					return &remedyError{err, "choose another name, or revoke the existing token first"}
				case errors.Is(err, auth.ErrLimit):
					return &remedyError{err, "revoke unused or expired tokens first"}
				case err != nil:
					return err
				}
				term.print("%s", secret)
				term.say("save this token now: it cannot be shown again")
				if policy, err := auth.NewPolicyReader(svc.Conn()).Read(cmd.Context()); err == nil && policy.Closed && len(policy.Accounts) == 0 {
					term.say("the HTTP API now needs a token, and the console a sign-in: unless you use single sign-on, run `usher accounts create NAME --admin`")
				}
				return nil
			})
		},
	}
	flags.addClientFlags(cmd)
	cmd.Flags().StringVar(&scope, "scope", string(auth.Lookup), "what the token permits: lookup, read, edit or admin")
	cmd.Flags().StringVar(&expires, "expires", "", "`DURATION` after which the token expires, such as 12h or 90d (default never)")
	return cmd
}

func newTokensList(term *terminal) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "list",
		Short: "List tokens with their scope and expiry",
		Args:  cobra.NoArgs,
	}
	list := func(ctx context.Context, svc *control.Service) ([]auth.Token, error) {
		return auth.NewTokens(svc.Conn()).List(ctx)
	}
	return listCommand(term, cmd, "token", list, func(t *auth.Token) {
		term.print("%-24s %-6s  %s  %s", t.Name, t.Scope, t.Created.Format(time.DateOnly), describeExpiry(t))
	})
}

func describeExpiry(t *auth.Token) string {
	switch {
	case t.Expires.IsZero():
		return "never expires"
	case t.Expired(time.Now()):
		return "expired " + t.Expires.Format(time.RFC3339)
	default:
		return "expires " + t.Expires.Format(time.RFC3339)
	}
}

func newTokensRevoke(term *terminal) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "revoke NAME|TOKEN",
		Short: "Revoke a token on all nodes within " + auth.CacheTTL.String(),
	}
	return removeCommand(term, cmd, (*control.Service).RevokeToken, "revoked", "`usher tokens list` shows the existing tokens")
}
