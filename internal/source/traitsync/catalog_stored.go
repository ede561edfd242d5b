package traitsync

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"net/url"
	"slices"
	"strings"

	"github.com/usher-audiences/usher/internal/control/secret"
	"github.com/usher-audiences/usher/internal/destination/preset"
	"github.com/usher-audiences/usher/internal/source"
	"github.com/usher-audiences/usher/internal/source/syncs"
)

// A stored connection comes from an administrator, who may use neither the node's files and identity
// nor its private network. So its URL has only these options, and its client dials through the guard.
func storedOptions() map[string][]string {
	return map[string][]string{
		"postgres": {
			"host", "port", "dbname", "user", "password", "sslmode", "ssl-mode", "ssl", "channel_binding", "schema", "currentSchema",
			"pgbouncer", "options", "application_name", "connect_timeout", "target_session_attrs", "connection_limit", "pool_timeout",
		},
		"mysql":     {"user", "password", "ssl-mode", "sslmode", "sslMode", "tls", "schema", "charset", "timeout", "connection_limit", "pool_timeout"},
		"snowflake": {"warehouse", "role", "authenticator", "endpoint"},
		"s3":        {"region", "endpoint"},
	}
}

// AllowPrivateHost lets stored connections reach HOST:PORT at a private address.
func (c *Catalog) AllowPrivateHost(host string) error { return c.guard.AllowPrivateHost(host) }

// WithSecrets implements [syncs.Engine].
func (c *Catalog) WithSecrets(store *secret.Store) syncs.Engine {
	with := *c
	with.secrets = store
	return &with
}

// DescribeConnection implements [syncs.Engine].
func (*Catalog) DescribeConnection(address string) (kind, host string, err error) {
	u, err := source.Table{From: address}.DatabaseURL()
	if err != nil {
		return "", "", err
	}
	kind = typeOfScheme(u.Scheme)
	allowed := storedOptions()[kind]
	if allowed == nil {
		return "", "", errors.New("expected a postgres://, mysql://, redshift://, snowflake:// or s3:// URL; BigQuery needs `usher serve --sync-connection`")
	}
	// No part is quoted: a password that is not percent-encoded can end up in any of them.
	options, err := url.ParseQuery(u.RawQuery)
	valid := err == nil && u.Fragment == "" && !strings.Contains(u.Path, "@")
	for name := range options {
		valid = valid && slices.Contains(allowed, name)
	}
	if !valid {
		return "", "", fmt.Errorf("expected a percent-encoded password, and only the options %s; "+
			"a URL that names the node's files or identity needs `usher serve --sync-connection`", strings.Join(allowed, ", "))
	}
	host = cmp.Or(options.Get("endpoint"), options.Get("host"), u.Host)
	if host == "" {
		return "", "", errors.New("the URL must name the host")
	}
	_, err = connectionType(address)
	return kind, host, err
}

// storedConnection returns the connection that a secret holds.
func (c *Catalog) storedConnection(ctx context.Context, name string) (connection, error) {
	info, address, err := c.secrets.Open(ctx, name)
	if err == nil && info.Type == secret.TypeDestination {
		err = fmt.Errorf("%w: %s is for destinations, and is no connection", secret.ErrUnusable, secret.Reference(name))
	}
	if errors.Is(err, secret.ErrUnusable) {
		err = &syncs.RunError{Code: syncs.CodeSourceUnknown, Err: err}
	}
	return connection{info.Type, func() (string, error) { return address, nil }}, err
}

func (c *Catalog) dialStored(ctx context.Context, network, address string) (net.Conn, error) {
	conn, err := c.guard.Dial(ctx, network, address)
	if errors.Is(err, preset.ErrPrivate) { // without the address, which would reveal how internal names resolve
		return nil, fmt.Errorf("%w; allow it with `usher serve --sync-allow-private HOST:PORT`", source.ErrPrivate)
	}
	return conn, err
}
