package main

import (
	"context"
	"errors"
	"time"

	"github.com/spf13/cobra"

	"github.com/usher-audiences/usher/bus"
	"github.com/usher-audiences/usher/internal/auth"
	"github.com/usher-audiences/usher/rules/audience"
)

func newTokens(con *console) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "tokens",
		Short: "Manage the tokens that services use for HTTP look-ups",
		Long: `A look-up token lets a service read audience sizes, member lists and single
memberships from the --http address of any node. The service sends it as
"Authorization: Bearer TOKEN". Look-ups need a token when they come through a
proxy or the node runs with --require-auth.

Only a hash of each token is stored. These tokens are unrelated to --token,
which authenticates this command to NATS.`,
		Example: `  usher tokens create checkout --expires 90d
  usher tokens list
  usher tokens revoke checkout`,
		Args: noCommand,
		RunE: func(cmd *cobra.Command, _ []string) error { return cmd.Help() },
	}
	for _, sub := range []*cobra.Command{newTokensCreate(con), newTokensList(con), newTokensRevoke(con)} {
		sub.Args = asUsage(sub.Args)
		cmd.AddCommand(sub)
	}
	return cmd
}

func tokensOf(conn *bus.Conn) *auth.Store { return auth.NewStore(conn.Records(auth.RecordKind)) }

// withTokens connects, and passes the installation's tokens to do.
func (a *access) withTokens(ctx context.Context, do func(*auth.Store) error) error {
	conn, err := a.bus(ctx)
	if err != nil {
		return a.explain(err)
	}
	defer conn.Close()
	return a.explain(do(tokensOf(conn)))
}

func newTokensCreate(con *console) *cobra.Command {
	var flags access
	var expires string
	cmd := &cobra.Command{
		Use:     "create NAME",
		Short:   "Create a look-up token and print it once",
		Example: `  TOKEN=$(usher tokens create checkout --expires 90d)`,
		Args:    cobra.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			token := auth.Token{Name: args[0], Scope: auth.Lookup, Created: time.Now().UTC().Truncate(time.Millisecond)}
			if cmd.Flags().Changed("expires") {
				lifetime, err := audience.ParseDuration(expires)
				if err != nil || lifetime <= 0 {
					return usagef("--expires %q: want a positive duration, such as 12h or 90d", expires)
				}
				token.Expires = token.Created.Add(time.Duration(lifetime) * time.Millisecond)
			}
			return flags.withTokens(cmd.Context(), func(tokens *auth.Store) error {
				secret, err := tokens.Create(cmd.Context(), token)
				switch {
				case errors.Is(err, auth.ErrName):
					return &usageError{err: err}
				case errors.Is(err, auth.ErrNameTaken):
					return &problem{err, "choose another name, or revoke the existing token first"}
				case errors.Is(err, auth.ErrLimit):
					return &problem{err, "revoke unused or expired tokens first"}
				case err != nil:
					return err
				}
				con.print("%s", secret)
				con.say("save this token now: it cannot be shown again")
				return nil
			})
		},
	}
	flags.addClientFlags(cmd)
	cmd.Flags().StringVar(&expires, "expires", "", "`DURATION` after which the token expires, such as 12h or 90d (default never)")
	return cmd
}

func newTokensList(con *console) *cobra.Command {
	var flags access
	var asJSON bool
	cmd := &cobra.Command{
		Use:   "list",
		Short: "List tokens with their scope and expiry",
		Args:  cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			return flags.withTokens(cmd.Context(), func(tokens *auth.Store) error {
				all, err := tokens.List(cmd.Context())
				if err != nil {
					return err
				}
				if asJSON {
					return con.object(map[string]any{"tokens": all})
				}
				con.say("%s", count(len(all), "token"))
				for _, t := range all {
					con.print("%-24s %s  %s  %s", t.Name, t.Scope, t.Created.Format(time.DateOnly), describeExpiry(&t))
				}
				return nil
			})
		},
	}
	flags.addClientFlags(cmd)
	cmd.Flags().BoolVar(&asJSON, "json", false, "print a JSON object")
	return cmd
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

func newTokensRevoke(con *console) *cobra.Command {
	var flags access
	cmd := &cobra.Command{
		Use:   "revoke NAME|TOKEN",
		Short: "Revoke a token on all nodes within " + auth.CacheTTL.String(),
		Args:  cobra.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			return flags.withTokens(cmd.Context(), func(tokens *auth.Store) error {
				err := tokens.Revoke(cmd.Context(), args[0])
				if errors.Is(err, auth.ErrNotFound) {
					return &problem{err, "`usher tokens list` shows the existing tokens"}
				}
				if err == nil {
					con.say("revoked")
				}
				return err
			})
		},
	}
	flags.addClientFlags(cmd)
	return cmd
}
