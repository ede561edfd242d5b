// Package snowflake lets package source read Snowflake.
package snowflake

import (
	"cmp"
	"context"
	"crypto/rsa"
	"database/sql/driver"
	"encoding/pem"
	"errors"
	"fmt"
	"io"
	"net/url"
	"regexp"
	"strconv"
	"strings"

	"github.com/go-json-experiment/json/jsontext"
	"github.com/golang-jwt/jwt/v5"
	"github.com/snowflakedb/gosnowflake/v2"
	"github.com/youmark/pkcs8"

	"github.com/usher-audiences/usher/internal/source"
)

func init() { source.RegisterDatabase("snowflake", snowflakeReader) }

// snowflake is a parsed snowflake://USER[:SECRET]@ACCOUNT/DATABASE/SCHEMA?OPTIONS. The
// driver never sees the URL, so none of its own options can be set there.
type snowflake struct {
	config              gosnowflake.Config
	keyFile, passphrase string
}

var (
	snowflakeAccount = regexp.MustCompile(`^[\w-]+(\.[\w-]+)*$`)
	plainIdentifier  = regexp.MustCompile(`^[A-Za-z_][\w$]*$`)
)

func snowflakeReader(t source.Table, u *url.URL) (source.Reader, error) {
	// The query becomes a subquery, so it needs one of these to add a statement of its own.
	if query := strings.TrimRight(t.Query, "; \t\r\n"); t.ReadOnly && (strings.Contains(query, ";") || strings.Contains(query, "->>")) {
		return nil, errors.New("a read-only Snowflake query cannot contain ; or ->>, even in a string or a comment")
	}
	s, err := parseSnowflake(t, u)
	if err != nil {
		return nil, err
	}
	return s.read, nil
}

func parseSnowflake(t source.Table, u *url.URL) (*snowflake, error) {
	path := append(strings.Split(strings.Trim(u.Path, "/"), "/"), "")
	if !snowflakeAccount.MatchString(u.Host) || u.User.Username() == "" || len(path) > 3 {
		return nil, errors.New("expected snowflake://USER@ACCOUNT/DATABASE/SCHEMA?warehouse=NAME, with any :PASSWORD after the user percent-encoded")
	}
	options, err := source.WarehouseOptions(u, "warehouse", "role", "authenticator", "private_key_file", "private_key_passphrase", "endpoint")
	if err != nil {
		return nil, err
	}
	s := &snowflake{config: gosnowflake.Config{
		User: u.User.Username(), Database: loginName(path[0]), Schema: loginName(path[1]),
		Warehouse: loginName(options.Get("warehouse")), Role: loginName(options.Get("role")),
	}}
	s.config.Account, _, _ = strings.Cut(u.Host, ".") // a region may follow
	host := strings.ReplaceAll(strings.ToLower(u.Host), "_", "-")
	if !strings.Contains(host, ".snowflakecomputing.") {
		host += ".snowflakecomputing.com"
	}
	if err := s.setEndpoint(cmp.Or(options.Get("endpoint"), "https://"+host)); err != nil {
		return nil, err
	}
	if t.Confined {
		t.Env = nil
	}
	secret, _ := u.User.Password()
	return s, s.setCredentials(t, secret, options)
}

func (s *snowflake) setEndpoint(endpoint string) error {
	endpoint, err := source.ParseEndpoint(endpoint)
	if err != nil {
		return err
	}
	u, err := url.Parse(endpoint)
	if err != nil || u.Path != "" {
		return errors.New("invalid endpoint: expected https://HOST, without a path")
	}
	port := "443"
	if u.Scheme == "http" {
		port = "80"
	}
	s.config.Protocol, s.config.Host = u.Scheme, strings.TrimSuffix(u.Host, ":"+u.Port())
	s.config.Port, err = strconv.Atoi(cmp.Or(u.Port(), port))
	return err
}

