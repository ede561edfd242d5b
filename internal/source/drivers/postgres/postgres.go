// Package postgres lets package source read PostgreSQL and Redshift.
package postgres

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"net"
	"net/url"
	"slices"
	"strings"
	"sync"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
	"github.com/jackc/pgx/v5/pgtype"

	"github.com/usher-audiences/usher/internal/source"
)

func init() {
	source.RegisterDatabase("postgres", func(source.Table, *url.URL) (source.Reader, error) { return readPostgres, nil })
}

// readPostgres streams one SELECT. Values come as text, which PostgreSQL and
// Redshift write alike.
func readPostgres(ctx context.Context, t source.Table, each func(source.Row) error) (names []string, err error) {
	config, setup, err := postgresConfig(t)
	if err != nil {
		return nil, err
	}
	conn, err := pgconn.ConnectConfig(ctx, config)
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, conn.Close(context.WithoutCancel(ctx))) }()
	if _, err := conn.Exec(ctx, setup).ReadAll(); err != nil {
		return nil, err
	}
	query := source.SelectSQL(t, func(name string) string { return pgx.Identifier{name}.Sanitize() })
	described, err := conn.Prepare(ctx, "", query, nil)
	if err != nil {
		return nil, err
	}
	types, err := lookUpTypes(ctx, conn, described.Fields)
	if err != nil {
		return nil, err
	}
	result := conn.ExecParams(ctx, query, nil, nil, nil, nil) // one statement, whatever the query holds
	names, err = postgresRows(t, result, types, each)
	if err != nil {
		// Else closing would read the rest of the table.
		canceling, stop := context.WithTimeout(context.WithoutCancel(ctx), source.CancelTimeout)
		defer stop()
		_ = conn.CancelRequest(canceling) // the connection ends in any case
	}
	_, closed := result.Close()
	if err != nil {
		return nil, err
	}
	if closed == nil && conn.TxStatus() == 'T' {
		end := "COMMIT"
		if t.ReadOnly { // such a transaction still permits NOTIFY and, in older servers, large objects
			end = "ROLLBACK"
		}
		_, closed = conn.Exec(ctx, end).ReadAll()
	}
	return names, closed
}

// postgresConfig returns the connection settings, and the statements that prepare a connection.
func postgresConfig(t source.Table) (config *pgconn.Config, setup string, err error) {
	u, err := t.DatabaseURL()
	if err != nil {
		return nil, "", err
	}
	if u.Scheme == "redshift" {
		u.Scheme = "postgres"
		if u.Port() == "" {
			u.Host += ":5439"
		}
	}
	source.DropPoolOptions(u)
	if mode := source.TakeOption(u, "ssl-mode", "ssl_mode"); mode != "" {
		mode = strings.NewReplacer("_", "-", "identity", "full", "required", "require", "preferred", "prefer", "disabled", "disable").Replace(strings.ToLower(mode))
		u.RawQuery = strings.TrimPrefix(u.RawQuery+"&sslmode="+url.QueryEscape(mode), "&")
	}
	set := "SET "
	if source.TakeOption(u, "pgbouncer") == "true" { // a pooler keeps settings for one transaction only
		setup, set = "BEGIN; ", "SET LOCAL "
	}
	if t.ReadOnly {
		setup, set = "BEGIN READ ONLY; ", "SET LOCAL "
	}
	setup += set + "datestyle TO ISO"
	if t.Cursor != nil {
		setup += "; " + set + "timezone TO 'UTC'"
	}
	if schema := source.TakeOption(u, "schema", "currentSchema"); schema != "" {
		setup += "; " + set + "search_path TO " + pgx.Identifier{schema}.Sanitize()
	}
	if t.Confined {
		if err := confinePostgres(u); err != nil {
			return nil, "", err
		}
	}
	if config, err = pgconn.ParseConfig(u.String()); err != nil {
		if invalid, ok := errors.AsType[*pgconn.ParseConfigError](err); ok {
			invalid.ConnString = "the address" // it may hold a password
		}
		return nil, "", err
	}
	if t.Confined {
		maps.DeleteFunc(config.RuntimeParams, func(name, _ string) bool { return !u.Query().Has(name) })
	}
	if t.Dial != nil {
		config.DialFunc = dialByName(t.Dial)
		config.LookupFunc = func(_ context.Context, host string) ([]string, error) { return []string{host}, nil }
	}
	config.RuntimeParams["client_encoding"] = "UTF8"
	return config, setup, nil
}

// dialByName gives dial the host's name also for a cancellation, which the driver sends to the
// connection's IP address. A guard that allows a host by name would refuse that.
func dialByName(dial pgconn.DialFunc) pgconn.DialFunc {
	var names sync.Map // by remote address
	return func(ctx context.Context, network, address string) (net.Conn, error) {
		if name, ok := names.Load(address); ok {
			address = name.(string)
		}
		conn, err := dial(ctx, network, address)
		if err == nil {
			names.Store(conn.RemoteAddr().String(), address)
		}
		return conn, err
	}
}

func postgresRows(t source.Table, result *pgconn.ResultReader, types *postgresTypes, each func(source.Row) error) (_ []string, err error) {
	fields := result.FieldDescriptions()
	if fields == nil { // the query has failed, which closing the result reports
		return nil, nil
	}
	columns, kinds := make([]string, len(fields)), make([]uint32, len(fields))
	for i, f := range fields {
		columns[i], kinds[i] = f.Name, f.DataTypeOID
	}
	layout, err := source.NewLayout(t, columns)
	if err != nil {
		return nil, err
	}
	for i, kind := range kinds {
		layout.SetZoneless(i, kind == pgtype.TimestampOID)
	}
	for result.NextRow() {
		values := result.Values()
		key := unpadded(source.KeyOf(&layout, kinds), source.KeyOf(&layout, values))
		if err := each(layout.Row(key, func(to []byte, i int) []byte { return types.appendValue(to, kinds[i], values[i]) })); err != nil {
			return nil, err
		}
	}
	return layout.Names, nil
}

// confinePostgres gives every setting that the URL lacks its default. The driver would take
// it from a PG* variable, a file in the home directory or the operating system's user.
func confinePostgres(u *url.URL) error {
	given := u.Query()
	user := cmp.Or(given.Get("user"), u.User.Username())
	if user == "" || u.Hostname()+given.Get("host") == "" {
		return errors.New("the address must name the host and the user")
	}
	defaults := map[string]string{
		"port": "5432", "dbname": user, "password": "", "passfile": "", "connect_timeout": "30", "target_session_attrs": "any",
		"sslmode": "prefer", "sslcert": "", "sslkey": "", "sslpassword": "", "sslrootcert": "", "sslcertmode": "allow", "sslsni": "1",
		"sslnegotiation": "postgres", "channel_binding": "", "require_auth": "", "min_protocol_version": "", "max_protocol_version": "",
	}
	_, password := u.User.Password()
	elsewhere := map[string]bool{
		"port": u.Port() != "", "dbname": len(u.Path) > 1 || given.Has("database"), "password": password, "sslmode": given.Has("ssl"),
	}
	for _, name := range slices.Sorted(maps.Keys(defaults)) {
		if !given.Has(name) && !elsewhere[name] {
			u.RawQuery = strings.TrimPrefix(u.RawQuery+"&"+name+"="+strings.ReplaceAll(url.QueryEscape(defaults[name]), "+", "%20"), "&")
		}
	}
	return nil
}
