// Package mysql lets package source read MySQL and MariaDB.
package mysql

import (
	"cmp"
	"context"
	"crypto/tls"
	"crypto/x509"
	"database/sql"
	"errors"
	"fmt"
	"net"
	"net/url"
	"os"
	"strings"
	"time"

	"github.com/go-sql-driver/mysql"

	"github.com/usher-audiences/usher/internal/source"
	"github.com/usher-audiences/usher/internal/source/jsonvalue"
)

func init() {
	source.RegisterDatabase("mysql", func(source.Table, *url.URL) (source.Reader, error) { return readMySQL, nil })
}

// readMySQL streams one SELECT, of MySQL or MariaDB.
func readMySQL(ctx context.Context, t source.Table, each func(source.Row) error) (names []string, err error) {
	config, err := mysqlConfig(t)
	if err != nil {
		return nil, err
	}
	db, err := connect(ctx, t, config)
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, db.Close()) }()
	query := source.SelectSQL(t, func(name string) string { return "`" + strings.ReplaceAll(name, "`", "``") + "`" })
	ctx, cancel := context.WithCancel(ctx) // else closing would read the rest of the table
	defer cancel()
	conn, err := db.Conn(ctx)
	if err != nil {
		return nil, err
	}
	defer func() { _ = conn.Close() }() // closing the pool reports a failure
	if t.ReadOnly {
		if _, err := conn.ExecContext(ctx, "START TRANSACTION READ ONLY"); err != nil {
			return nil, err
		}
	}
	rows, err := conn.QueryContext(ctx, query)
	if err != nil {
		return nil, err
	}
	names, err = mysqlRows(t, rows, each)
	if err != nil {
		cancel()
		_ = rows.Close() // the connection is given up
		return nil, err
	}
	return names, rows.Close()
}

// mysqlConfig reads mysql://user:password@host:port/name?option=value, with the
// options of the driver.
func mysqlConfig(t source.Table) (*mysql.Config, error) {
	u, err := t.DatabaseURL()
	if err != nil {
		return nil, err
	}
	source.DropPoolOptions(u)
	schema := source.TakeOption(u, "schema")
	user := source.TakeOption(u, "user")
	password := source.TakeOption(u, "password")
	mode, authority := source.TakeOption(u, "ssl-mode", "ssl_mode", "sslmode", "sslMode"), source.TakeOption(u, "ssl-ca", "ssl_ca")
	config, err := mysql.ParseDSN("/?" + u.RawQuery)
	if err != nil {
		return nil, err
	}
	if err := mysqlTLS(config, u.Hostname(), mode, authority); err != nil {
		return nil, err
	}
	config.Passwd, _ = u.User.Password()
	config.User, config.Passwd = cmp.Or(u.User.Username(), user), cmp.Or(config.Passwd, password)
	config.DBName = cmp.Or(strings.TrimPrefix(u.Path, "/"), schema)
	config.Net = "tcp"
	config.Addr = u.Host
	config.DialFunc = t.Dial
	if u.Port() == "" {
		config.Addr = net.JoinHostPort(u.Hostname(), "3306")
	}
	if config.Params == nil {
		config.Params = make(map[string]string)
	}
	config.Params["time_zone"] = "'+00:00'"
	return config, restrictMySQL(t, config)
}

// restrictMySQL applies Table.Confined and Table.ReadOnly, whatever the URL's options allow.
func restrictMySQL(t source.Table, config *mysql.Config) error {
	if t.Confined {
		config.AllowAllFiles = false // else the server can ask for any file, as for LOAD DATA LOCAL
		config.Timeout = cmp.Or(config.Timeout, 30*time.Second)
	}
	if !t.ReadOnly {
		return nil
	}
	config.MultiStatements = false
	if query := strings.ToUpper(t.Query); strings.Contains(query, "OUTFILE") || strings.Contains(query, "DUMPFILE") {
		return errors.New("a read-only query must not contain OUTFILE or DUMPFILE, which write on the server")
	}
	return nil
}

// mysqlTLS applies the TLS options of MySQL's own clients, and has certificates verified
// against the URL's host. VERIFY_CA skips the host only with ssl-ca, because anyone can get a certificate
// from the system's authorities.
func mysqlTLS(config *mysql.Config, host, mode, authority string) error {
	level := strings.ReplaceAll(strings.ToLower(mode), "-", "_")
	switch level {
	case "":
	case "disabled", "disable":
		config.TLSConfig = cmp.Or(config.TLSConfig, "false")
		return nil
	case "preferred", "prefer":
		config.TLS, config.AllowFallbackToPlaintext = &tls.Config{InsecureSkipVerify: true}, true
	case "required", "require":
		config.TLS = &tls.Config{InsecureSkipVerify: true}
	case "verify_ca", "verify_identity", "verify_full":
		config.TLS = &tls.Config{}
	default:
		return fmt.Errorf("ssl-mode=%s: expected DISABLED, PREFERRED, REQUIRED, VERIFY_CA or VERIFY_IDENTITY", mode)
	}
	if authority != "" {
		pem, err := os.ReadFile(authority)
		if err != nil {
			return fmt.Errorf("ssl-ca: %w", err)
		}
		config.TLS = &tls.Config{RootCAs: x509.NewCertPool()}
		if !config.TLS.RootCAs.AppendCertsFromPEM(pem) {
			return fmt.Errorf("ssl-ca: %s holds no PEM certificate", authority)
		}
		if level == "verify_ca" {
			config.TLS.InsecureSkipVerify, config.TLS.VerifyConnection = true, verifyChain(config.TLS.RootCAs)
		}
	}
	if config.TLS != nil {
		config.TLS.ServerName = host
	}
	return nil
}

// verifyChain accepts a server's certificate for any host, if one of the roots has issued it.
func verifyChain(roots *x509.CertPool) func(tls.ConnectionState) error {
	return func(state tls.ConnectionState) error {
		options := x509.VerifyOptions{Roots: roots, Intermediates: x509.NewCertPool()}
		for _, certificate := range state.PeerCertificates[1:] { // a client's handshake fails without a first one
			options.Intermediates.AddCert(certificate)
		}
		_, err := state.PeerCertificates[0].Verify(options)
		return err
	}
}

func mysqlRows(t source.Table, rows *sql.Rows, each func(source.Row) error) ([]string, error) {
	columns, err := rows.Columns()
	if err != nil {
		return nil, err
	}
	types, err := rows.ColumnTypes()
	if err != nil {
		return nil, err
	}
	layout, err := source.NewLayout(t, columns)
	if err != nil {
		return nil, err
	}
	values := make([]sql.RawBytes, len(columns))
	into := make([]any, len(columns))
	kinds := make([]func(to, text []byte) []byte, len(columns))
	for i := range values {
		into[i], kinds[i] = &values[i], mysqlKind(types[i].DatabaseTypeName())
		layout.SetZoneless(i, types[i].DatabaseTypeName() == "DATETIME")
	}
	value := func(to []byte, i int) []byte {
		if values[i] == nil {
			return jsonvalue.AppendNull(to)
		}
		return kinds[i](to, values[i])
	}
	keyType := ""
	if key := source.KeyOf(&layout, types); key != nil {
		keyType = key.DatabaseTypeName()
	}
	for rows.Next() {
		if err := rows.Scan(into...); err != nil {
			return nil, err
		}
		if err := each(layout.Row(mysqlKey(keyType, source.KeyOf(&layout, values)), value)); err != nil {
			return nil, err
		}
	}
	return layout.Names, rows.Err()
}