// setCredentials prefers the URL to the environment, and a key to a token to a password.
func (s *snowflake) setCredentials(t source.Table, secret string, options url.Values) error {
	s.keyFile = options.Get("private_key_file")
	s.passphrase = cmp.Or(options.Get("private_key_passphrase"), source.Getenv(t, "SNOWFLAKE_PRIVATE_KEY_PASSPHRASE"))
	authenticator := strings.ToLower(options.Get("authenticator"))
	if authenticator != "" && authenticator != "oauth" && authenticator != "programmatic_access_token" {
		return errors.New("authenticator: expected oauth or programmatic_access_token; omit it for a key pair or a password")
	}
	if secret+s.keyFile == "" {
		s.keyFile = source.Getenv(t, "SNOWFLAKE_PRIVATE_KEY_FILE")
		secret = strings.TrimSpace(source.Getenv(t, "SNOWFLAKE_TOKEN"))
		if secret != "" {
			authenticator = cmp.Or(authenticator, "programmatic_access_token")
		} else if authenticator == "" {
			secret = source.Getenv(t, "SNOWFLAKE_PASSWORD")
		}
	}
	switch {
	case s.keyFile != "":
		s.config.Authenticator = gosnowflake.AuthTypeJwt
	case secret == "":
		return errors.New("no Snowflake credentials: add ?private_key_file=FILE, or a password or an access token as USER:SECRET@")
	case authenticator == "":
		s.config.Authenticator, s.config.Password = gosnowflake.AuthTypeSnowflake, secret
	case authenticator == "oauth":
		s.config.Authenticator, s.config.Token = gosnowflake.AuthTypeOAuth, secret
	default:
		s.config.Authenticator, s.config.Token = gosnowflake.AuthTypePat, secret
	}
	return nil
}

func (s *snowflake) privateKey() (*rsa.PrivateKey, error) {
	text, err := source.ReadKeyFile(s.keyFile)
	if err != nil {
		return nil, err
	}
	key, err := jwt.ParseRSAPrivateKeyFromPEM(text)
	if block, _ := pem.Decode(text); block != nil && block.Type == "ENCRYPTED PRIVATE KEY" {
		if key, err = pkcs8.ParsePKCS8PrivateKeyRSA(block.Bytes, []byte(s.passphrase)); err != nil {
			return nil, errors.New("cannot decrypt the private key: check its passphrase; the encryption must be PKCS #5 v2")
		}
	}
	if err != nil {
		return nil, errors.New("the key file holds no RSA private key in PEM format")
	}
	return key, nil
}

// snowflakeName resolves an identifier as Snowflake does: it is uppercase unless quoted.
func snowflakeName(name string) string {
	if plainIdentifier.MatchString(name) {
		return strings.ToUpper(name)
	}
	if len(name) > 2 && name[0] == '"' && name[len(name)-1] == '"' {
		return strings.ReplaceAll(name[1:len(name)-1], `""`, `"`)
	}
	return name
}

func quoteSnowflake(name string) string {
	return `"` + strings.ReplaceAll(snowflakeName(name), `"`, `""`) + `"`
}

// loginName quotes a name in a login request only if it needs quotes.
func loginName(name string) string {
	if name == "" || plainIdentifier.MatchString(name) {
		return name
	}
	return quoteSnowflake(name)
}

func (s *snowflake) read(ctx context.Context, t source.Table, each func(source.Row) error) ([]string, error) {
	ctx, stop := context.WithCancelCause(ctx)
	defer stop(nil) // ends the downloads that run ahead
	transport := newSnowflakeTransport(stop)
	source.Route(t, transport.base)
	defer transport.base.CloseIdleConnections()
	conn, err := s.connect(ctx, transport)
	if err != nil {
		return nil, s.explain(ctx, err)
	}
	defer func() { _ = conn.Close() }() // the session only read
	result, err := querySnowflake(ctx, conn, source.WarehouseSQL(t, quoteSnowflake, "%s >= %s"))
	if err != nil {
		return nil, s.explain(ctx, err)
	}
	defer func() { _ = result.Close() }() // it only frees memory
	names := result.Columns()
	kinds := make([]string, len(names))
	for i := range kinds {
		kinds[i] = result.ColumnTypeDatabaseTypeName(i)
	}
	rows, err := source.NewResultRows(t, snowflakeColumns(names, kinds), each)
	if err != nil {
		return nil, err
	}
	values, cells := make([]driver.Value, len(names)), make([]jsontext.Value, len(names))
	for {
		// Only a bare io.EOF ends the rows: a wrapped one is a failed download.
		if err := cmp.Or(ctx.Err(), result.Next(values)); err == io.EOF { //nolint:errorlint // see above
			return rows.Names, nil
		} else if err != nil {
			return nil, s.explain(ctx, err)
		}
		for i, value := range values {
			if cells[i], err = appendSnowflake(cells[i][:0], kinds[i], value); err != nil {
				return nil, fmt.Errorf("%w: row %d, column %s: %w", source.ErrResponse, rows.Count+1, names[i], err)
			}
		}
		if err := rows.Add(cells); err != nil {
			return nil, err
		}
	}
}
