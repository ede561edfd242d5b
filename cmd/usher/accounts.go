package main

import (
	"context"
	"crypto/rand"
	"errors"
	"io"
	"strings"

	"github.com/spf13/cobra"

	"github.com/usher-audiences/usher/bus"
	"github.com/usher-audiences/usher/internal/control"
	"github.com/usher-audiences/usher/internal/control/auth"
)

func newAccounts(term *terminal) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "accounts",
		Short: "Manage console accounts",
		Long: `Without accounts, the console asks for no password and is available only on the
node's own machine. Once an account exists, everybody signs in, and other
machines can use the console through an HTTPS proxy. Behind a proxy, run
"usher serve" with --require-auth.

Every account can view everything. An account created with --editor can also
apply, pause and delete audiences. With --admin it can also erase users and
manage write keys, tokens and accounts over HTTP. Accounts and sessions are
shared by all nodes, and passwords are stored as hashes.`,
		Example: `  usher accounts create ann --editor
  usher accounts create wall-display
  usher accounts list
  usher accounts remove ann`,
	}
	return withSubcommands(cmd, newAccountsCreate(term), newAccountsList(term), newAccountsRemove(term))
}

func newAccountsCreate(term *terminal) *cobra.Command {
	var flags connFlags
	var editor, admin, given bool
	cmd := &cobra.Command{
		Use:   "create NAME",
		Short: "Create an account, or reset its password",
		Long: `Create an account and print its generated password once. If the account exists,
its password and role are replaced and its console sessions end.`,
		Example: `  usher accounts create ann --editor
  pass show usher | usher accounts create ann --editor --stdin`,
		Args: cobra.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			role := auth.Reader
			switch {
			case admin:
				role = auth.Administrator
			case editor:
				role = auth.Editor
			}
			password := rand.Text()
			if given {
				text, err := io.ReadAll(io.LimitReader(term.in, 4096))
				if err != nil {
					return err
				}
				password = strings.TrimRight(string(text), "\r\n")
			}
			return flags.withControl(cmd.Context(), term, func(svc *control.Service) error {
				_, err := svc.PutAccount(cmd.Context(), cliActor(), args[0], role, password)
				if errors.Is(err, bus.ErrPassword) {
					return &usageError{err: &remedyError{err, "omit --stdin to generate a password"}}
				}
				if err == nil && !given {
					term.print("%s", password)
					term.say("save this password now: it cannot be shown again")
				}
				return err
			})
		},
	}
	flags.addClientFlags(cmd)
	cmd.Flags().BoolVar(&editor, "editor", false, "allow the account to change audiences")
	cmd.Flags().BoolVar(&admin, "admin", false, "like --editor, and also allow erasure and managing credentials")
	cmd.Flags().BoolVar(&given, "stdin", false, "read the password from standard input instead of generating one")
	return cmd
}

func newAccountsList(term *terminal) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "list",
		Short: "List accounts and their roles",
		Args:  cobra.NoArgs,
	}
	list := func(ctx context.Context, svc *control.Service) ([]auth.Account, error) {
		return auth.NewAccounts(svc.Conn()).List(ctx)
	}
	return listCommand(term, cmd, "account", list, func(a *auth.Account) {
		term.print("%-24s %-6s  %s", oneLine(a.Name), a.Role, a.Created.Format("2006-01-02"))
	})
}

func newAccountsRemove(term *terminal) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "remove NAME",
		Short: "Remove an account",
		Long: `Remove an account. Its console sessions end within seconds. Removing the last
account reopens the console to local requests only in the legacy mode of
"usher auth mode", and never with --require-auth or single sign-on.`,
	}
	return removeCommand(term, cmd, (*control.Service).RemoveAccount, "removed", "`usher accounts list` shows the existing accounts")
}
