package main

import (
	"fmt"
	"log/slog"
	"os"
	"slices"
	"strings"

	"github.com/spf13/pflag"

	"github.com/usher-audiences/usher/internal/control/auth"
	"github.com/usher-audiences/usher/internal/control/auth/sso"
)

// oidcSecretVariable has no flag, because other users can read a command line.
const oidcSecretVariable = "USHER_OIDC_CLIENT_SECRET"

// oidcFlags configures single sign-on.
type oidcFlags struct {
	config                                  sso.Config
	secretFile                              string
	readers, editors, admins                []string
	readerEmails, editorEmails, adminEmails []string
}

func (o *oidcFlags) add(f *pflag.FlagSet) {
	f.StringVar(&o.config.Issuer, "oidc-issuer", "", "`URL` of an OpenID Connect provider; enables single sign-on to the console")
	f.StringVar(&o.config.ClientID, "oidc-client-id", "", "client `ID` at the provider")
	f.StringVar(&o.secretFile, "oidc-client-secret-file", "", "`FILE` with the client secret (default: $"+oidcSecretVariable+")")
	f.StringVar(&o.config.ConsoleURL, "oidc-console-url", "", "`URL` of the console in browsers; register URL"+sso.CallbackPath+" with the provider")
	f.StringSliceVar(&o.config.Scopes, "oidc-scopes", []string{"profile", "email"}, "`SCOPES` to request besides openid; some providers need groups")
	f.StringVar(&o.config.GroupsClaim, "oidc-groups-claim", "groups", "`CLAIM` that lists a user's groups")
	f.StringArrayVar(&o.readers, "oidc-reader-group", nil, "`GROUP` whose members are readers; repeatable")
	f.StringArrayVar(&o.editors, "oidc-editor-group", nil, "`GROUP` whose members are editors; repeatable")
	f.StringArrayVar(&o.admins, "oidc-admin-group", nil, "`GROUP` whose members are administrators; repeatable")
	f.StringArrayVar(&o.readerEmails, "oidc-reader-email", nil, "verified `ADDRESS`, or @DOMAIN, of readers; repeatable")
	f.StringArrayVar(&o.editorEmails, "oidc-editor-email", nil, "verified `ADDRESS`, or @DOMAIN, of editors; repeatable")
	f.StringArrayVar(&o.adminEmails, "oidc-admin-email", nil, "verified `ADDRESS`, or @DOMAIN, of administrators; repeatable")
}

// client returns nil if single sign-on is not configured.
func (o *oidcFlags) client(term *terminal, log *slog.Logger) (*sso.Client, error) {
	cfg := o.config
	if cfg.Issuer == "" {
		if cfg.ClientID+cfg.ConsoleURL+o.secretFile != "" || len(slices.Concat(o.readers, o.editors, o.admins, o.readerEmails, o.editorEmails, o.adminEmails)) > 0 {
			return nil, usagef("the --oidc flags require --oidc-issuer")
		}
		return nil, nil
	}
	cfg.Groups = map[auth.Role][]string{auth.Reader: o.readers, auth.Editor: o.editors, auth.Administrator: o.admins}
	cfg.Emails = map[auth.Role][]string{auth.Reader: o.readerEmails, auth.Editor: o.editorEmails, auth.Administrator: o.adminEmails}
	cfg.ClientSecret, _ = term.env(oidcSecretVariable)
	if o.secretFile != "" {
		data, err := os.ReadFile(o.secretFile)
		if err != nil {
			return nil, fmt.Errorf("--oidc-client-secret-file: %w", err)
		}
		cfg.ClientSecret = strings.TrimSpace(strings.TrimPrefix(string(data), "\ufeff"))
		if strings.ContainsFunc(cfg.ClientSecret, func(r rune) bool { return r < ' ' || r > '~' }) {
			return nil, usagef("--oidc-client-secret-file %s: expected one line of ASCII text", o.secretFile)
		}
	}
	client, err := sso.New(cfg)
	if err != nil {
		return nil, &usageError{err: &remedyError{
			fmt.Errorf("single sign-on: %w", err),
			"it needs --oidc-issuer, --oidc-client-id, --oidc-console-url, a secret (" + oidcSecretVariable +
				" or --oidc-client-secret-file) and a role, such as --oidc-reader-group or --oidc-reader-email (docs/security.md)",
		}}
	}
	if cfg.GroupsClaim == "email" { // refusing would lock out the users of a provider that never sends email_verified
		log.Warn("--oidc-groups-claim email gives roles to addresses that the provider may not have verified",
			"remedy", "use --oidc-ROLE-email, which requires a verified address; with Microsoft Entra, use app roles (docs/reference/access.md)")
	}
	return client, nil
}
