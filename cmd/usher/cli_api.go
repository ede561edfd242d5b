package main

import (
	"context"
	"errors"
	"net/url"
	"os"
	"strings"
	"unicode"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/usher-audiences/usher/internal/control"
	"github.com/usher-audiences/usher/internal/server/admin"
)

// apiTokenVariable has no flag, because other users of a machine can read a command's arguments.
const apiTokenVariable = "USHER_API_TOKEN"

// targetFlags choose between NATS and the HTTP API, for the commands that work over both.
type targetFlags struct {
	connFlags
	api       string
	tokenFile string
	set       *pflag.FlagSet
}

// natsOnlyFlags are the connection flags that --api replaces. Those for TLS apply to both.
func natsOnlyFlags() []string {
	return []string{"nats", "installation", "token", "user", "password", "creds"}
}

func (t *targetFlags) addTargetFlags(cmd *cobra.Command) {
	t.addClientFlags(cmd)
	t.set = cmd.Flags()
	t.addAPIFlags(t.set)
	markAlternatives(t.set, []string{"api", "api-token-file"}, natsOnlyFlags())
}

func (t *targetFlags) addAPIFlags(f *pflag.FlagSet) {
	f.StringVar(&t.api, "api", "", "`URL` of a node's HTTP API, to use instead of NATS")
	f.StringVar(&t.tokenFile, "api-token-file", "", "`FILE` with the API token (default: the variable "+apiTokenVariable+")")
}

// withInstallation connects over HTTP or NATS, and passes the installation to do.
func (t *targetFlags) withInstallation(ctx context.Context, term *terminal, do func(admin.Installation) error) error {
	if !t.set.Changed("api") {
		if t.tokenFile != "" {
			return usagef("--api-token-file needs --api")
		}
		return t.withControl(ctx, term, func(svc *control.Service) error { return do(admin.NewDirect(svc, cliActor())) })
	}
	remote, err := t.remote(term)
	if err != nil {
		return err
	}
	defer remote.Close()
	return withAPIRemedy(asFlagError(do(remote)))
}

func (t *targetFlags) remote(term *terminal) (*admin.Remote, error) {
	for _, name := range natsOnlyFlags() {
		if t.set.Changed(name) {
			return nil, usagef("--%s (%s) is for NATS, and cannot be combined with --api, whose token comes from %s or --api-token-file",
				name, environmentName(name), apiTokenVariable)
		}
	}
	u, err := url.Parse(t.api)
	if err != nil || !hasHTTPScheme(u) || u.Hostname() == "" || u.User != nil || strings.ContainsAny(t.api, "?#") {
		return nil, usagef("--api: expected a URL without credentials or a query, such as https://usher.example.com")
	}
	token, err := t.apiToken(term)
	if err != nil {
		return nil, err
	}
	config, err := t.tlsConfig(t.api)
	if err != nil {
		return nil, err
	}
	if u.Scheme == "http" && config != nil {
		return nil, usagef("--tls-ca, --tls-cert and --tls-key need an https:// URL in --api")
	}
	if u.Scheme == "http" && !isLoopbackURL(t.api) {
		term.say("warning: the API token is sent unencrypted; use an https:// URL")
	}
	return admin.NewRemote(t.api, token, config), nil
}

func hasHTTPScheme(u *url.URL) bool { return u.Scheme == "http" || u.Scheme == "https" }

func (t *targetFlags) apiToken(term *terminal) (string, error) {
	source := apiTokenVariable
	token, _ := term.env(source)
	if t.tokenFile != "" {
		text, err := os.ReadFile(t.tokenFile)
		if err != nil {
			return "", usagef("--api-token-file: %w", err)
		}
		source, token = t.tokenFile, strings.TrimPrefix(string(text), "\ufeff")
	}
	token = strings.TrimSpace(token)
	switch {
	case token == "":
		return "", usagef("--api needs a token, but %s has none; `usher tokens create NAME --scope edit` creates one", source)
	case strings.ContainsFunc(token, func(r rune) bool { return r <= ' ' || r >= unicode.MaxASCII }):
		return "", usagef("%s must hold the API token and nothing else", source)
	}
	return token, nil
}

// withAPIRemedy is [connFlags.withRemedy] for the HTTP API.
func withAPIRemedy(err error) error {
	if errors.Is(err, admin.ErrUnreachable) && strings.Contains(err.Error(), "tls: ") {
		return &remedyError{err, "pass the server's CA with --tls-ca and, if it requires a client certificate, --tls-cert and --tls-key"}
	}
	return remedies{
		{admin.ErrToken, "check " + apiTokenVariable + " or --api-token-file; `usher tokens list` shows the installation's tokens"},
		{admin.ErrForbidden, "reading needs the scope read, changing definitions edit, and changing destinations or syncs admin"},
		{admin.ErrNotAPI, "--api must be the console's address, on a node that is no older than this command"},
		{admin.ErrUnreachable, "check --api or USHER_API: it is the console's address, which `usher serve --http` sets"},
	}.addTo(err)
}
