package main

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"net/url"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/spf13/cobra"

	"github.com/usher-audiences/usher"
	"github.com/usher-audiences/usher/bus"
	"github.com/usher-audiences/usher/cluster/node"
	"github.com/usher-audiences/usher/cluster/recorded"
	"github.com/usher-audiences/usher/internal/source"
)

const defaultURL = "nats://127.0.0.1:4222"

// connFlags hold the address of a NATS server and the credentials for it.
type access struct {
	url      string
	token    string
	user     string
	password string
	creds    string
	tlsCA    string
	tlsCert  string
	tlsKey   string
}

// addClientFlags adds the flags of a command that needs a running
// installation.
func (a *access) addClientFlags(cmd *cobra.Command) {
	f := cmd.Flags()
	f.StringVar(&a.url, "nats", defaultURL, "`URL` of the NATS server")
	f.StringVar(&a.token, "token", "", "token to authenticate with")
	f.StringVar(&a.user, "user", "", "user to authenticate as")
	f.StringVar(&a.password, "password", "", "password of the user")
	f.StringVar(&a.creds, "creds", "", "NATS credentials `FILE` (user JWT and key)")
	f.StringVar(&a.tlsCA, "tls-ca", "", "CA certificate `FILE` for verifying the server")
	f.StringVar(&a.tlsCert, "tls-cert", "", "client certificate `FILE`")
	f.StringVar(&a.tlsKey, "tls-key", "", "private key `FILE` of the client certificate")
	instead(f, []string{"token"}, []string{"user", "password", "creds"})
	instead(f, []string{"creds"}, []string{"user", "password"})
}

// recorded opens an installation's logs and definitions for reading. The caller must call done.
func (a *access) recorded(ctx context.Context) (r *recorded.Installation, done func(), err error) {
	conn, err := a.bus(ctx)
	if err != nil {
		return nil, nil, err
	}
	if r, err = recorded.Of(ctx, conn); err != nil {
		conn.Close()
		return nil, nil, err
	}
	return r, conn.Close, nil
}

// client connects the SDK.
func (a *access) client(more ...usher.Option) (*usher.Client, error) {
	options, err := a.natsOptions()
	if err != nil {
		return nil, err
	}
	c, err := usher.Connect(a.url, append(more, usher.WithNATS(options...))...)
	if err != nil {
		return nil, a.explain(err)
	}
	return c, nil
}

// conn connects without the SDK, for queries to the nodes.
func (a *access) conn() (*nats.Conn, error) {
	options, err := a.natsOptions()
	if err != nil {
		return nil, err
	}
	options = append(options, nats.MaxReconnects(-1),
		nats.ErrorHandler(func(*nats.Conn, *nats.Subscription, error) {})) // the failed request returns the error too
	nc, err := nats.Connect(a.url, options...)
	if err != nil {
		return nil, a.explain(fmt.Errorf("%w at %s: %w", usher.ErrConnect, a.url, err))
	}
	return nc, nil
}

// validate rejects a malformed --nats and unreadable credentials, which would otherwise fail only after a
// timeout.
func (a *access) validate() error {
	for server := range strings.SplitSeq(a.url, ",") {
		server = strings.TrimSpace(server)
		if !strings.Contains(server, "://") {
			server = "nats://" + server
		}
		u, err := url.Parse(server)
		if err != nil || u.Hostname() == "" || !slices.Contains([]string{"nats", "tls", "ws", "wss"}, u.Scheme) {
			return usagef("--nats: expected a server URL such as %s, or a comma-separated list", defaultURL)
		}
	}
	if a.creds == "" {
		return nil
	}
	if _, err := os.ReadFile(a.creds); err != nil {
		return usagef("--creds: %w", err)
	}
	return nil
}

func (a *access) natsOptions() ([]nats.Option, error) {
	if err := a.validate(); err != nil {
		return nil, err
	}
	options := []nats.Option{nats.Name("usher"), nats.Timeout(5 * time.Second)}
	if a.token != "" {
		options = append(options, nats.Token(a.token))
	}
	if a.user != "" {
		options = append(options, nats.UserInfo(a.user, a.password))
	}
	if a.creds != "" {
		options = append(options, nats.UserCredentials(a.creds))
	}
	config, err := a.tlsConfig()
	if err != nil || config == nil {
		return options, err
	}
	return append(options, nats.Secure(config)), nil
}

// tlsConfig returns nil if no flag asks for TLS. A tls:// URL then still uses TLS, with the system's
// certificate authorities.
func (a *access) tlsConfig() (*tls.Config, error) {
	if a.tlsCA == "" && a.tlsCert == "" && a.tlsKey == "" {
		return nil, nil
	}
	config := &tls.Config{MinVersion: tls.VersionTLS12}
	if a.tlsCA != "" {
		pem, err := os.ReadFile(a.tlsCA)
		if err != nil {
			return nil, usagef("--tls-ca: %w", err)
		}
		config.RootCAs = x509.NewCertPool()
		if !config.RootCAs.AppendCertsFromPEM(pem) {
			return nil, usagef("--tls-ca: %s contains no PEM certificate", a.tlsCA)
		}
	}
	if (a.tlsCert == "") != (a.tlsKey == "") {
		return nil, usagef("--tls-cert and --tls-key must be given together")
	}
	if a.tlsCert != "" {
		pair, err := tls.LoadX509KeyPair(a.tlsCert, a.tlsKey)
		if err != nil {
			return nil, usagef("--tls-cert: %w", err)
		}
		config.Certificates = []tls.Certificate{pair}
	}
	return config, nil
}

// withRemedy adds a remedy to a connection or permission error.
func (a *access) explain(err error) error {
	var explained *problem
	var unread *source.ReadError
	switch {
	case err == nil, errors.As(err, &explained):
		return err
	case errors.Is(err, nats.ErrAuthorization), errors.Is(err, nats.ErrAuthExpired):
		return &problem{err, "authentication failed: pass --token, --user and --password, or --creds (or set USHER_TOKEN and so on)"}
	case errors.Is(err, nats.ErrPermissionViolation):
		return &problem{err, "publishing needs producer permissions, and administration needs operator permissions; see deploy/nats/users.conf"}
	case errors.Is(err, nats.ErrSecureConnWanted):
		return &problem{err, "the server does not use TLS: use a nats:// URL without --tls-ca, --tls-cert and --tls-key"}
	case errors.As(err, &unread) && strings.Contains(err.Error(), "tls"):
		return err // the --tls flags are for NATS, not for a source
	case strings.Contains(err.Error(), "tls: "), strings.Contains(err.Error(), "tls error: "):
		return &problem{err, "pass the server's CA with --tls-ca and, if the server requires a client certificate, --tls-cert and --tls-key"}
	case errors.Is(err, node.ErrNobody):
		return &problem{err, "is `usher serve` running? Set the server with --nats or USHER_NATS (now " + a.url + ")"}
	case errors.Is(err, node.ErrNoAnswer):
		return &problem{err, "a node may be starting or disconnected: check `usher status` and retry"}
	case errors.Is(err, usher.ErrNotInstalled), errors.Is(err, bus.ErrNotInstalled):
		return &problem{err, "set the server with --nats or USHER_NATS (now " + a.url + ")"}
	case errors.Is(err, usher.ErrConnect):
		return &problem{err, "is `usher serve` running? Set the server with --nats or USHER_NATS"}
	default:
		return err
	}
}
